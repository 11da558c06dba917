/** The name for a file when the request names only its directory. */
import { pathToBytes } from '../core/lib/path-bytes.ts'

const MAX_NAME_BYTES = 255

/** Turns another node's name for a content into a base name that is safe to create in a directory. */
export function plainName(name: string): string {
  const last = name.split('/').findLast((part) => part !== '') ?? ''
  let plain = last.replaceAll('\0', '_')
  if (plain === '' || plain === '.' || plain === '..') return 'content'
  while (pathToBytes(plain).length > MAX_NAME_BYTES) plain = plain.replace(/.$/su, '')
  return plain
}
