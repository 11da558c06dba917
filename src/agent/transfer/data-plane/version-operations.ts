/** The operations on versions of files that differences need. The main thread calls them through `AgentDataPlane.versions`. */
import { createHmac } from 'node:crypto'
import { deflateRawSync } from 'node:zlib'
import type { Pair } from '../../../core/differences/changed-parts.ts'
import type { Range } from '../../../core/differences/difference-format.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { handOver } from '../../../system/threads/thread-port.ts'
import type { Store, StoredContent } from '../store/contract.ts'
import { compareVersions, type Comparison } from '../store/versions/compare-versions.ts'
import { versionOf, type Version } from '../store/versions/version.ts'
import type { SwarmSessions } from './sessions/swarm-sessions.ts'

/** The version that a delivery would update on this node. */
export interface OwnVersion {
  readonly id: string
  readonly totalBytes: number
  /** Shows that this node has the version's manifest, which its id alone does not give. */
  readonly proof: string
}

/** An estimate of what a difference would gain. */
export interface Sample {
  readonly likeness: number
  /** The share of the changed bytes that compression leaves. */
  readonly packedShare: number
}

const PACKED_SAMPLE_BYTES = 32 * 1024
/** A version is kept in memory this long after its last read. */
const OPEN_MS = 2000

export class VersionOperations {
  readonly #store: () => Store
  readonly #sessions: () => SwarmSessions
  readonly #open: Map<string, { readonly version: Promise<Version | undefined>; readonly timer: NodeJS.Timeout }> = new Map()

  constructor(store: () => Store, sessions: () => SwarmSessions) {
    this.#store = store
    this.#sessions = sessions
  }

  /** Reads the rest of a swarm's source without waiting for its receivers, because they wait for a difference. */
  readAtOnce(swarmId: string): void {
    this.#sessions().get(swarmId)?.readAhead.end()
  }

  /**
   * The version that a delivery of a swarm to `path` updates; see `LastVersions.likest`. Undefined if there is none, or if the swarm's
   * content is here already. A directory is used even if some of its files were edited. `member` is this node's name.
   */
  async olderAt(swarmId: string, path: string, below: string | undefined, member: string): Promise<OwnVersion | 'edited' | undefined> {
    const stored = this.#store().likestVersion(path, below)
    if (stored === undefined || stored.manifest.knownBytes === 0 || (await isIntact(this.#store().find(swarmId)))) return undefined
    if (stored.manifest.treeBytes === 0 && !(await isIntact(stored))) return 'edited'
    return ownVersionIn(stored, member)
  }

  /** A complete content as the version that is updated. */
  own(id: string, member: string): OwnVersion | undefined {
    const stored = this.#store().find(id)
    return stored?.isComplete === true ? ownVersionIn(stored, member) : undefined
  }

  /** Whether this node has a version, and `member` has proved that it has that version too. */
  async isProved({ id, proof }: Omit<OwnVersion, 'totalBytes'>, member: string): Promise<boolean> {
    const version = await this.#find(id)
    return version !== undefined && proofOf(version, member) === proof
  }

  /** Undefined if this node lacks a version. Rejects if its bytes turn out to be gone. */
  async compare(ids: Pair<string>): Promise<Comparison | undefined> {
    const [older, newer] = await Promise.all([this.#find(ids.older), this.#find(ids.newer)])
    return older && newer && compareVersions({ older, newer })
  }

  /** The bytes of ranges of a version, one after the other. Those that are gone are zeros, and `isWhole` is false then. */
  async read(id: string, ranges: readonly Range[]): Promise<{ bytes: Uint8Array; isWhole: boolean }> {
    const version = await this.#find(id)
    const read = { bytes: new Uint8Array(ranges.reduce((sum, { from, to }) => sum + to - from, 0)), isWhole: true }
    let end = 0
    const readRange = async ({ from, to }: Range): Promise<void> => {
      const at = (end += to - from) - (to - from)
      const isThere = version !== undefined && to <= version.offsets.at(-1)!
      const bytes = isThere ? await version.read(from, to - from).catch(unlessGone) : undefined
      if (bytes === undefined) read.isWhole = false
      else read.bytes.set(bytes, at)
    }
    await Promise.all(ranges.map(readRange))
    return handOver(read, [read.bytes.buffer])
  }

  /** Compares some windows of two versions. Errors: content-not-found. */
  async sample(ids: Pair<string>, windows: readonly Pair<readonly Range[]>[]): Promise<Sample> {
    const { likeness, sampleAnyBytes } = await import('../differences/blob-sample.ts')
    const bytesOf = async (id: string, ranges: readonly Range[]): Promise<Uint8Array> => {
      const { bytes, isWhole } = await this.read(id, ranges)
      if (!isWhole) throw fail('content-not-found', { id, where: 'here any more' })
      return bytes
    }
    const sample = { likeness: 0, packedShare: 0 }
    for (const window of windows) {
      const older = sampleAnyBytes(await bytesOf(ids.older, window.older))
      const newer = await bytesOf(ids.newer, window.newer)
      const some = newer.subarray(-PACKED_SAMPLE_BYTES)
      sample.likeness += likeness(sampleAnyBytes(newer), older) / windows.length
      sample.packedShare += Math.min(1, deflateRawSync(some, { level: 1 }).length / some.length) / windows.length
    }
    return sample
  }

  /** See `KeptVersions.keep`. A content whose bytes stay in the store needs no second copy. */
  async keep(id: string, olderId: string | undefined, bytesPerSec: number): Promise<void> {
    const stored = this.#store().find(id)
    if (stored?.isComplete !== true || stored.manifest.knownBytes === 0) return
    if (stored.placedAt === undefined && !stored.location.hasOrigin && stored.sent === undefined) return
    await this.#store().keptVersions.keep(versionIn(stored), olderId, bytesPerSec).finally(stored.hold('a copy for differences'))
    // From now on the copy is read.
    clearTimeout(this.#open.get(id)?.timer)
    this.#open.delete(id)
  }

  /** A kept version comes first, because the files that hold a content may be overwritten at any time. */
  #find(id: string): Promise<Version | undefined> {
    const find = async (): Promise<Version | undefined> => {
      const kept = await this.#store().keptVersions.find(id)
      const stored = kept === undefined ? this.#store().find(id) : undefined
      return stored?.manifest.isComplete === true ? versionIn(stored) : kept
    }
    if (!this.#open.has(id)) this.#open.set(id, { version: find(), timer: setTimeout(() => this.#open.delete(id), OPEN_MS).unref() })
    const { version, timer } = this.#open.get(id)!
    timer.refresh()
    return version
  }
}

/** A complete content may have its bytes in delivered files, which may have been edited since. */
async function isIntact(stored: StoredContent | undefined): Promise<boolean> {
  return stored?.isComplete === true && (await stored.checkUnchanged()) && stored.isComplete
}

function ownVersionIn(stored: StoredContent, member: string): OwnVersion {
  const version = versionIn(stored)
  return { id: version.id, totalBytes: stored.manifest.knownBytes, proof: proofOf(version, member) }
}

function versionIn(stored: StoredContent): Version {
  return versionOf(stored.info().id, stored.manifest, (offset, length) => stored.readBytes(offset, length))
}

function proofOf({ hashes }: Version, member: string): string {
  return createHmac('sha256', member).update(hashes).digest('hex')
}

function unlessGone(error: unknown): undefined {
  if (isPolycastError(error, 'shutting-down')) throw error
  return undefined
}
