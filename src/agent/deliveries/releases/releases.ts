/**
 * A receiver's side of releases: a folder per content, a link `current` that changes in one step, a hook after each change, and the way
 * back (docs/specs/18-releases.md). The deliveries decide when a node switches.
 *
 * Calls for one destination run one after the other, also those of several members that share it.
 * Each call can be repeated with the same delivery id, also after a crash.
 */
import type { DeliveredRecords } from '../../../outputs/delivered.ts'
import { LockLost } from '../../../outputs/locks/destination-lock.ts'
import { orderedRights } from '../../../outputs/disk/rights.ts'
import { CURRENT } from '../../../outputs/release-links.ts'
import { Turns } from '../../../outputs/locks/place-turns.ts'
import type { PlacedFiles } from '../../../outputs/placing.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { wordedFailure } from '../../../system/output-failure.ts'
import { conclude, inUse, type Switched } from './conclusion.ts'
import { damaged, isAsItRan, lostIn, restorePrograms, stateOf } from './folder-state.ts'
import { keepOf, switchOf, unfinishedOf, unstage } from './history.ts'
import type { Folder } from './history.ts'
import type { HookResult } from './hook-result.ts'
import { Layout, linkTo } from './release-layout.ts'
import { isOthers, type Workspace } from './workspace.ts'
import { fill, folderFor, noteStaged, repair, stage } from './release-staging.ts'
import type { ReleaseOrder, StagedRelease, WriteContent } from './release-staging.ts'
import { barePath } from '../../../core/delivery/destination/shared-names.ts'
import { noteShared, notingProducts } from './own-files.ts'
import { checkLeftBehind, checkShared } from './shared-checks.ts'
import { linkShared, unlinkUnshared, withLinkedPaths } from './shared-paths.ts'
import type { ReadSamples } from './shared-paths.ts'
import { contentAt, finishInterrupted, noteHistory, runHook, runSwitch } from './switching.ts'
import { tidy } from './tidying.ts'
import { wayBack } from './way-back.ts'

export type { Switched } from './conclusion.ts'
export type { ReleaseOrder } from './release-staging.ts'

/** Where releases lie. */
export interface ReleasePlace {
  /** The resolved destination, such as /srv/app. Its parent exists; it may be missing itself. */
  path: string
  roots: readonly string[]
  /** See `LockWishes.onWait`. */
  onWait?: (member: string) => void
}

/** The result of readying a release for its switch. */
export interface Readied {
  /** The files of a folder that had to be repaired. */
  files?: PlacedFiles
  /** Sentences about files of the running release that the new one will not see. */
  warnings?: readonly string[]
  beforeHook?: HookResult
  onceHook?: HookResult
  /** The hooks have run in the folder that is in use. */
  isInUse?: boolean
}

/** The content of a release. An undo to a folder that is still there has none. */
export interface ReleaseContent {
  readonly write: WriteContent
  readonly samples: ReadSamples
}

const DEFAULT_KEEP = 3

/** The releases of a node. Errors of all methods: dest-…, no-space, release-in-the-way, release-history-unreadable. */
export class Releases {
  readonly #parts: Omit<Workspace, 'layout' | 'history' | 'othersFolders'>
  readonly #isLogin: boolean
  readonly #turns: Turns = new Turns()

  /** `isLogin`: this process serves a login over ssh, which may share a destination with the other logins of its group. */
  constructor(
    { hooks, log, writer, isLogin }: Pick<Workspace, 'hooks' | 'log' | 'writer'> & { readonly isLogin?: boolean },
    records: DeliveredRecords,
  ) {
    this.#isLogin = isLogin === true
    this.#parts = { hooks, log, writer, records }
  }

  /** Refuses a place that cannot hold releases, before anything is fetched. It changes nothing, and waits for no other call. */
  async check(place: ReleasePlace): Promise<void> {
    await worded(place, Layout.checkPlace(place.path, place.roots))
    await this.#at(place, async (workspace) => workspace?.layout.check())
  }

  /** Lets a dry run read a destination. `work` gets undefined if that does not exist. It waits for no other call. */
  read<T>(place: ReleasePlace, work: (workspace: Workspace | undefined) => Promise<T>): Promise<T> {
    return this.#at(place, work)
  }

  /** The folder in use, if any. It waits for no other call. */
  inUse(place: ReleasePlace): Promise<Pick<Switched, 'path' | 'contentId'>> {
    return this.#at(place, async (workspace) =>
      workspace !== undefined && (await workspace.layout.leadsSomewhere(CURRENT)) ? inUse(workspace) : {},
    )
  }

  /**
   * Reserves the folder that already has an order's content for its switch, and returns how many of its files differ. Returns undefined if
   * there is no such folder, or if it lacks files. `isLastResort` means that nobody can supply those files. The folder may then lack the
   * files that were already missing when it was last in use.
   * Errors: release-missing, for a last resort that lacks more.
   */
  reserve(place: ReleasePlace, order: ReleaseOrder, isLastResort: boolean = false): Promise<number | undefined> {
    return this.#inTurn(place, async (workspace) => {
      const folder = workspace && (await wholeFolder(workspace, order))
      if (workspace === undefined || folder === undefined) return undefined
      const state = await stateOf(workspace, folder, 'stamps')
      const isSwitched = switchOf(workspace.history, order.deliveryId) !== undefined
      if (lostIn(state) > 0 && !isSwitched) {
        if (!isLastResort) return undefined
        if (!isAsItRan(folder, state)) throw damaged(workspace, folder, state)
        folder.missingWhenLeft = state.missing
      }
      if (!isSwitched) await noteStaged(workspace, order.deliveryId, folder.name, true)
      return lostIn(state) + state.changed
    })
  }

  /** See `Folder.isHalfBuilt`. It waits for no other call. */
  isHalfBuilt(place: ReleasePlace, order: ReleaseOrder): Promise<boolean> {
    return this.#at(place, async (workspace) => workspace !== undefined && folderFor(workspace, order)?.isHalfBuilt === true)
  }

  /**
   * Forgets an earlier switch under a delivery's id, so that the delivery is carried out. It is from an earlier try, or from another
   * delivery: the history outlives ledgers and clusters, and an id may be used again.
   */
  forget(place: ReleasePlace, { deliveryId, contentId }: Pick<ReleaseOrder, 'deliveryId' | 'contentId'>, isRetry: boolean): Promise<void> {
    return this.#inTurn(place, async (workspace) => {
      const known = workspace && switchOf(workspace.history, deliveryId)
      if (workspace === undefined || known === undefined) return
      const isShared = isOthers(workspace, known) && (known.state === 'done' || !isRetry)
      if ((contentAt(workspace, known.to) ?? contentId) === contentId && (isShared || known === unfinishedOf(workspace.history))) return
      // The switch is renamed rather than removed, because an undo still needs a successful one to find the way back.
      workspace.history.switches = workspace.history.switches.map((one) =>
        one === known ? { ...one, deliveryId: `${deliveryId} (earlier try)` } : one,
      )
      await workspace.layout.writeHistory(workspace.history)
    })
  }

  /**
   * Readies a staged release for its switch: repairs it if it is in use or has lost files while it waited, links its shared paths, and runs
   * its hook `before`, and with `isFirst` its hook `once`. A failed hook resolves.
   * Errors: release-missing, those of shared-checks.ts, shutting-down.
   */
  ready(place: ReleasePlace, given: ReleaseOrder, content: ReleaseContent | undefined, isFirst: boolean = false): Promise<Readied> {
    return this.#inTurn(place, async (workspace) => {
      if (workspace === undefined) throw missing(place, given)
      const { layout, history, records } = workspace
      await finishInterrupted(workspace)
      const order = await withLinkedPaths(workspace, given)
      const { deliveryId, before: hookName, shared, placing = {} } = order
      const before = (link: string, previous: string | undefined): Promise<HookResult | undefined> =>
        runHook(workspace, { deliveryId, hookName, interruptions: 0 }, 'before', link, previous)
      const known = switchOf(history, deliveryId)
      // Each member runs its own hooks, also if another one has changed the link that they share.
      if (known !== undefined)
        return isOthers(workspace, known) && known.state === 'done' ? { beforeHook: await before(known.to, known.from) } : {}
      const folder = await wholeFolder(workspace, order)
      if (folder === undefined) throw missing(place, order)
      const link = linkTo(folder.name)
      const isInUse = (await layout.folderInUse()) === folder.name
      const samples = content?.samples ?? async function* () {}
      if (shared.length > 0) await layout.checkSharedLink()
      await checkShared(layout.path, order, samples)
      const leftBehind = isInUse ? [] : await checkLeftBehind(workspace, order)
      const linkParts = { layout, records, samples, rights: await orderedRights(placing, 0, layout.path) }
      await unlinkUnshared(linkParts, folder, placing.unshared ?? [], shared)
      // The repair takes back the hook's earlier work, and the hook may begin by removing the rest.
      if (hookName !== undefined && history.switches.some(({ to }) => to === link)) await noteHalfBuilt(workspace, folder, true)
      await restorePrograms(workspace, folder)
      const files = await (isInUse && content !== undefined
        ? repair(workspace, folder, order, content.write)
        : refill(workspace, folder, order, content))
      if (isInUse && content === undefined && hookName === undefined) return {}
      await noteShared(workspace, shared.map(barePath))
      const warnings = [...leftBehind, ...(await linkShared(linkParts, folder.name, shared))]
      const previous = await layout.link()
      const beforeHook = hookName === undefined ? undefined : await notingProducts(workspace, folder, isInUse, () => before(link, previous))
      if (beforeHook !== undefined && beforeHook.problem === undefined) await noteHalfBuilt(workspace, folder, undefined)
      const once = { deliveryId, hookName: isFirst && beforeHook?.problem === undefined ? order.once : undefined, interruptions: 0 }
      return {
        files,
        warnings: warnings.length > 0 ? warnings : undefined,
        isInUse: isInUse || undefined,
        beforeHook,
        onceHook: await runHook(workspace, once, 'once', link, previous),
      }
    })
  }

  /** Writes the content into its folder, and never touches `current` or the folder in use. Errors: hook-unknown, those of `write`. */
  stage(place: ReleasePlace, order: ReleaseOrder, write: WriteContent): Promise<StagedRelease> {
    return this.#turns.at(place.path, async () => {
      await worded(place, Layout.make(place.path, place.roots))
      return this.#locked(place, async (workspace) => {
        if (workspace === undefined) throw fail('dest-missing-directory', { path: place.path })
        await workspace.layout.check()
        if (order.hook !== undefined && switchOf(workspace.history, order.deliveryId) === undefined) workspace.hooks.check(order.hook)
        try {
          const staged = await stage(workspace, await withLinkedPaths(workspace, order), write)
          await tidy(workspace)
          return staged
        } catch (error) {
          if (!isPolycastError(error, 'shutting-down') && !(error instanceof LockLost)) await giveUp(workspace, order.deliveryId)
          throw error
        }
      })
    })
  }

  /**
   * Switches to a staged release and runs its hook. An undo to the folder in use does neither. A failed hook resolves, with `error`.
   * Errors: hook-unknown, release-missing, shutting-down.
   */
  switchTo(place: ReleasePlace, order: ReleaseOrder): Promise<Switched> {
    return this.#inTurn(place, async (workspace) => {
      if (workspace === undefined) throw missing(place, order)
      const { layout, history, hooks } = workspace
      await finishInterrupted(workspace)
      const { deliveryId, undoes, hook: hookName, keep = DEFAULT_KEEP } = order
      const known = switchOf(history, deliveryId)
      const hasBefore = order.before !== undefined
      if (known !== undefined) return conclude(workspace, known, hasBefore)
      await layout.check()
      const folder = await wholeFolder(workspace, order)
      if (folder === undefined) throw missing(place, order)
      if (undoes !== undefined && (await layout.folderInUse()) === folder.name) {
        await giveUp(workspace, deliveryId)
        return inUse(workspace)
      }
      if (hookName !== undefined) hooks.check(hookName)
      const files = history.staged.find((one) => one.deliveryId === deliveryId)?.files
      return conclude(
        workspace,
        await runSwitch(workspace, { deliveryId, undoes, from: await layout.link(), to: linkTo(folder.name), hookName, keep, files }),
        hasBefore,
      )
    })
  }

  /**
   * Goes back to the release in use before the delivery `undoes`, and runs the hook. It changes nothing where that delivery never switched,
   * rolled back, or was undone already. `switchedTo` is the folder that this member's receipt for that delivery names.
   * Errors: hook-unknown, undo-impossible, release-missing, shutting-down.
   */
  undo(
    place: ReleasePlace,
    { deliveryId, undoes, hook: hookName, switchedTo }: { deliveryId: string; undoes: string; hook?: string; switchedTo?: string },
  ): Promise<Switched> {
    return this.#inTurn(place, async (workspace) => {
      if (workspace === undefined) return {}
      await finishInterrupted(workspace)
      const known = switchOf(workspace.history, deliveryId)
      if (known !== undefined) return conclude(workspace, known)
      const undone = switchOf(workspace.history, undoes)
      if (undone?.state !== 'done') {
        const running = await inUse(workspace)
        if (undone !== undefined || switchedTo === undefined || running.path !== switchedTo) return running
        const reason = 'its release is still in use, and the history there does not say which one ran before'
        throw fail('undo-impossible', { id: undoes, path: place.path, reason, hint: 'Send the release that is to run, as a new delivery.' })
      }
      const to = await wayBack(workspace, undone)
      if (hookName !== undefined) workspace.hooks.check(hookName)
      const keep = keepOf(workspace.history)
      return conclude(
        workspace,
        await runSwitch(workspace, { deliveryId, undoes, from: await workspace.layout.link(), to, hookName, keep }),
      )
    })
  }

  /** Gives up a staged release; its folder goes unless it is needed otherwise. A switch that it had begun is finished. Never rejects. */
  async abandon(place: ReleasePlace, deliveryId: string): Promise<void> {
    await this.#inTurn(place, async (workspace) => {
      if (workspace === undefined) return
      if (unfinishedOf(workspace.history)?.deliveryId === deliveryId) await finishInterrupted(workspace)
      await giveUp(workspace, deliveryId)
    }).catch((error: unknown) => {
      this.#parts.log.warn(
        { logCode: 'staged-release-left', delivery: deliveryId, dest: place.path, reason: explainError(error) },
        'a staged release was not given up',
      )
    })
  }

  #inTurn<T>(place: ReleasePlace, work: (workspace: Workspace | undefined) => Promise<T>): Promise<T> {
    return this.#turns.at(place.path, () => this.#locked(place, work))
  }

  /**
   * Runs `work` under the destination's lock. A member that was frozen may have lost the lock. It then starts again as after a crash, with
   * the history as it is now.
   */
  async #locked<T>(place: ReleasePlace, work: (workspace: Workspace | undefined) => Promise<T>): Promise<T> {
    for (;;) {
      const unlessLost = (workspace: Workspace | undefined): Promise<{ result: T } | undefined> =>
        work(workspace).then(
          (result) => ({ result }),
          (error: unknown) => (error instanceof LockLost ? undefined : Promise.reject(error as Error)),
        )
      const done = await this.#at(place, unlessLost, true)
      if (done !== undefined) return done.result
    }
  }

  /** Opens the destination and runs `work` on it. `work` gets undefined if the directory does not exist. */
  async #at<T>(place: ReleasePlace, work: (workspace: Workspace | undefined) => Promise<T>, isLocking: boolean = false): Promise<T> {
    const layout = await worded(place, Layout.open(place.path, place.roots, this.#isLogin))
    try {
      if (isLocking) await layout?.lock(this.#parts.writer, place.onWait)
      if (layout === undefined) return await worded(place, work(undefined))
      const history = await layout.readHistory()
      const othersFolders = await worded(place, layout.othersFolders(history))
      return await worded(place, work({ ...this.#parts, layout, history, othersFolders }))
    } finally {
      await layout?.close()
    }
  }
}

function missing({ path }: ReleasePlace, { contentId }: ReleaseOrder): Error {
  return fail('release-missing', { id: contentId, path })
}

async function noteHalfBuilt(workspace: Workspace, folder: Folder, isHalfBuilt: true | undefined): Promise<void> {
  if (folder.isHalfBuilt === isHalfBuilt) return
  folder.isHalfBuilt = isHalfBuilt
  await noteHistory(workspace)
}

async function wholeFolder(workspace: Workspace, order: ReleaseOrder): Promise<Folder | undefined> {
  const folder = folderFor(workspace, order)
  return folder?.isWhole === true && (await workspace.layout.kindOf(folder.name)) === 'directory' ? folder : undefined
}

/**
 * Writes a waiting folder again if it has lost files. An undo leaves changed files as they are. Errors: release-missing, those of `write`.
 */
async function refill(
  workspace: Workspace,
  folder: Folder,
  order: ReleaseOrder,
  content: ReleaseContent | undefined,
): Promise<PlacedFiles | undefined> {
  const isUndo = order.undoes !== undefined
  const state = await stateOf(workspace, folder, isUndo ? 'names' : 'stamps')
  if (lostIn(state) + state.changed === 0) return undefined
  if (content !== undefined) return fill(workspace, folder, order, content.write)
  if (!isAsItRan(folder, state)) throw damaged(workspace, folder, state)
  return undefined
}

function worded<T>({ path }: ReleasePlace, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw wordedFailure(error, path)
  })
}

/** Takes a delivery off the list of those that wait, unless other members wait for it too. Never rejects. */
async function giveUp(workspace: Workspace, deliveryId: string): Promise<void> {
  const { layout, history, log } = workspace
  const staged = history.staged.find((one) => one.deliveryId === deliveryId)
  if (staged !== undefined) staged.members = staged.members?.filter((name) => name !== workspace.writer.name)
  if ((staged?.members?.length ?? 0) === 0) unstage(history, deliveryId)
  // Tidy before the history is written: on a full disk, removing the folder makes room for that write.
  await tidy(workspace)
  if (staged === undefined) return
  await layout.writeHistory(history).catch((error: unknown) => {
    log.warn(
      { logCode: 'staged-release-left', delivery: deliveryId, dest: layout.path, reason: explainError(error) },
      'a staged release stays in the history',
    )
  })
}
