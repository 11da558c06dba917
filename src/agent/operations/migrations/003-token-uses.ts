/**
 * Before seeds kept their tokens in records, `trust/tokens` also had a line for each use and each removal. This step drops the removed
 * tokens, and writes the uses into the lines of the others. The lines of the uses stay, because 0.6.0 reads only those.
 */
import { entriesIn, type TokenEntry } from '../../credentials/certificates/token-log.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'

type Stored = Partial<TokenEntry & { readonly used: string; readonly by: string; readonly removed: string }>

export async function foldTokenLog(directory: string): Promise<void> {
  const files = new TrustFiles(directory)
  const entries: Stored[] = entriesIn(await files.read('tokens'))
  if (entries.every(({ made }) => made !== undefined)) return
  const removed = new Set(entries.map((entry) => entry.removed))
  const folded = entries.flatMap(({ made, hash }): Stored[] => {
    if (made === undefined || removed.has(made.id)) return []
    const uses = entries.filter(({ used }) => used === made.id)
    return [{ made, hash, usedBy: uses.map(({ by }) => by!) }, ...uses]
  })
  await files.write('tokens', folded.map((entry) => `${JSON.stringify(entry)}\n`).join(''))
}
