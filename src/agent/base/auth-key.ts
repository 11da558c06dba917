/** Files with keys that clients of a port have to know: files, because arguments are for everybody to see. */
import { readFile } from 'node:fs/promises'
import { fail } from './errors.ts'
import { explainError } from './errno.ts'
import { textOf } from './text-file.ts'

const MAX_KEY_BYTES = 4096

/** The key of the file that an option names: its text without white space around it. Errors: config-invalid, which does not say what the file holds. */
export async function readAuthKey(path: string, option: string): Promise<string> {
  const refuse = (reason: string): Error => fail('config-invalid', { key: option, value: path, where: 'the file itself', reason })
  let text: string
  try {
    text = textOf(await readFile(path))
  } catch (error) {
    throw refuse(explainError(error))
  }
  const key = text.trim()
  if (key === '') throw refuse('it is empty, and a key that everybody has is none')
  if (Buffer.byteLength(key) > MAX_KEY_BYTES) throw refuse(`it has more than ${MAX_KEY_BYTES} bytes`)
  return key
}
