/**
 * Copies an entry's extended attributes (xattr(7)) to the one that replaces it: access control lists, SELinux label, capabilities and user
 * attributes. Node has no call for them, so this uses koffi, an optional dependency. Without koffi, the new file has only the attributes
 * that it inherits from its directory.
 */
import { nativeCalls } from '../native/native-calls.ts'
import { nativeCall, runNow, type Series } from '../mounts/call-series.ts'

interface Calls {
  /**
   * `list` and `get` return the length of the name list or value, or a negative number for an error. With no room they return the length
   * needed.
   */
  readonly list: (path: Uint8Array, names: Uint8Array | null, room: number) => number
  readonly get: (path: Uint8Array, name: Uint8Array, value: Uint8Array | null, room: number) => number
  /** As `get`, but it follows a link. */
  readonly getBehind: Calls['get']
  readonly set: (fd: number, name: Uint8Array, value: Uint8Array, bytes: number, flags: number) => number
  readonly remove: (fd: number, name: Uint8Array) => number
}

/** These attributes are hashes of the old file's bytes, so they are not copied. */
const OF_BYTES = new Set(['security.ima', 'security.evm'])
const CAPABILITIES = 'security.capability'
const ACCESS_LIST = 'system.posix_acl_access'
const DEFAULT_LIST = 'system.posix_acl_default'
const [ACL_USER_OBJ, ACL_GROUP_OBJ, ACL_MASK, ACL_OTHER] = [0x01, 0x04, 0x10, 0x20]
const ACCESS_LISTS = [ACCESS_LIST, DEFAULT_LIST]

const attributeCalls = nativeCalls((program): Calls => ({
  list: program.func('llistxattr', 'int64_t', ['void *', 'void *', 'size_t']) as Calls['list'],
  get: program.func('lgetxattr', 'int64_t', ['void *', 'void *', 'void *', 'size_t']) as Calls['get'],
  getBehind: program.func('getxattr', 'int64_t', ['void *', 'void *', 'void *', 'size_t']) as Calls['get'],
  set: program.func('fsetxattr', 'int', ['int', 'void *', 'void *', 'size_t', 'int']) as Calls['set'],
  remove: program.func('fremovexattr', 'int', ['int', 'void *']) as Calls['remove'],
}))

/** Whether the system calls for copying are available. */
export function canCopyExtendedAttributes(): boolean {
  return attributeCalls() !== undefined
}

/** The bits that a directory's default access control list gives to new directories, or undefined if it has no such list. */
export function* defaultModeOf(path: string | Buffer): Series<number | undefined> {
  const bits = yield* bitsByTag(path, DEFAULT_LIST)
  if (bits === undefined) return undefined
  return ((bits.get(ACL_USER_OBJ) ?? 0) << 6) | ((bits.get(ACL_MASK) ?? bits.get(ACL_GROUP_OBJ) ?? 0) << 3) | (bits.get(ACL_OTHER) ?? 0)
}

/** The three bits that an entry's access control list gives to its own group, or undefined if it has no such list. The call blocks. */
export function groupBitsOf(path: string | Buffer): number | undefined {
  return runNow(bitsByTag(path, ACCESS_LIST))?.get(ACL_GROUP_OBJ)
}

/** Reads an access control list. Each of its entries has a tag, permissions and an id, in 2, 2 and 4 bytes (linux/posix_acl_xattr.h). */
function* bitsByTag(path: string | Buffer, name: string): Series<Map<number, number> | undefined> {
  const [from, key] = [Buffer.concat([Buffer.from(path as string), NUL]), Buffer.from(`${name}\0`)]
  const calls = attributeCalls()
  const list = calls && (yield* read((into, room) => nativeCall(calls.getBehind, from, key, into, room)))
  if (list === undefined || list.length === 0) return undefined
  const bits = new Map<number, number>()
  for (let at = 4; at + 8 <= list.length; at += 8) bits.set(list.readUInt16LE(at), list.readUInt16LE(at + 2))
  return bits
}

/**
 * Copies the attributes of the entry at `path` to the open entry `fd`, as far as this user and the file system allow. An inherited access
 * control list that the old entry lacks is removed, because it would let more users in.
 */
export function* copyExtendedAttributes(path: string | Buffer, fd: number, skipsCapabilities: boolean = false): Series {
  const calls = attributeCalls()
  if (calls === undefined) return
  const from = Buffer.concat([Buffer.from(path as string), NUL])
  const names = yield* namesOf(calls, from)
  if (names === undefined) return
  for (const name of ACCESS_LISTS) if (!names.includes(name)) yield* nativeCall(calls.remove, fd, Buffer.from(`${name}\0`))
  for (const name of names) {
    if (OF_BYTES.has(name) || (skipsCapabilities && name === CAPABILITIES)) continue
    const key = Buffer.from(`${name}\0`, 'latin1')
    const value = yield* read((into, room) => nativeCall(calls.get, from, key, into, room))
    if (value !== undefined && value.length > 0) yield* nativeCall(calls.set, fd, key, value, value.length, 0)
  }
}

/** Whether a file has capabilities(7); false if that cannot be told. */
export function* hasCapabilities(path: string | Buffer): Series<boolean> {
  const calls = attributeCalls()
  return calls !== undefined && (yield* namesOf(calls, Buffer.concat([Buffer.from(path as string), NUL])))?.includes(CAPABILITIES) === true
}

/** All attributes of an entry as one text; undefined if they cannot be read. */
export function describeAttributes(path: string | Buffer): string | undefined {
  const calls = attributeCalls()
  const from = Buffer.concat([Buffer.from(path as string), NUL])
  const valueOf = (name: string): string | undefined =>
    runNow(read((into, room) => nativeCall(calls!.get, from, Buffer.from(`${name}\0`, 'latin1'), into, room)))?.toString('hex')
  return (
    calls &&
    runNow(namesOf(calls, from))
      ?.map((name) => `${name}=${valueOf(name)}`)
      .join()
  )
}

function* namesOf(calls: Calls, path: Buffer): Series<string[] | undefined> {
  return (yield* read((into, room) => nativeCall(calls.list, path, into, room)))?.toString('latin1').split('\0').slice(0, -1)
}

const NUL = Buffer.alloc(1)

/** Calls once for the size and again for the bytes. Undefined if the call fails or the value grew in between. */
function* read(call: (into: Uint8Array | null, room: number) => Series<number>): Series<Buffer | undefined> {
  const needed = yield* call(null, 0)
  if (needed <= 0) return needed === 0 ? Buffer.alloc(0) : undefined
  const buffer = Buffer.alloc(needed)
  const length = yield* call(buffer, needed)
  return length < 0 ? undefined : buffer.subarray(0, length)
}
