/** Contents and hosts for the tests of outputs. They keep bytes in memory and record the calls made to them. */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { encodeTree, sortTree, type TreeEntry } from '../../core/content/tree.ts'
import { concatBytes } from '../../core/lib/bytes.ts'
import { DeliveredRecords } from '../delivered.ts'
import type { FileList } from '../disk/file-list.ts'
import { decodeFingerprints, encodeFingerprints } from '../dry-run/fingerprints.ts'
import { previewOutput, type PreviewRequest } from '../dry-run/preview.ts'
import type { OutputEvent, OutputHost } from '../job.ts'
import type { OutputSource } from '../output-source.ts'

/** Files by their paths: text or bytes, a mode with them, a link's target, or a directory. */
export type Files = Readonly<Record<string, string | Uint8Array | (Described & { modifiedAtUs?: number })>>
type Described = { mode: number; text: string } | { target: string } | { directory: number }

/** A content in memory. */
export class SampleSource implements OutputSource {
  readonly id: string
  readonly totalBytes: number
  readonly treeBytes: number
  /** Bytes read after the tree. */
  readBytesCount: number = 0
  /** The files of each call of `liesIn` that no earlier call has named. */
  readonly places: string[][] = []
  /** Called for each of those files. */
  onPlace: (path: string) => void = () => undefined
  /** Called before bytes after the tree are read. */
  onRead: () => void = () => undefined
  readonly #bytes: Uint8Array

  constructor(bytes: Uint8Array, treeBytes: number = 0) {
    this.#bytes = bytes
    this.id = createHash('sha256').update(bytes).digest('hex')
    this.totalBytes = bytes.length
    this.treeBytes = treeBytes
  }

  readBytes(offset: number, length: number): Promise<Uint8Array> {
    if (length > 0 && offset + length > this.totalBytes) return Promise.reject(new RangeError('a read beyond the end of the content'))
    if (offset >= this.treeBytes) {
      this.onRead()
      this.readBytesCount += length
    }
    return Promise.resolve(this.#bytes.subarray(offset, offset + length))
  }

  rangeId(offset: number, length: number): string {
    return createHash('sha256')
      .update(this.#bytes.subarray(offset, offset + length))
      .digest('hex')
  }

  cloneTo(): Promise<boolean> {
    return Promise.resolve(false)
  }

  giveTo(): Promise<boolean> {
    return Promise.resolve(false)
  }

  liesIn(files: FileList, start: number): Promise<void> {
    const known = new Set(this.places.flat())
    const paths = files.where((index) => files.offsetAt(index) >= start).map((index) => files.pathAt(index))
    this.places.push(paths.filter((path) => !known.has(path)))
    for (const path of this.places.at(-1)!) this.onPlace(path)
    return Promise.resolve()
  }
}

/** A directory as a content; directories on the way need not be named. */
export function treeOf(files: Files): SampleSource {
  const entries = new Map<string, TreeEntry>()
  const bytes = new Map<string, Uint8Array>()
  for (const [path, value] of Object.entries(files)) {
    const parts = path.split('/')
    for (let depth = 1; depth < parts.length; depth++) {
      const directory = parts.slice(0, depth).join('/')
      if (!entries.has(directory)) entries.set(directory, { kind: 'directory', path: directory, mode: 0o755, bytes: 0 })
    }
    const time = typeof value === 'object' && 'modifiedAtUs' in value ? { modifiedAtUs: value.modifiedAtUs } : {}
    if (typeof value === 'object' && 'target' in value) {
      entries.set(path, { kind: 'symlink', path, mode: 0o777, bytes: 0, target: value.target, ...time })
    } else if (typeof value === 'object' && 'directory' in value) {
      entries.set(path, { kind: 'directory', path, mode: value.directory, bytes: 0, ...time })
    } else {
      const own = typeof value === 'string' ? Buffer.from(value) : 'text' in value ? Buffer.from(value.text) : value
      bytes.set(path, own)
      entries.set(path, {
        kind: 'file',
        path,
        mode: typeof value === 'object' && 'text' in value ? value.mode : 0o644,
        bytes: own.length,
        ...time,
      })
    }
  }
  const tree = encodeTree([...entries.values()])
  const parts = sortTree([...entries.values()]).map(({ path }) => bytes.get(path) ?? new Uint8Array(0))
  return new SampleSource(concatBytes([tree, ...parts]), tree.length)
}

/** A dry run of a content. */
export async function previewOf(
  source: OutputSource,
  dest: string,
  request: PreviewRequest,
  { records }: SampleHost,
): ReturnType<typeof previewOutput> {
  const read = (offset: number, length: number): Promise<Uint8Array> => source.readBytes(offset, length)
  const prints = decodeFingerprints(await buffer(encodeFingerprints({ totalBytes: source.totalBytes, isTree: source.treeBytes > 0, read })))
  const roomAt = async (path: string): Promise<number> => (await source.roomAt?.(path)) ?? Infinity
  return previewOutput(prints!, dest, request, { records, isReserved: () => false, roomAt })
}

/** Twelve files: each version has four of its own, four with other bytes, and four that are always the same. */
export function versionFiles(version: number): Files {
  const names = [0, 1, 2, 3].flatMap((i): [string, string][] => [
    [`changed/${i}`, `version ${version}`],
    [`of ${version}/${i}`, `version ${version}`],
    [`same/${i}`, 'always'],
  ])
  return Object.fromEntries(names)
}

/** A host that keeps the staging paths in memory and the delivery records in a directory. */
export class SampleHost implements OutputHost {
  readonly asides: Set<string> = new Set()
  readonly events: OutputEvent[] = []
  readonly records: DeliveredRecords

  constructor(directory: string) {
    this.records = new DeliveredRecords(directory)
  }

  begin(paths: readonly string[]): Promise<void> {
    for (const path of paths) this.asides.add(path)
    return Promise.resolve()
  }

  end(paths: readonly string[]): Promise<void> {
    for (const path of paths) this.asides.delete(path)
    return Promise.resolve()
  }

  isReserved(): boolean {
    return false
  }

  tell(event: OutputEvent): void {
    this.events.push(event)
  }
}

/** The real paths of the stages that a host knows. */
export function stagesOf({ asides }: SampleHost): string[] {
  return [...asides].filter((path) => !path.includes('.polycast-lock-'))
}

const mountPoints: string[] = []

/** A directory that is removed after the test, once nothing is mounted in it any more. */
export function temporaryDirectory(context: TestContext, parent: string = tmpdir()): string {
  const path = fs.realpathSync(fs.mkdtempSync(join(parent, 'polycast-outputs-')))
  context.after(() => {
    for (const point of mountPoints.toReversed()) {
      if (!point.startsWith(`${path}/`)) continue
      if (spawnSync('umount', [point]).status !== 0) throw new Error(`${point} is still mounted`)
      mountPoints.splice(mountPoints.indexOf(point), 1)
    }
    fs.rmSync(path, { recursive: true, force: true })
  })
  return path
}

/** Mounts at a path in a temporary directory, with the arguments of mount(8). If that fails, it skips the test loudly and returns false. */
export function mount(context: TestContext, point: string, ...args: string[]): boolean {
  const { status, stderr, error } = spawnSync('mount', [...args, point], { encoding: 'utf8' })
  if (status === 0) return mountPoints.push(point) > 0
  const why = `NOT TESTED: nothing can be mounted here: ${error?.message ?? stderr.trim()}`
  process.stderr.write(`${context.name}: ${why}\n`)
  context.skip(why)
  return false
}
