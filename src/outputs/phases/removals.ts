/**
 * Plans the removals of an output. Three kinds of entries go: those in the way of another type, those that earlier deliveries wrote and the
 * content lacks (stale ones), and with `delete` all others that the content lacks. Excluded paths stay. It only looks; sweep.ts removes.
 */
import { join } from 'node:path'
import type { DeliveredEntry } from '../delivered.ts'
import { namesIn, type Directory } from '../../system/files/directory.ts'
import { lookAt, type Look } from '../../system/files/look.ts'
import { unlinkingIn, type MayUnlink } from '../disk/permissions.ts'
import { trustedRealPath } from '../disk/planted.ts'
import { about, errnoName, goneOrThrow } from '../../system/failures.ts'
import { MisreadExclusions } from '../hazards/misread-exclusions.ts'
import { markForeign } from '../hazards/source-lineage.ts'
import { pathIn, shownPath, splitPath, type Job, type Step } from '../job.ts'
import { compareWithRecord } from '../local-changes.ts'
import { RemovedFiles } from '../path-tally.ts'
import type { PathList } from '../placing.ts'
import { isInRelease } from '../release-links.ts'
import { ALL_MAY_GO, foreseeRemoval, type MayGo } from '../removal.ts'
import { findUnnamed } from '../spared.ts'
import { foldedPath, isRespelled, type Respelling } from '../spelling.ts'
import { isInStage, isLockName } from '../stage-name.ts'
import { mayGoWith } from './entry-steps.ts'
import { inspectStale } from './inspection.ts'

/** All paths are below the destination. */
export interface Removals {
  /** All files and links that go, in any way. */
  readonly files: PathList
  readonly removed: RemovedFiles
  /** How many of them go with the entries that are in the way. */
  readonly displacedCount: number
  /** The files that an interrupted output of the same content has removed. They count as removed by this one. */
  readonly resumedCount: number
  /** The stale files that stay, because the machine has changed them. */
  readonly keptCount: number
  /** The stale entries to remove, innermost first, as they were found. */
  readonly stale: readonly { readonly path: string; readonly found: Look }[]
  /** With `delete`: the outermost of the other entries to remove. */
  readonly others: readonly string[]
  /** The first entry that has to go, and that this user may not remove. */
  readonly obstacle: string | undefined
  /** Entries that this user may move out of the way, but not remove. */
  readonly stranded: readonly string[]
  /** Entries that the content has under another spelling. They are renamed instead of removed. */
  readonly respellings: readonly Respelling[]
  /** The recorded entries that the content lacks, without the excluded ones. */
  readonly dropped: ReadonlyMap<string, readonly DeliveredEntry[]>
  /** The recorded entries that are excluded or another source's. They stay in the record, so that a later order can remove them. */
  readonly excluded: ReadonlyMap<string, readonly DeliveredEntry[]>
}

export async function planRemovals(job: Job, steps: readonly Step[]): Promise<Removals> {
  const search = new RemovalSearch(job, steps)
  await search.findDisplaced()
  if (job.source.treeBytes > 0 && job.old === undefined) {
    if (job.placing.delete === true) await search.findOthers()
    await search.findStale()
  }
  return search.result()
}

type Gathered = { -readonly [Key in Exclude<keyof Removals, 'files' | 'removed'>]: Mutable<Removals[Key]> }
type Mutable<T> = T extends readonly (infer Item)[] ? Item[] : T

class RemovalSearch {
  readonly #job: Job
  readonly #steps: readonly Step[]
  readonly #files: RemovedFiles
  readonly #found: Gathered
  /** The dropped entries that no search has met yet. A directory comes before its entries. */
  readonly #unmet: Map<string, readonly DeliveredEntry[]>
  /** For some directories of the content, the indexes of their entries by their folded names. */
  readonly #spellings: Map<number, Map<string, number>> = new Map()

  constructor(job: Job, steps: readonly Step[]) {
    this.#job = job
    this.#steps = steps
    this.#files = new RemovedFiles(new MisreadExclusions(job, shownPath(job, '')))
    const { dropped, excluded } = markForeign(job, findUnnamed(job))
    this.#unmet = new Map([...dropped].sort(([a], [b]) => (a < b ? -1 : 1)))
    const counts = { displacedCount: 0, resumedCount: 0, keptCount: 0 }
    this.#found = { ...counts, stale: [], others: [], obstacle: undefined, stranded: [], respellings: [], dropped, excluded }
  }

  result(): Removals {
    return { ...this.#found, files: this.#files.list(), removed: this.#files }
  }

  async findDisplaced(): Promise<void> {
    const { entries, old } = this.#job
    // When a directory is replaced whole, its files that the new content also has do not count as removed.
    const isReturning = (path: string): boolean => old !== undefined && entries.kindAt(entries.find(path) ?? 0) !== 'directory'
    const onStuck = (path: string): void => void this.#found.stranded.push(path)
    for (const { isInTheWay, found, home, below, entry } of this.#steps) {
      if (!isInTheWay || found === undefined) continue
      const how = { mayGo: ALL_MAY_GO, mayUnlink: () => Promise.resolve(true), onStuck, isReturning }
      await this.#job.directories.in(home, (directory) => this.#foresee(directory, below, entry.path, found, how))
    }
    this.#found.displacedCount = this.#files.count
  }

  /** Looks through the content's existing directories, except those behind links. */
  async findOthers(): Promise<void> {
    const job = this.#job
    // The stage of another user's killed delivery is no obstacle, since it would block this user until that one delivers again.
    const onStuck = (path: string): void => {
      if (!isInStage(path)) this.#found.obstacle ??= path
    }
    for (const { entry, action, record } of this.#steps) {
      if (entry.kind !== 'directory' || action !== 'keep' || record?.kind === 'entered') continue
      const home = pathIn(job, entry.path)
      const search = async (directory: Directory): Promise<void> => {
        for (const name of await namesIn(directory.at('.'))) {
          const path = entry.path === '' ? name : `${entry.path}/${name}`
          const found = job.entries.find(path) !== undefined || isLockName(name) ? undefined : await lookAt(directory.at(name))
          if (found === undefined || (await this.#isRespelled(path))) continue
          const mayGo = mayGoWith(job, path, join(directory.real, name))
          if (!(await mayGo(join(directory.real, name), found))) continue
          this.#found.others.push(path)
          const mayUnlink = await unlinkingIn(directory, job.readOnly.mayOpen(home))
          await this.#foresee(directory, name, path, found, { mayGo, mayUnlink, onStuck })
        }
      }
      await about(shownPath(job, entry.path), () => job.directories.in(home, search))
    }
  }

  async findStale(): Promise<void> {
    const { before, source, directories } = this.#job
    await this.#followEntered()
    const isResuming = before?.isBegun === true && before.content === source.id
    const removable = await inspectStale(this.#job, this.#unmet)
    for (const [path, entries] of [...this.#unmet].reverse()) {
      const found = removable.get(path)
      if (found !== undefined && this.#spellingOf(path) === undefined) {
        this.#found.stale.push({ path, found })
        this.#files.add(path)
        continue
      }
      const isFile = entries.some(({ kind }) => kind === 'file' || kind === 'symlink')
      const [home] = splitPath(pathIn(this.#job, path))
      const state = await directories
        .in(home, (directory) => this.#planStale(directory, path, entries))
        .catch((error: unknown) => (errnoName(error) === 'EACCES' ? 'stuck' : goneOrThrow(error)))
      if (state === 'stuck' && isFile) this.#found.obstacle ??= path
      if (state === 'kept') this.#found.keptCount++
      if (state === 'gone' && isFile && isResuming && entries.some(({ mark }) => mark === 'removed')) this.#found.resumedCount++
    }
  }

  async #planStale(directory: Directory, path: string, entries: readonly DeliveredEntry[]): Promise<'planned' | 'kept' | 'stuck' | 'gone'> {
    const { before, mounts, readOnly } = this.#job
    const [home, name] = splitPath(pathIn(this.#job, path))
    const found = await lookAt(directory.at(name))
    if (found === undefined || !entries.some(({ kind }) => kind === found.kind)) return 'gone'
    if (await this.#isRespelled(path)) return 'planned'
    if ((await compareWithRecord(before, path, directory.at(name), found)) !== 'same') return 'kept'
    const mayUnlink = await unlinkingIn(directory, readOnly.mayOpen(home))
    if (mounts.has(join(directory.real, name)) || !(await mayUnlink(name, found))) return 'stuck'
    this.#found.stale.push({ path, found })
    if (found.kind !== 'directory') this.#files.add(path)
    return 'planned'
  }

  /**
   * Counts the files that removing an entry would remove. Staged files are not counted, because a dry run may come across those of a
   * delivery that is still arriving.
   */
  #foresee(
    directory: Directory,
    name: string,
    path: string,
    found: Look,
    how: { mayGo: MayGo; mayUnlink: MayUnlink; onStuck: (path: string) => void; isReturning?: (path: string) => boolean },
  ): Promise<unknown> {
    const real = join(directory.real, name)
    const meet = (inside: string, look: Look, isStuck: boolean): void => {
      const below = `${path}${inside.slice(real.length)}`.replace(/^\//, '')
      // A link that a delivery has followed stays in `#unmet`, because the delivered files behind it are found through its entry.
      if (this.#unmet.get(below)?.some(({ kind }) => kind === 'entered') !== true) this.#unmet.delete(below)
      if (isStuck) how.onStuck(below)
      if (look.kind !== 'directory' && how.isReturning?.(below) !== true && !isInStage(below)) this.#files.add(below || name)
    }
    return about(real, () => foreseeRemoval(directory, name, found, how.mayGo, how.mayUnlink, meet))
  }

  /** Lets the job follow the machine's links behind which stale files were delivered. */
  async #followEntered(): Promise<void> {
    const { directories } = this.#job
    for (const [path, entries] of this.#unmet) {
      if (!entries.some(({ kind }) => kind === 'entered')) continue
      const link = pathIn(this.#job, path)
      const [home, name] = splitPath(link)
      const follow = async ({ real }: Directory): Promise<void> => {
        // Files behind a link that may not be followed any more count as gone.
        const end = await trustedRealPath(join(real, name)).catch(() => undefined)
        if (end !== undefined && !(await isInRelease(real))) directories.follow(link, end)
      }
      await directories.in(home, follow).catch(goneOrThrow)
    }
  }

  /** Whether `path` is an entry of the content under another spelling. If so, its renaming is planned. */
  async #isRespelled(path: string): Promise<boolean> {
    const named = this.#spellingOf(path)
    if (named === undefined || !(await isRespelled(this.#job, { path, named }))) return false
    this.#found.respellings.push({ path, named })
    return true
  }

  /** The path of the content that has the same folded form. */
  #spellingOf(path: string): string | undefined {
    const { entries } = this.#job
    const nameOf = (index: number): string => foldedPath(splitPath(entries.pathAt(index))[1])
    let index: number | undefined = 0
    for (const name of foldedPath(path).split('/')) {
      const names: Map<string, number> = this.#spellings.get(index) ?? new Map(entries.childrenOf(index).map((one) => [nameOf(one), one]))
      this.#spellings.set(index, names)
      if ((index = names.get(name)) === undefined) return undefined
    }
    return entries.pathAt(index)
  }
}
