/** Writes one content to paths of the machine: early, while it arrives, and when it is complete. */
import { access } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { canShareBlocks } from '../../../system/files/shared-blocks.ts'
import type { EarlyStage } from '../../../outputs/early-stage.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { unlessNoSpace } from '../../../system/errno.ts'
import { onAbort } from '../../../system/waiting.ts'
import type { ContentHost } from './content-host.ts'
import { ArrivingContent } from './placed/arriving-content.ts'
import { Handover, mayBeGiven } from './placed/handover.ts'
import { keepOwnCopy, offerCopy, takenFile, withdrawOffer } from './placed/offered-copy.ts'
import type { OutputOptions, Written } from './store-output.ts'
import type { ContentCore } from './content-core.ts'
import type { ContentSync } from './content-sync.ts'
import { readStamp } from './content-sync.ts'
import { findHung, findHungBelow, trace, watch } from '../../../system/mounts/hung-disks.ts'
import { mountOf, type Mount } from '../../../system/mounts/mount-table.ts'
import { crossesMounts } from '../../../system/files/move-file.ts'
import { isDiskTight } from './space/free-space.ts'

/** A directory shorter than this is not staged early, because it arrives before the stage could begin. */
const MIN_EARLY_BYTES = 1024 * 1024
/** A file shorter than this is not staged early, because copying it takes only a moment. */
export const MIN_EARLY_FILE_BYTES = 64 * 1024 * 1024

/**
 * An output to another file system than the store's only reads the store's copy, until it drops that at its end. So if that file system
 * hangs, the output loses its turn to the next one, and takes a new turn for its end.
 */
interface Turn {
  isLost: boolean
  isEnding: boolean
}

export class ContentOutput<Content extends ContentCore> {
  /** An output is renaming the files that hold the bytes. */
  isHandingOver = false
  early: { readonly source: ArrivingContent; readonly stage: EarlyStage; readonly dest: string } | undefined
  readonly #content: Content
  readonly #host: ContentHost<Content>
  readonly #sync: ContentSync<Content>
  #check: Promise<boolean> | undefined
  #nextCheck: Promise<boolean> | undefined

  constructor(content: Content, host: ContentHost<Content>, sync: ContentSync<Content>) {
    this.#content = content
    this.#host = host
    this.#sync = sync
  }

  async stageEarly(dest: string, options: OutputOptions, signal: AbortSignal): Promise<void> {
    const content = this.#content
    const isTooLate = (): boolean => content.isRemoved || this.early !== undefined || content.placedAt !== undefined || content.isComplete
    if (isTooLate()) return
    const { treeBytes, expectedBytes = 0 } = content.manifest
    if (expectedBytes < (treeBytes === 0 ? MIN_EARLY_FILE_BYTES : MIN_EARLY_BYTES)) return
    if (treeBytes === 0 && (!(await mustBeCopied(content.directory, dirname(dest))) || isTooLate())) return
    // Staged chunks are claimed although the data file does not change, so that file's stamp no longer vouches for the claims.
    this.#sync.cleanStamp = undefined
    const source = new ArrivingContent(content, this.#host)
    const ended = this.#host.stageEarly(source, dest, options, (stage) => (this.early = { source, stage, dest }))
    const unlisten = onAbort(signal, () => this.early?.stage.stop())
    await ended.finally(() => {
      unlisten()
      this.early = undefined
    })
  }

  async write(dest: string, options: OutputOptions): Promise<Written> {
    const content = this.#content
    const release = content.hold('an output')
    try {
      await this.#host.saveNeeded(content, resolve(dest))
      const turn: Turn = { isLost: false, isEnding: false }
      const { writing } = await content.location.inTurn(async () => {
        const writing = this.#write(dest, options, turn)
        turn.isLost = (await watch(writing, () => this.#findHungElsewhere(dest))) !== undefined && !turn.isEnding
        if (!turn.isLost) await Promise.allSettled([writing])
        this.isHandingOver = false
        return { writing }
      })
      return await writing
    } finally {
      release()
    }
  }

  /** See `StoreOperations.offerCopy`. */
  async offerCopy(key: string): Promise<string | undefined> {
    const content = this.#content
    return this.#heldInTurn(async () => {
      if (content.stamp === undefined) return undefined
      await content.writesEnded()
      await this.#checkStamp()
      return offerCopy(content, key)
    })
  }

  /** See `StoreOperations.endOffer`. */
  async endOffer(key: string, takenTo: string | undefined): Promise<void> {
    const content = this.#content
    await withdrawOffer(content, key)
    // The destination's file system may hang, so it is asked before the turn.
    const files = takenTo === undefined ? undefined : await takenFile(content, takenTo)
    await this.#heldInTurn(async () => {
      if (files === undefined || content.stamp === undefined || !mayBeGiven(content)) return keepOwnCopy(content)
      await new Handover(content).end(files.pathAt(0), files).catch(content.onDiskError)
      this.#host.liesAt(content, files.pathAt(0))
    })
  }

  #heldInTurn<T>(work: () => Promise<T>): Promise<T> {
    const content = this.#content
    const release = content.hold('an output')
    return content.location
      .inTurn(() => {
        content.checkUsable()
        return work()
      })
      .finally(release)
  }

  /** Callers that come during a check share the next one. Otherwise each of them would verify the same changed files. */
  checkUnchanged(): Promise<boolean> {
    if (this.#check === undefined) return (this.#check = this.#checkNow().finally(() => (this.#check = undefined)))
    return (this.#nextCheck ??= this.#check.finally(() => (this.#nextCheck = undefined)).then((isSame) => isSame && this.checkUnchanged()))
  }

  async #checkNow(): Promise<boolean> {
    // A running output has just checked, and is renaming the files that hold the bytes.
    if (this.isHandingOver) return true
    try {
      await this.#checkStamp()
      return true
    } catch (error) {
      if (isPolycastError(error, 'content-damaged') || isPolycastError(error, 'content-incomplete')) return false
      throw error
    }
  }

  async #write(dest: string, options: OutputOptions, turn: Turn): Promise<Written> {
    const content = this.#content
    content.checkUsable()
    if (!content.isComplete) throw content.incomplete()
    await content.writesEnded()
    if (options.followsFetch !== true) content.location.takeRecentLooks()
    await this.#checkStamp()
    // An output removes the stage of another destination first, unless that one hangs.
    const isStageHung = this.early !== undefined && this.early.dest !== dest && (await findHung(this.early.dest)) !== undefined
    if (isStageHung) this.early?.stage.stop()
    const early = isStageHung ? undefined : this.early
    // The output waits for its stage, which must not wait for any chunk now.
    const arriving = early?.source
    arriving?.arrived()
    const handover = new Handover(content)
    if (!turn.isLost) this.isHandingOver = true
    try {
      const written = await this.#host.output(content, dest, options, handover, early?.stage)
      turn.isEnding = true
      const end = (): Promise<void> => this.#end(dest, handover)
      await (turn.isLost ? content.location.inTurn(end) : end())
      return written
    } catch (error) {
      await handover.giveUp()
      // Files of the machine that held chunks have changed, although their looks may not show it. Dropped chunks can be fetched again.
      if (isPolycastError(error, 'content-incomplete')) await content.verify()
      throw error
    } finally {
      await arriving?.window?.end()
    }
  }

  async #end(dest: string, handover: Handover): Promise<void> {
    const content = this.#content
    // The destination is complete, even if a full disk keeps the store from noting where the bytes lie.
    await handover.end(resolve(dest)).catch((error: unknown) => {
      unlessNoSpace(error)
      return handover.giveUp().catch(unlessNoSpace)
    })
    // If chunks are still borrowed, the written files do not hold the whole content, and the version that lent the chunks is about to go.
    // So they are copied into the store. If there is no room for that, the content becomes partial.
    if (!content.loans.isEmpty) await content.location.copyBack().catch(() => undefined)
    this.#host.liesAt(content, content.placedAt ?? resolve(dest))
  }

  /** The file system at or inside a destination, if it hangs and is not the store's. */
  async #findHungElsewhere(dest: string): Promise<Mount | undefined> {
    const { directory, manifest } = this.#content
    // The rest of a directory may go to the store's disk. If that is tight, the output truncates the store's copy as it goes.
    const hung =
      (await findHung(dest)) ??
      (manifest.treeBytes === 0 || (await isDiskTight(directory, manifest)) ? undefined : await findHungBelow(dest))
    return hung && hung.device !== mountOf((await trace(directory)).real)?.device ? hung : undefined
  }

  /** A data file that somebody else wrote to is verified before anything is made from it. */
  async #checkStamp(): Promise<void> {
    const content = this.#content
    const expected = content.stamp
    if (expected === undefined) return
    if (content.loans.isInDoubt && (await content.verify()).bad.length > 0) throw content.incomplete()
    const { placements, manifest } = content.load()
    const [placement] = placements
    if (placement !== undefined) {
      await access(content.directory).catch(content.onDiskError)
      const gone = await content.location.check(manifest, placement)
      if (gone > 0) throw content.damage(`files that held it were changed or removed; ${gone} of its chunks are gone`)
      return
    }
    const found = await readStamp(content.path).catch(content.onDiskError)
    if (found.bytes === expected.bytes && found.mtimeNs === expected.mtimeNs) return
    const { bad } = await content.verify()
    if (bad.length > 0) throw content.damage(`another program wrote to it; ${bad.length} of its chunks are bad`)
    content.stamp = undefined
    await this.#sync.finishNow()
  }
}

/** Whether a file can be neither renamed nor cloned between two directories. */
async function mustBeCopied(from: string, to: string): Promise<boolean> {
  return (await crossesMounts(from, to)) && !((await canShareBlocks(from)) && (await canShareBlocks(to)))
}
