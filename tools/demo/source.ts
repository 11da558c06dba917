/** The source of the demonstration: a path, a URL, or a generated file. Also checks that there is room for its copies. */
import { createHash, randomFillSync } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open, readdir, stat, statfs } from 'node:fs/promises'
import path from 'node:path'

export interface DemoSource {
  /** The argument for `polycast send`. */
  readonly location: string
  /** Its name on the members. */
  readonly name: string
  /** A regular file on this machine, which the copies can be compared with. */
  readonly isFile: boolean
  /** Its size where that is known before it is read. */
  readonly bytes: number | undefined
  /** For people. */
  readonly text: string
}

const FIRST_BYTES = 32 * 1024 * 1024
/** A file of this size is large enough for lanes. */
const LARGE_BYTES = 256 * 1024 * 1024
const PIECE_BYTES = 4 * 1024 * 1024
const MIB = 1024 * 1024

/** Takes the user's source, or makes a file in `folder`. Rejects if there is no such path, or no room for the copies. */
export async function prepareSource(given: string | undefined, folder: string, nodes: number): Promise<DemoSource> {
  if (given === undefined) {
    // The second delivery takes two copies of a large file.
    await requireRoom(folder, FIRST_BYTES * (nodes + 1) + 2 * LARGE_BYTES)
    return generateSource(folder, 'demo.bin', FIRST_BYTES)
  }
  if (isUrl(given)) {
    return { location: given, name: path.posix.basename(new URL(given).pathname) || 'demo', isFile: false, bytes: undefined, text: given }
  }
  // npm changes to the project's folder; INIT_CWD is where it was called.
  const file = path.resolve(process.env['INIT_CWD'] ?? process.cwd(), given)
  const stats = await stat(file).catch((error: NodeJS.ErrnoException) => {
    throw new Error(`${file} cannot be delivered: ${error.code === 'ENOENT' ? 'there is no such file or directory' : error.message}.`)
  })
  const bytes = stats.isDirectory() ? await treeBytes(file) : stats.size
  await requireRoom(folder, bytes * nodes)
  return { location: file, name: path.basename(file), isFile: stats.isFile(), bytes, text: file }
}

export function isUrl(given: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(given)
}

/** Makes a file of random bytes in `folder`. */
export async function generateSource(folder: string, name: string, bytes: number = LARGE_BYTES): Promise<DemoSource> {
  const location = path.join(folder, name)
  await generate(location, bytes)
  return { location, name, isFile: true, bytes, text: `a file of ${bytes / MIB} MiB, random bytes` }
}

/** If the source is a file, compares its copies with it, without any help from Polycast. Returns how many were compared. */
export async function compare(source: DemoSource, copies: readonly string[]): Promise<number> {
  if (!source.isFile) return 0
  const wanted = await sha256(source.location)
  for (const copy of copies) {
    const found = await sha256(copy)
    if (found !== wanted) throw new Error(`${copy} has the SHA-256 ${found}, the original ${wanted}.`)
  }
  return copies.length
}

async function sha256(file: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const piece of createReadStream(file, { highWaterMark: MIB })) hash.update(piece as Buffer)
  return hash.digest('hex')
}

async function generate(file: string, bytes: number): Promise<void> {
  const piece = Buffer.alloc(PIECE_BYTES)
  await using handle = await open(file, 'wx')
  for (let written = 0; written < bytes; written += piece.length) await handle.writeFile(randomFillSync(piece))
}

async function requireRoom(folder: string, bytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(folder)
  if (bavail * bsize > bytes) return
  throw new Error(
    `the copies take ${Math.ceil(bytes / MIB)} MiB below ${path.dirname(folder)}, and ${Math.floor((bavail * bsize) / MIB)} MiB are free there. Name a smaller file after --, or a folder with more room in TMPDIR.`,
  )
}

async function treeBytes(folder: string): Promise<number> {
  let bytes = 0
  for (const entry of await readdir(folder, { withFileTypes: true, recursive: true })) {
    if (entry.isFile()) bytes += (await stat(path.join(entry.parentPath, entry.name))).size
  }
  return bytes
}
