/** Reads the small files that people write by hand, such as tokens, in any encoding that the configuration may have. */
import { readFile } from 'node:fs/promises'

/** Rejects with the errors of `readFile`. */
export async function readSavedText(path: string): Promise<string> {
  return savedTextOf(await readFile(path))
}

/** The decoder is loaded only now, since most commands read no such file. */
export async function savedTextOf(bytes: Uint8Array): Promise<string> {
  return (await import('../../agent/base/files/text-file.ts')).lenientTextOf(bytes)
}
