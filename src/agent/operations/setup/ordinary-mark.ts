/** The file `trust/ordinary`. It holds the reasons why a running agent must not make its machine an outbound member. */
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'

export interface OrdinaryMark {
  /** The operator has given `--no-outbound`. */
  readonly isWanted?: boolean
  /** `polycast up` is deciding, and has until this time to do so, ms since 1970. */
  readonly heldUntil?: number
  /** This machine's address when a seed last reached it although NAT was in between. */
  readonly reachedAt?: string
}

/** The mark is empty if the file is missing or damaged. Errors: data-dir-unusable. */
export async function readOrdinaryMark(dataDirectory: string): Promise<OrdinaryMark> {
  return Object(parseJson(await new TrustFiles(dataDirectory).read('ordinary'))) as OrdinaryMark
}

/** Sets the given fields, and keeps the others. Errors: data-dir-unusable, no-space. */
export async function changeOrdinaryMark(dataDirectory: string, change: OrdinaryMark): Promise<void> {
  const before = await readOrdinaryMark(dataDirectory)
  const text = JSON.stringify({ ...before, ...change })
  if (text !== JSON.stringify(before)) await new TrustFiles(dataDirectory).write('ordinary', `${text}\n`)
}
