/**
 * The file of gossip keys. The keys are base64 with the primary one first, either as a JSON array (Serf's key ring file) or one per line.
 * Changes made while the cluster runs are written back as JSON, so that a restarted node has the same keys as the others.
 */
import { readFileSync } from 'node:fs'
import { isKey, MAX_KEYS } from '../../../core/gossip/codec/keyring.ts'
import { writeAsideSync } from '../../../system/files/write-aside.ts'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'

/** Reads the keys. Throws `config-invalid` if the file is unreadable, or does not hold keys of 16, 24 or 32 bytes. */
export function readKeyFile(path: string): Uint8Array[] {
  const problem = (reason: string): Error =>
    fail('config-invalid', { key: 'gossip-key-file', value: path, where: 'the file itself', reason })
  let text: string
  try {
    text = textOf(readFileSync(path))
  } catch (error) {
    throw problem(explainError(error))
  }
  const keys = textsOf(text, problem).map((line) => new Uint8Array(Buffer.from(line, 'base64')))
  if (keys.length === 0) throw problem('it holds no keys; make one with: polycast keygen')
  if (keys.length > MAX_KEYS) throw problem(`it holds ${keys.length} keys, and ${MAX_KEYS} are the most`)
  // The error does not quote the key: this file's contents are secret even if they are wrong.
  const wrong = keys.findIndex((key) => !isKey(key))
  if (wrong >= 0) throw problem(`its key ${wrong + 1} has ${keys[wrong]!.length} bytes after base64, and not 16, 24 or 32`)
  return keys
}

/** Replaces the file atomically. Only this user can read it. */
export function writeKeyFile(path: string, keys: readonly Uint8Array[]): void {
  const list = keys.map((key) => Buffer.from(key).toString('base64'))
  writeAsideSync(path, `${JSON.stringify(list, undefined, 2)}\n`, 0o600)
}

function textsOf(text: string, problem: (reason: string) => Error): string[] {
  if (!text.trimStart().startsWith('[')) return text.split(/\s+/).filter((line) => line !== '')
  let list: unknown[]
  try {
    list = JSON.parse(text) as unknown[]
  } catch {
    // The parser's message is left out, because it may quote a key.
    throw problem('it begins with [ but is not valid JSON; write the keys as ["KEY", "KEY"], or one per line')
  }
  if (list.every((item) => typeof item === 'string')) return list
  throw problem(`item ${list.findIndex((item) => typeof item !== 'string') + 1} of its JSON array is not a string`)
}
