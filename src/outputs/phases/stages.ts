/**
 * The stages of one output. Each directory that gets new entries has one: a temporary private subdirectory, `.polycast-XXXXXXXX`. So the
 * staged entries are on the right disk, and inherit the directory's group, default access control list and labels. Directories that
 * get only files, and pass the same attributes on to them, share one stage. Making and removing a thousand stages would cost more than the
 * files do.
 *
 * The host knows of a stage from before it is made until its removal is on the disk, so none outlives a crash or a power cut.
 */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { Directory } from '../../system/files/directory.ts'
import type { Base } from '../../system/files/directory.ts'
import { DiskSyncs } from '../../system/files/disk-sync.ts'
import { MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { lookAt } from '../../system/files/look.ts'
import { Mounts } from '../mounts/mounts.ts'
import { about, disturbed, errnoName, goneOrThrow, isGone, NOT_TO_THEM, notWritable } from '../../system/failures.ts'
import { batchesOf, firstOfEachHome, shownPath, type Job, type Step } from '../job.ts'
import { forEachOf } from '../parallel.ts'
import { remove } from '../removal.ts'
import { inBatches, inBatchesOr } from './step-batches.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'

const SYNCS_AT_A_TIME = 16
/** With fewer directories than this, each gets a stage of its own. */
export const MIN_SHARING_HOMES = 16
/** How often the removal of a stage begins anew because entries have appeared in it. After that it is left to the host. */
const MAX_REMOVAL_PASSES = 16

interface Stage {
  readonly home: string
  readonly name: string
  /** Its real path. */
  readonly path: string
}

export class Stages {
  readonly #job: Job
  readonly #byHome: Map<string, Stage> = new Map()
  readonly #sharing: Set<string> = new Set()
  /** The stages that may exist, and the directories for old entries. */
  #open: Stage[] = []
  /** The stages that have been removed, although the removal may not be durable yet. */
  #removed: Stage[] = []
  /** The mount point above each home. */
  readonly #points: Map<string, string> = new Map()
  readonly #syncs: DiskSyncs
  #number: number = randomBytes(4).readUInt32LE()

  constructor(job: Job) {
    this.#job = job
    this.#syncs = new DiskSyncs((fd) => batchesOf(job, Infinity)('sync', fd))
  }

  get isOpen(): boolean {
    return this.#open.length > 0
  }

  nameIn(home: string): string {
    return this.#byHome.get(home)?.name ?? '.'
  }

  /** The directory that holds the stage of a home. */
  homeOf(home: string): string {
    return this.#byHome.get(home)?.home ?? home
  }

  isShared(home: string): boolean {
    return this.#sharing.has(home)
  }

  /**
   * Makes the stages that the steps lack, so that an unwritable place is found before the first byte is written. With `isMany` their disks
   * are synced whole, where that is possible. With `mayShare` one stage may serve several homes.
   */
  async open(steps: readonly Step[], { isMany, mayShare }: { isMany: boolean; mayShare: boolean }): Promise<void> {
    const job = this.#job
    const lacking = firstOfEachHome(steps).filter(({ home }) => !this.#byHome.has(home))
    if (isMany) await this.#addDisks(lacking.map(({ home }) => home))
    const kinds = mayShare && lacking.length >= MIN_SHARING_HOMES ? await this.#kindsOf(lacking, steps) : new Map<string, string>()
    const shared = new Map<string | undefined, Stage>()
    const first: Step[] = []
    for (const step of lacking) {
      const { home } = step
      const kind = kinds.get(home)
      const stage = shared.get(kind) ?? (await this.#name(home, ''))
      this.#byHome.set(home, stage)
      if (stage.home === home) first.push(step)
      if (kind === undefined) continue
      shared.set(kind, stage)
      this.#sharing.add(home)
    }
    await this.#begin(first.map(({ home }) => this.#byHome.get(home)!))
    const makeOne = (step: Step, isFirstOfDisk: boolean = false): Promise<void> =>
      job.directories.in(step.home, (directory) =>
        about(shownPath(job, step.entry.path), async () => {
          await this.#make(directory, this.#byHome.get(step.home)!)
          if (isFirstOfDisk) await this.#tryOwner(directory, this.nameIn(step.home))
        }),
      )
    // The first stage of each disk is made in the thread pool, where a disk that hangs stops nothing else.
    const rest: Step[] = []
    const disks = new Set<string>()
    for (const step of first) {
      const point = await this.#pointOf(step.home)
      if (disks.has(point)) rest.push(step)
      else await makeOne(step, true)
      disks.add(point)
    }
    const makeSome = async (base: Base, some: readonly Step[], homeOf: (step: Step) => string): Promise<number> => {
      const stages = some.map((step) => ({ home: homeOf(step), path: this.nameIn(step.home) }))
      return (await batchesOf(job, rest.length)('makeStages', base, stages)).count
    }
    await inBatchesOr(job, rest, makeSome, makeOne)
  }

  /** Creates a temporary directory for an old entry that is in the way, and returns its name. */
  async openOld(home: string, directory: Directory): Promise<string> {
    const stage = await this.#name(home, 'old-')
    await this.#begin([stage])
    await this.#make(directory, stage)
    return stage.name
  }

  /** Whether `syncDisks` makes the entries of a home durable. */
  isSyncedWhole(home: string): boolean {
    return this.#syncs.covers(this.#points.get(home) ?? '')
  }

  syncDisks(): Promise<void> {
    return this.#syncs.sync()
  }

  /** Removes the stages with everything in them. Returns the real paths of the entries that could not be removed. */
  async clear(): Promise<string[]> {
    const job = this.#job
    const stages = this.#open
    this.#open = []
    this.#byHome.clear()
    this.#sharing.clear()
    const left: string[] = []
    const removeEmpty = async (base: Base, some: readonly Stage[], homeOf: (stage: Stage) => string): Promise<number> => {
      const places = some.map((stage) => ({ home: homeOf(stage), path: stage.name }))
      const { count } = await batchesOf(job, stages.length)('removeStages', base, places)
      this.#removed.push(...some.slice(0, count))
      return count
    }
    let mounts: Mounts | undefined
    const removeFull = async (stage: Stage): Promise<void> => {
      // Read the mounts again: one may have appeared in an old directory since, and it must not be emptied.
      const now = (mounts ??= Mounts.read())
      const stuck = await job.directories.in(stage.home, (directory) => removeStage(directory, stage.name, now)).catch(() => [stage.path])
      if (stuck.length === 0) this.#removed.push(stage)
      for (const one of stuck) left.push(one)
    }
    // A home that cannot be opened any more keeps its stage, and the host tries again later.
    await inBatchesOr(job, stages, removeEmpty, removeFull).catch(() => undefined)
    return left
  }

  /** Makes the changes of names durable in these homes and in those of removed stages. The host then forgets the stages. */
  async syncHomes(others: Iterable<string> = []): Promise<void> {
    const removed = this.#removed
    this.#removed = []
    const homes = [...new Set([...others, ...removed.map(({ home }) => home)])]
    const isMany = homes.length >= MIN_BATCH_ENTRIES
    if (isMany) await this.#addDisks(homes).then(() => this.syncDisks())
    await forEachOf(homes, SYNCS_AT_A_TIME, async (home) => {
      if (!isMany || !this.isSyncedWhole(home)) await this.#job.directories.in(home, (directory) => directory.sync()).catch(goneOrThrow)
    })
    if (removed.length > 0) await this.#job.host.end(removed.map(({ path }) => path))
  }

  close(): Promise<void> {
    return this.#syncs.close()
  }

  /** Returns a key for each home that may share a stage. Homes with the same key can use the same stage. */
  async #kindsOf(homes: readonly Step[], steps: readonly Step[]): Promise<Map<string, string>> {
    const job = this.#job
    const unfit = new Set(
      steps.filter(({ action, entry, isInTheWay }) => action === 'make' && (entry.kind !== 'file' || isInTheWay)).map(({ home }) => home),
    )
    const fit = homes.filter(({ home }) => !unfit.has(home) && this.isSyncedWhole(home) && job.directories.anchorOf(home)[0] === '')
    const kinds = new Map<string, string>()
    await inBatches(job, fit, async (base, some) => {
      const found = await batchesOf(job, fit.length)(
        'inheritances',
        base,
        some.map(({ home }) => ({ home })),
      )
      for (const [row, { home }] of some.entries())
        if (found[row] !== undefined) kinds.set(home, `${this.#points.get(home)}\0${found[row]}`)
    })
    return kinds
  }

  async #name(home: string, kind: '' | 'old-'): Promise<Stage> {
    const name = `.polycast-${kind}${(this.#number++ >>> 0).toString(16).padStart(8, '0')}`
    return { home, name, path: join(await this.#job.directories.realPathOf(home), name) }
  }

  async #begin(stages: readonly Stage[]): Promise<void> {
    if (stages.length === 0) return
    const paths = stages.map(({ path }) => path)
    await this.#job.host.begin(paths, true)
    this.#open = this.#open.concat(stages)
  }

  async #make(directory: Directory, { home, name }: Stage): Promise<void> {
    await this.#job.readOnly.open(home, directory)
    await pooled.mkdir(directory.at(name), { mode: 0o700 })
  }

  async #pointOf(home: string): Promise<string> {
    const point = this.#points.get(home) ?? this.#job.mounts.above(await this.#job.directories.realPathOf(home))
    this.#points.set(home, point)
    return point
  }

  async #addDisks(homes: readonly string[]): Promise<void> {
    const tried = new Set<string>()
    for (const home of homes) {
      const point = await this.#pointOf(home)
      if (tried.has(point) || this.#syncs.covers(point)) continue
      tried.add(point)
      await this.#job.directories.in(home, (directory) => this.#syncs.add(point, directory)).catch(goneOrThrow)
    }
  }

  /** Fails before anything is written if this user cannot set the ordered owner. */
  async #tryOwner(home: Directory, name: string): Promise<void> {
    const { uid, gid } = this.#job.rights
    if (uid === undefined && gid === undefined) return
    try {
      await using stage = await home.child(name)
      const before = await pooled.stat(stage.at(''))
      await pooled.chown(stage.at(''), uid ?? before.uid, gid ?? before.gid)
      await pooled.chown(stage.at(''), before.uid, before.gid)
    } catch (error) {
      if (isGone(error)) throw disturbed(shownPath(this.#job, ''), error)
      if (errnoName(error) !== 'EPERM') throw error
      throw notWritable(shownPath(this.#job, ''), NOT_TO_THEM, error)
    }
  }
}

/**
 * Removes a stage, and returns the real paths of the entries that could not be removed. A replaced directory may get new entries during its
 * removal: a member that shares the destination still has it open, and makes its lock there before it sees the new directory.
 */
async function removeStage(directory: Directory, name: string, mounts: Mounts): Promise<string[]> {
  const stuck: string[] = []
  const mayGo = (path: string): Promise<boolean> => Promise.resolve(!mounts.has(path))
  for (let passes = 0; stuck.length === 0; passes++) {
    const found = await lookAt(directory.at(name))
    if (found === undefined) break
    if (passes === MAX_REMOVAL_PASSES) return [join(directory.real, name)]
    await remove(directory, name, found, mayGo, (path) => stuck.push(path))
  }
  return stuck
}
