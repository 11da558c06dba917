/** Reads the key that clients of a port must know. It comes from a file, because every user can see a process's arguments. */
import { readFile } from 'node:fs/promises'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'

const MAX_KEY_BYTES = 4096

/** Returns the file's text without surrounding white space. Errors: config-invalid, which never reveals the file's content. */
export async function readAuthKey(path: string, option: string): Promise<string> {
  const refuse = (reason: string): Error => fail('config-invalid', { key: option, value: path, where: 'the file itself', reason })
  let text: string
  try {
    text = textOf(await readFile(path))
  } catch (error) {
    throw refuse(explainError(error))
  }
  const key = text.trim()
  if (key === '') throw refuse('it is empty')
  if (Buffer.byteLength(key) > MAX_KEY_BYTES) throw refuse(`it has more than ${MAX_KEY_BYTES} bytes`)
  return key
}
