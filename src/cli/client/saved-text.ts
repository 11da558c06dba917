/** Reads the small files that people write by hand, such as tokens, in any encoding that the configuration may have. */
import { readFile } from 'node:fs/promises'

/** Rejects with the errors of `readFile` and of `refuseNul`. */
export async function readSavedText(path: string): Promise<string> {
  return savedTextOf(await readFile(path))
}

/** Decodes the bytes of a hand-written file. The decoder is loaded on first use, since most commands do not need it. */
export async function savedTextOf(bytes: Uint8Array): Promise<string> {
  const { lenientTextOf, refuseNul } = await import('../../system/files/text-file.ts')
  return refuseNul(lenientTextOf(bytes))
}
