/**
 * The snapshot file records the members and the Lamport clocks line by line, as Serf's agents do. With it, a node that was killed finds its
 * cluster again without any address to join.
 *
 * Lines are appended as things happen. When the file has grown well beyond its content, it is compacted. A line that a crash has cut off is
 * skipped on reading. Each write ends with a remark that lists the checksums of its lines, because a changed name or address would still
 * parse, and would be told to others.
 */
import { closeSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { writeAsideSync } from '../../../system/files/write-aside.ts'

/** A smaller file is never compacted. */
const MIN_COMPACT_BYTES = 128 * 1024
/** The file is compacted when it has grown to this many times its last compacted size. */
const COMPACT_FACTOR = 2
/** A larger file cannot be a snapshot, and is refused. */
const MAX_FILE_BYTES = 64 * 1024 * 1024

/** The configured cluster to which a snapshot belongs. It is a remark on the file's first line. */
export interface ClusterMark {
  readonly cluster: string
  /** Addresses to join. */
  readonly join: readonly string[]
}

/**
 * Whether a snapshot belongs to the cluster that the node is configured for now. If none of the node's earlier join addresses is still
 * configured, it is moving to another cluster, and rejoining its old members would merge the two. A node without any join address can only
 * return to its old cluster.
 */
export function isOfCluster(lines: readonly string[], { cluster, join }: ClusterMark): boolean {
  const remark = lines.find((line) => line.startsWith(REMARK))
  if (remark === undefined) return true
  try {
    const before = JSON.parse(remark.slice(REMARK.length)) as ClusterMark
    return before.cluster === cluster && (join.length === 0 || join.some((address) => before.join.includes(address)))
  } catch {
    return true // another program's remark
  }
}

/** The addresses that `SnapshotFile.keep` has written, unless the node has left since. */
export function givenIn(lines: readonly string[]): string[] {
  return lines.includes('leave') ? [] : lines.flatMap((line) => (line.startsWith(GIVEN) ? line.slice(GIVEN.length) : []))
}

const REMARK = '# cluster: '
const GIVEN = '# join: '
const SUMS = '# sums: '
/** The most join addresses that are kept. Older ones are dropped. */
const MAX_GIVEN = 16

export class SnapshotFile {
  readonly #path: string
  readonly #mark: ClusterMark
  readonly #onError: (error: Error) => void
  #descriptor: number | undefined
  #given: readonly string[] = []
  #bytes = 0
  #compactBytes = MIN_COMPACT_BYTES

  constructor(path: string, mark: ClusterMark, onError: (error: Error) => void) {
    this.#path = path
    this.#mark = mark
    this.#onError = onError
  }

  /** Reads the sound lines; none if the file is missing or unreadable. */
  read(): string[] {
    try {
      const text = readFileSync(this.#path, 'utf8')
      if (text.length > MAX_FILE_BYTES) throw new Error(`it has ${text.length} bytes`)
      return soundLines(text.split('\n').slice(0, -1))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#onError(error as Error)
      return []
    }
  }

  /** Appends lines in one write. `all` supplies the whole content if the file is compacted instead. */
  append(lines: readonly string[], all: () => readonly string[]): void {
    try {
      if (this.#descriptor === undefined || this.#bytes > this.#compactBytes) return this.rewrite(all())
      this.#bytes += writeSync(this.#descriptor, withSums(lines))
    } catch (error) {
      this.#failed(error as Error)
    }
  }

  /** Replaces the file, and adds addresses to join, which stay in it from then on. */
  keep(addresses: readonly string[], lines: readonly string[]): void {
    this.#given = [...new Set([...addresses, ...this.#given])].slice(0, MAX_GIVEN)
    this.rewrite(lines)
  }

  /** Replaces the file atomically. */
  rewrite(lines: readonly string[]): void {
    try {
      this.close()
      const given = this.#given.map((address) => GIVEN + address)
      const text = withSums([`${REMARK}${JSON.stringify(this.#mark)}`, ...given, ...lines])
      writeAsideSync(this.#path, text, 0o600)
      this.#descriptor = openSync(this.#path, 'a')
      this.#bytes = Buffer.byteLength(text)
      this.#compactBytes = Math.max(MIN_COMPACT_BYTES, COMPACT_FACTOR * this.#bytes)
    } catch (error) {
      this.#failed(error as Error)
    }
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor)
    this.#descriptor = undefined
  }

  /** After a failed write, gossip continues without its snapshot. The next append tries to write the file again. */
  #failed(error: Error): void {
    this.#onError(error)
    this.close()
  }
}

function withSums(lines: readonly string[]): string {
  const text = lines.map((line) => `${line}\n`).join('')
  return `${text}${SUMS}${text.split('\n').slice(0, -1).map(sumOf).join(' ')}\n`
}

/** The lines after the last list of checksums count as sound. Serf writes no such lists, and a crash may cut one. */
function soundLines(lines: readonly string[]): string[] {
  const sums = new Set(lines.flatMap((line) => (line.startsWith(SUMS) ? line.split(' ') : [])))
  const last = lines.findLastIndex((line) => line.startsWith(SUMS))
  return lines.filter((line, index) => index > last || sums.has(sumOf(line)))
}

function sumOf(line: string): string {
  return crc32(line).toString(36)
}

/**
 * The generation of this start: the wall clock, or one more than the last stored generation if that is higher. So the clock stands in for a
 * missing or broken file. It also does on a full disk, since the agent must start there to let an operator free space; `onFull` is then
 * called.
 */
export function nextGeneration(path: string, wallClockMs: number, onFull: (error: Error) => void): number {
  let last = 0
  try {
    last = Number(readFileSync(path, 'utf8'))
  } catch {
    // This is the first start, or the file was lost. The clock stands in.
  }
  const generation = Math.max(Number.isSafeInteger(last) && last > 0 ? last + 1 : 0, Math.floor(wallClockMs))
  try {
    writeAsideSync(path, String(generation))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error
    rmSync(`${path}.new`, { force: true })
    onFull(error as Error)
  }
  return generation
}
