/**
 * A receiver's side of releases: a folder per content, a link `current` that changes in one step, a hook after each change, and the way
 * back (docs/specs/18-releases.md). The deliveries decide when a node switches.
 *
 * Calls for one destination run one after the other. Each call can be repeated with the same delivery id, also after a crash.
 */
import type { DeliveredRecords } from '../../../outputs/delivered.ts'
import { orderedRights } from '../../../outputs/disk/rights.ts'
import { CURRENT } from '../../../outputs/release-links.ts'
import { Turns } from '../../../outputs/place-turns.ts'
import type { PlacedFiles } from '../../../outputs/placing.ts'
import type { ServiceLog } from '../../cluster/calls/member-calls.ts'
import { fail, isPolycastError } from '../../base/errors.ts'
import { explainError } from '../../base/errno.ts'
import type { PolycastError } from '../../base/errors.ts'
import { wordedFailure } from '../../base/output-failure.ts'
import { keepOf, switchOf, unfinishedOf, unstage } from './history.ts'
import type { Folder, Switch } from './history.ts'
import type { HookResult } from './hook-result.ts'
import type { Hooks } from './hooks.ts'
import { Layout, linkTo } from './release-layout.ts'
import type { Site } from './site.ts'
import { folderFor, noteStaged, repair, stage } from './release-staging.ts'
import type { ReleaseOrder, StagedRelease, WriteContent } from './release-staging.ts'
import { linkShared } from './shared-paths.ts'
import type { ReadSamples } from './shared-paths.ts'
import { contentAt, finishInterrupted, runHook, runSwitch } from './switching.ts'
import { tidy } from './tidying.ts'
import { wayBack } from './way-back.ts'

export type { ReleaseOrder } from './release-staging.ts'

/** Where releases lie. */
export interface ReleasePlace {
  /** The resolved destination, such as /srv/app. Its parent exists; it may be missing itself. */
  path: string
  roots: readonly string[]
}

/** How a switch or an undo ended. */
export interface Switched {
  /** The folder in use now. */
  path?: string
  /** Its content, if the agent made the folder. */
  contentId?: string
  /** The folder that was in use before this delivery. */
  previousPath?: string
  hook?: HookResult
  rollbackHook?: HookResult
  /** hook-failed: the node has switched back. */
  error?: PolycastError
}

/** The result of readying a release for its switch. */
export interface Readied {
  /** For the folder in use: the files that were repaired. */
  files?: PlacedFiles | undefined
  beforeHook?: HookResult | undefined
}

/** The content of a release. An undo to a folder that is still there has none. */
export interface ReleaseContent {
  readonly write: WriteContent
  readonly samples: ReadSamples
}

const DEFAULT_KEEP = 3

/** The releases of a node. Errors of all methods: dest-…, no-space, release-in-the-way, release-history-unreadable. */
export class Releases {
  readonly #parts: Pick<Site, 'hooks' | 'log'>
  readonly #records: DeliveredRecords
  readonly #turns: Turns = new Turns()

  constructor(parts: { hooks: Hooks; log: ServiceLog }, records: DeliveredRecords) {
    this.#parts = parts
    this.#records = records
  }

  /** Refuses a place that cannot hold releases, before anything is fetched. It changes nothing, and waits for no other call. */
  async check(place: ReleasePlace): Promise<void> {
    await worded(place, Layout.checkPlace(place.path, place.roots))
    await this.#at(place, async (site) => site?.layout.check())
  }

  /** The folder in use, if any. It waits for no other call. */
  inUse(place: ReleasePlace): Promise<Pick<Switched, 'path' | 'contentId'>> {
    return this.#at(place, async (site) => (site !== undefined && (await site.layout.leadsSomewhere(CURRENT)) ? inUse(site) : {}))
  }

  /** Keeps the folder that already has an order's content for its switch. Returns false if there is none, or it is not usable. */
  reserve(place: ReleasePlace, order: ReleaseOrder, isUsable: (folder: string) => Promise<boolean>): Promise<boolean> {
    return this.#inTurn(place, async (site) => {
      const folder = site && (await wholeFolder(site, order))
      if (site === undefined || folder === undefined || !(await isUsable(site.layout.pathOf(linkTo(folder.name))))) return false
      if (switchOf(site.history, order.deliveryId) === undefined) await noteStaged(site, order.deliveryId, folder.name, true)
      return true
    })
  }

  /** Forgets how an earlier try of a delivery has ended, so that it is carried out again. */
  forget(place: ReleasePlace, deliveryId: string): Promise<void> {
    return this.#inTurn(place, async (site) => {
      const known = site && switchOf(site.history, deliveryId)
      if (site === undefined || known === undefined || known === unfinishedOf(site.history)) return
      // A switch that has worked still tells the way back.
      site.history.switches = site.history.switches.map((one) =>
        one === known ? { ...one, deliveryId: `${deliveryId} (earlier try)` } : one,
      )
      await site.layout.writeHistory(site.history)
    })
  }

  /**
   * Readies a staged release for its switch: repairs it if it is in use, links its shared paths, and runs its hook `before`. A failed hook
   * resolves. Errors: release-missing, shared-path-missing, shutting-down.
   */
  ready(place: ReleasePlace, order: ReleaseOrder, content: ReleaseContent | undefined): Promise<Readied> {
    return this.#inTurn(place, async (site) => {
      if (site === undefined) throw missing(place, order)
      const { deliveryId, before: hookName, shared = [], placing = {} } = order
      const { layout, history } = site
      await finishInterrupted(site)
      if (switchOf(history, deliveryId) !== undefined) return {}
      const folder = await wholeFolder(site, order)
      if (folder === undefined) throw missing(place, order)
      const link = linkTo(folder.name)
      const isInUse = (await layout.folderInUse()) === folder.name
      if (isInUse && content === undefined) return {}
      const files = isInUse && content !== undefined ? await repair(layout.pathOf(link), order, content.write) : undefined
      const rights = await orderedRights(placing, 0, layout.path)
      await linkShared({ layout, rights, records: this.#records, samples: content?.samples ?? async function* () {} }, folder.name, shared)
      return { files, beforeHook: await runHook(site, { deliveryId, hookName, interruptions: 0 }, 'before', link, await layout.link()) }
    })
  }

  /** Writes the content into its folder, and never touches `current` or the folder in use. Errors: hook-unknown, those of `write`. */
  stage(place: ReleasePlace, order: ReleaseOrder, write: WriteContent): Promise<StagedRelease> {
    return this.#turns.at(place.path, async () => {
      await worded(place, Layout.make(place.path, place.roots))
      return this.#at(place, async (site) => {
        if (site === undefined) throw fail('dest-missing-directory', { path: place.path })
        await site.layout.check()
        if (order.hook !== undefined && switchOf(site.history, order.deliveryId) === undefined) site.hooks.check(order.hook)
        try {
          const staged = await stage(site, order, write)
          await tidy(site)
          return staged
        } catch (error) {
          if (!isPolycastError(error, 'shutting-down')) await giveUp(site, order.deliveryId)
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
    return this.#inTurn(place, async (site) => {
      if (site === undefined) throw missing(place, order)
      const { layout, history, hooks } = site
      await finishInterrupted(site)
      const { deliveryId, undoes, hook: hookName, keep = DEFAULT_KEEP } = order
      const known = switchOf(history, deliveryId)
      if (known !== undefined) return conclude(site, known)
      await layout.check()
      const folder = await wholeFolder(site, order)
      if (folder === undefined) throw missing(place, order)
      if (undoes !== undefined && (await layout.folderInUse()) === folder.name) {
        await giveUp(site, deliveryId)
        return inUse(site)
      }
      if (hookName !== undefined) hooks.check(hookName)
      const files = history.staged.find((one) => one.deliveryId === deliveryId)?.files
      return conclude(
        site,
        await runSwitch(site, { deliveryId, undoes, from: await layout.link(), to: linkTo(folder.name), hookName, keep, files }),
      )
    })
  }

  /**
   * Goes back to the release in use before the delivery `undoes`, and runs the hook. It changes nothing where that delivery never switched,
   * rolled back, or was undone already. Errors: hook-unknown, undo-impossible, shutting-down.
   */
  undo(
    place: ReleasePlace,
    { deliveryId, undoes, hook: hookName }: { deliveryId: string; undoes: string; hook?: string },
  ): Promise<Switched> {
    return this.#inTurn(place, async (site) => {
      if (site === undefined) return {}
      await finishInterrupted(site)
      const known = switchOf(site.history, deliveryId)
      if (known !== undefined) return conclude(site, known)
      const undone = switchOf(site.history, undoes)
      if (undone?.state !== 'done') return inUse(site)
      const to = await wayBack(site, undone)
      if (hookName !== undefined) site.hooks.check(hookName)
      const keep = keepOf(site.history)
      return conclude(site, await runSwitch(site, { deliveryId, undoes, from: await site.layout.link(), to, hookName, keep }))
    })
  }

  /** Gives up a staged release; its folder goes unless it is needed otherwise. A switch that it had begun is finished. Never rejects. */
  async abandon(place: ReleasePlace, deliveryId: string): Promise<void> {
    await this.#inTurn(place, async (site) => {
      if (site === undefined) return
      if (unfinishedOf(site.history)?.deliveryId === deliveryId) await finishInterrupted(site)
      await giveUp(site, deliveryId)
    }).catch((error: unknown) => {
      this.#parts.log.warn(
        { logCode: 'staged-release-left', delivery: deliveryId, dest: place.path, reason: explainError(error) },
        'a staged release was not given up',
      )
    })
  }

  #inTurn<T>(place: ReleasePlace, work: (site: Site | undefined) => Promise<T>): Promise<T> {
    return this.#turns.at(place.path, () => this.#at(place, work))
  }

  /** Does `work` at the opened place; it gets undefined where there is no directory. */
  async #at<T>(place: ReleasePlace, work: (site: Site | undefined) => Promise<T>): Promise<T> {
    const layout = await worded(place, Layout.open(place.path, place.roots))
    try {
      return await worded(place, work(layout && { ...this.#parts, layout, history: await layout.readHistory() }))
    } finally {
      await layout?.close()
    }
  }
}

function missing({ path }: ReleasePlace, { contentId }: ReleaseOrder): Error {
  return fail('release-missing', { id: contentId, path })
}

async function wholeFolder(site: Site, order: ReleaseOrder): Promise<Folder | undefined> {
  const folder = folderFor(site, order)
  return folder?.isWhole === true && (await site.layout.kindOf(folder.name)) === 'directory' ? folder : undefined
}

function worded<T>({ path }: ReleasePlace, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw wordedFailure(error, path)
  })
}

/** Takes a delivery off the list of those that wait. Never rejects. */
async function giveUp(site: Site, deliveryId: string): Promise<void> {
  const { layout, history, log } = site
  const isStaged = history.staged.some((one) => one.deliveryId === deliveryId)
  unstage(history, deliveryId)
  // Before the history is written: on a full disk the removal makes the room for it.
  await tidy(site)
  if (!isStaged) return
  await layout.writeHistory(history).catch((error: unknown) => {
    log.warn(
      { logCode: 'staged-release-left', delivery: deliveryId, dest: layout.path, reason: explainError(error) },
      'a staged release stays in the history',
    )
  })
}

/** Tidies after a switch that has ended, and says how it ended. */
async function conclude(site: Site, ended: Switch): Promise<Switched> {
  await tidy(site)
  const { from, hook, rollbackHook } = ended
  const previousPath = from === undefined ? undefined : site.layout.pathOf(from)
  return {
    ...(await inUse(site)),
    ...(previousPath === undefined ? {} : { previousPath }),
    ...(hook === undefined ? {} : { hook }),
    ...(rollbackHook === undefined ? {} : { rollbackHook }),
    ...(hook?.problem === undefined
      ? {}
      : { error: fail('hook-failed', { name: hook.name, problem: hook.problem, outcome: outcomeOf(previousPath, rollbackHook) }) }),
  }
}

async function inUse(site: Site): Promise<Switched> {
  const link = await site.layout.link()
  if (link === undefined) return {}
  const contentId = contentAt(site, link)
  return { path: site.layout.pathOf(link), ...(contentId === undefined ? {} : { contentId }) }
}

function outcomeOf(previousPath: string | undefined, rollbackHook: HookResult | undefined): string {
  if (previousPath === undefined) return 'there was no release before, so the link current was removed'
  if (rollbackHook === undefined) return `the release before it, ${previousPath}, could not be started again`
  const back = `the node switched back to ${previousPath}`
  return rollbackHook.problem === undefined ? back : `${back}, and there the hook ${rollbackHook.problem}`
}
