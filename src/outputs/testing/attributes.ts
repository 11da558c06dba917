/** Extended attributes by path, for tests; undefined where koffi is not installed. */
import { createRequire } from 'node:module'
import type * as Koffi from 'koffi'

interface Attributes {
  /** Whether the file system took it. */
  set(path: string, name: string, value: Buffer): boolean
  get(path: string, name: string): Buffer
}

/**
 * An access control list as `setfacl -m u:USER:r` makes it (acl(5), version 2 of the kernel's format), for a file that its group may read.
 */
export function readableBy(user: number): Buffer {
  const entries = [[1, 6, -1], [2, 4, user], [4, 0, -1], [16, 4, -1], [32, 0, -1]] // prettier-ignore
  const list = Buffer.alloc(4 + 8 * entries.length)
  list.writeUInt32LE(2)
  for (const [i, [tag = 0, rights = 0, id = 0]] of entries.entries()) {
    list.writeUInt16LE(tag, 4 + 8 * i)
    list.writeUInt16LE(rights, 6 + 8 * i)
    list.writeInt32LE(id, 8 + 8 * i)
  }
  return list
}

export const koffi: Attributes | undefined = load()

function load(): Attributes | undefined {
  try {
    const program = (createRequire(import.meta.url)('koffi') as typeof Koffi).load(null)
    const set = program.func('setxattr', 'int', ['str', 'str', 'void *', 'size_t', 'int'])
    const get = program.func('getxattr', 'int64_t', ['str', 'str', 'void *', 'size_t'])
    return {
      set: (path, name, value) => set(path, name, value, value.length, 0) === 0,
      get: (path, name) => {
        const buffer = Buffer.alloc(1024)
        return buffer.subarray(0, Math.max(0, get(path, name, buffer, buffer.length) as number))
      },
    }
  } catch {
    return undefined
  }
}
