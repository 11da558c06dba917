/**
 * The file `trust/outbound`, by which `polycast up` makes a machine an outbound member. It holds the proxy that the command had, because a
 * service does not get the variables of its operator's shell. The proxy's URL may have a password, like the secrets beside it.
 */
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { TrustFiles } from './trust-files.ts'

export interface OutboundMark {
  /** Both are empty without a proxy. */
  readonly proxy: string
  readonly noProxy: string
}

/** Reads the mark, or returns undefined if the machine is not marked. Errors: data-dir-unusable. */
export async function readOutboundMark(dataDirectory: string): Promise<OutboundMark | undefined> {
  const text = await new TrustFiles(dataDirectory).read('outbound')
  const { proxy, noProxy } = Object(parseJson(text)) as Partial<Record<keyof OutboundMark, unknown>>
  return text === '' ? undefined : { proxy: typeof proxy === 'string' ? proxy : '', noProxy: typeof noProxy === 'string' ? noProxy : '' }
}

/** Writes the mark, or removes it if `mark` is undefined. Errors: data-dir-unusable, no-space. */
export function writeOutboundMark(dataDirectory: string, mark: OutboundMark | undefined): Promise<void> {
  const files = new TrustFiles(dataDirectory)
  return mark === undefined ? files.remove('outbound') : files.write('outbound', `${JSON.stringify(mark)}\n`)
}
