/**
 * Makes one content durable, and recovers it at the next start. Unless the store was closed cleanly, each chunk that the side file of a
 * partial content claims is verified before it enters `have`.
 *
 * The side files of a content that lies in files of the machine, or is about to, are not synced. Those files are the machine's own and are
 * verified on every read, so a power cut can only make the store forget the content. Syncing would take ten calls for each delivery.
 */
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { LIVE_MEDIA_TYPE } from '../../../core/content/limits.ts'
import { syncDirectory } from '../../../system/files/directory.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { rethrow } from '../../../system/errno.ts'
import type { ContentHost } from './content-host.ts'
import { shortenFile } from './disk/files.ts'
import { diskBytes, removeUnfinished } from './space/garbage.ts'
import type { FileStamp } from './journal.ts'
import { hasStage } from './placed/staged-files.ts'
import type { WriteQueue } from './disk/write-queue.ts'
import type { ContentCore } from './content-core.ts'

export class ContentSync<Content extends ContentCore> {
  /** The data file's stamp when the store was closed cleanly. */
  cleanStamp: FileStamp | undefined
  /** The result of the recovery is only in memory, so the next start must verify the chunks again. */
  #isRecoveryUnsaved = false
  #areNamesSynced = false
  #recovering: Promise<void> | undefined
  #finishing: Promise<void> | undefined
  readonly #content: Content
  readonly #host: ContentHost<Content>

  constructor(content: Content, host: ContentHost<Content>) {
    this.#content = content
    this.#host = host
  }

  get isFinishing(): boolean {
    return this.#finishing !== undefined
  }

  /** A content that was made in this run has nothing to recover. */
  noteNew(): void {
    this.#recovering = Promise.resolve()
  }

  recovered(): Promise<void> {
    this.#recovering ??= this.#recover().catch((error: unknown) => {
      this.#recovering = undefined
      throw error
    })
    return this.#recovering
  }

  finish(): Promise<void> {
    const content = this.#content
    // A finished content must not wait for its outputs.
    if (content.stamp !== undefined) return this.#finishing ?? this.finishNow()
    this.#finishing ??= content.location.inTurn(() => this.finishNow()).finally(() => (this.#finishing = undefined))
    return this.#finishing
  }

  /** Like `finish`, for a caller that is already inside `inTurn`. */
  async finishNow(): Promise<void> {
    const content = this.#content
    content.checkUsable()
    if (content.stamp !== undefined) return
    if (!content.isComplete) {
      content.pages.check() // a failure of the disk may be the cause
      throw content.incomplete()
    }
    const { manifest, placements } = content.load()
    content.takeFields(manifest)
    await content.writesEnded()
    content.fresh.completed(content.loans.isEmpty)
    const ownBytes = placements[0]?.start ?? content.totalBytes ?? 0
    const isKept = content.isPinned || (content.placedAt === undefined && content.dest === undefined)
    const stamp = await this.#syncAll(ownBytes, isKept).catch(content.onDiskError)
    content.checkUsable()
    if (!content.isComplete) throw content.incomplete() // a reader has dropped chunks during the sync
    if (stamp.bytes !== ownBytes) {
      content.checkItself()
      throw content.damage(`its data file has ${stamp.bytes} bytes instead of ${ownBytes}`)
    }
    content.takenBytes = diskBytes(content.directory)
    content.stamp = stamp
    try {
      await this.#host.record(content, isKept)
    } catch (error) {
      content.stamp = undefined
      throw error
    }
    content.dest = content.present = undefined
    content.fresh.completed(content.loans.isEmpty)
    for (const follower of content.followers) follower.grew()
    this.#host.completed(content)
  }

  /** Writes and syncs the whole state of a partial content. Returns the stamp under which that state can be trusted, if there is one. */
  async settle(writes: WriteQueue): Promise<FileStamp | undefined> {
    const content = this.#content
    if (!content.isLoaded || content.stamp !== undefined) return this.cleanStamp
    const { manifestFile, haveFile, claims } = content.load()
    await writes.idle()
    await Promise.all([
      manifestFile.save().then(() => manifestFile.sync()),
      haveFile.flush().then(() => haveFile.sync()),
      content.pages.sync(),
    ])
    // The side file may claim borrowed chunks, which the data file lacks.
    return claims === undefined && !this.#isRecoveryUnsaved && content.loans.isEmpty ? readStamp(content.path) : undefined
  }

  /** Makes the manifest and the directory durable, for a content that has to outlast a power cut after all. Rejects with errno errors. */
  async keep(): Promise<void> {
    await Promise.all([this.#content.load().manifestFile.sync(), this.#syncDirectories()])
  }

  /** Makes the saved manifest and the written bytes durable, and at the first call their names. Rejects with errno errors. */
  async syncWritten(): Promise<void> {
    await Promise.all([this.#areNamesSynced ? this.#content.load().manifestFile.sync() : this.keep(), this.#content.pages.sync()])
    this.#areNamesSynced = true
  }

  #syncDirectories(): Promise<unknown> {
    const { directory } = this.#content
    return Promise.all([directory, dirname(directory)].map(syncDirectory))
  }

  /** Saves all files of a complete content, and returns the stamp of its data file. Bytes that only the store has are always synced. */
  async #syncAll(ownBytes: number, isKept: boolean): Promise<FileStamp> {
    const content = this.#content
    const { manifestFile, haveFile, manifest } = content.load()
    if ((await readStamp(content.path)).bytes > ownBytes) await shortenFile(content.path, ownBytes) // another program has extended it
    const hasOnlyTree = content.placedAt !== undefined && ownBytes <= manifest.treeBytes
    await Promise.all([
      content.location.save(),
      isKept || !hasOnlyTree ? content.pages.finish() : undefined,
      manifestFile.finish(content, isKept),
      haveFile.flush(),
      isKept ? this.#syncDirectories() : undefined,
    ])
    return readStamp(content.path)
  }

  async #recover(): Promise<void> {
    const content = this.#content
    const files = content.load()
    if (hasStage(content)) await this.#host.leftoversCleared
    await removeUnfinished(content.directory, ['data', 'manifest', 'have', 'stage'])
    const { claims } = files
    const isLive = content.mediaType === LIVE_MEDIA_TYPE
    // An agent reads its live contents during its start, which must succeed on a full disk.
    const leaveUnsaved = (error: unknown): void => {
      if (!isLive || !isPolycastError(error, 'no-space')) throw error
      this.#isRecoveryUnsaved = true
    }
    if (claims !== undefined) {
      // Claims are written late, and the last chunks of a live content cannot be fetched again.
      // So all its chunks are checked, claimed or not.
      if (isLive) claims.setRange(0, claims.length)
      let good = 0
      const onChecked = (chunk: number, isGood: boolean): void => {
        if (!isGood) return
        good++
        files.add(chunk, 1)
      }
      if (!(await content.check(claims.ranges(), onChecked))) return
      // An unverified claim must not stay, because it would be trusted after the next clean close.
      if (good < claims.count || files.claimsMore || isLive) await files.haveFile.replace(files.have).catch(leaveUnsaved)
      files.claims = undefined
      this.#host.report({ type: 'recovered', id: content.id, goodChunks: good, droppedChunks: claims.count - good })
      if (content.wasComplete && good < claims.count) content.reportBad(claims.count - good, content.placedAt)
    }
    if (content.stamp !== undefined || !content.isComplete) return
    await content.location.undoUnfinishedMove().catch(rethrow('data-dir', content.path))
    await this.finishNow().catch(leaveUnsaved)
  }
}

/** The stamp of a file; rejects with errno errors. */
export async function readStamp(path: string): Promise<FileStamp> {
  const stat = await fs.promises.stat(path, { bigint: true })
  return { bytes: Number(stat.size), mtimeNs: String(stat.mtimeNs) }
}
