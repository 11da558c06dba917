/**
 * The steps of one switch: note it, replace the link, run the hook, note the end. If the hook fails: note that, put the old link back,
 * run the hook for the old release, note the end (docs/specs/18-releases.md).
 *
 * After a crash the history and the link together say which step comes next.
 */
import type { Directory } from '../../../system/files/directory.ts'
import { isGuarded, openTrusted } from '../../../outputs/disk/planted.ts'
import { OutputFailure } from '../../../system/failures.ts'
import { LockLost } from '../../../outputs/locks/destination-lock.ts'
import { explainError } from '../../../system/errno.ts'
import { wordedFailure } from '../../../system/output-failure.ts'
import { addSwitch, markUndone, unfinishedOf, unstage, type Folder } from './history.ts'
import type { Switch } from './history.ts'
import type { HookCall } from './hooks.ts'
import type { HookResult } from './hook-result.ts'
import type { Workspace } from './workspace.ts'

/** How often a switch may be interrupted. Without a limit, a hook that kills the agent would run again at every start, for ever. */
const MAX_INTERRUPTIONS = 5

/** Carries out a new switch to its end. */
export async function runSwitch(workspace: Workspace, wanted: Omit<Switch, 'state' | 'interruptions'>): Promise<Switch> {
  const { layout, history } = workspace
  const next: Switch = { ...wanted, state: 'switching', interruptions: 0, member: workspace.writer.name }
  addSwitch(history, next)
  delete folderAt(workspace, next.to)?.isUnused
  await layout.writeHistory(history)
  if (next.from !== next.to) await layout.setLink(next.to)
  await finish(workspace, next)
  return next
}

/** Ends a switch that was interrupted. One that had not replaced the link yet is forgotten, and its delivery may begin again. */
export async function finishInterrupted(workspace: Workspace): Promise<void> {
  const { layout, history } = workspace
  const open = unfinishedOf(history)
  if (open === undefined) return
  if (open.state === 'switching' && (await layout.link()) !== open.to) {
    history.switches.pop()
    return noteHistory(workspace)
  }
  open.interruptions++
  open.member = workspace.writer.name
  await noteHistory(workspace)
  await finish(workspace, open)
}

/** The id of the content in the folder that a link's text names; undefined for a folder that the agent did not make. */
export function contentAt(workspace: Workspace, link: string): string | undefined {
  return folderAt(workspace, link)?.contentId
}

/** Undefined for a folder that the agent did not make. */
export function folderAt({ layout, history }: Workspace, link: string | undefined): Folder | undefined {
  const name = layout.folderOf(link)
  return history.folders.find((one) => one.name === name)
}

/** The action with which the hook of a switch runs. */
export function actionOf({ undoes, from }: Switch): HookCall['action'] {
  return undoes === undefined || from === undefined ? 'deliver' : 'undo'
}

async function finish(workspace: Workspace, open: Switch): Promise<void> {
  if (open.state === 'switching') {
    open.hook = await runHook(workspace, open, actionOf(open), open.to, open.from)
    if (open.hook?.problem === undefined) return end(workspace, open, 'done')
    open.state = 'returning'
    open.interruptions = 0
    await noteHistory(workspace)
  }
  const { layout } = workspace
  const { from, to } = open
  // A link that somebody has set by hand meanwhile stays.
  if (from !== to && (await layout.link()) === to) await layout.setLink(from)
  if (from !== undefined && (await layout.link()) === from && (await layout.leadsSomewhere(from)))
    open.rollbackHook = await runHook(workspace, open, 'rollback', from, to)
  await end(workspace, open, 'rolled-back')
}

/** Runs a hook for the folder that `link` names. */
export async function runHook(
  workspace: Workspace,
  open: Pick<Switch, 'deliveryId' | 'hookName' | 'interruptions'>,
  action: HookCall['action'],
  link: string,
  previous?: string,
): Promise<HookResult | undefined> {
  const { layout, hooks } = workspace
  const { deliveryId, hookName: name, interruptions } = open
  if (name === undefined) return undefined
  if (interruptions >= MAX_INTERRUPTIONS)
    return { name, output: '', durationMs: 0, problem: `was cut off ${interruptions} times by the end of the agent` }
  const contentId = contentAt(workspace, link)
  const path = layout.pathOf(link)
  const call: HookCall = {
    deliveryId,
    action,
    isRelease: true,
    dest: layout.path,
    path,
    previousPath: previous === undefined ? undefined : layout.pathOf(previous),
    contentId,
  }
  if (!isGuarded(path)) return hooks.run(name, call)
  // The owner of the destination can put a link in the place of the folder, so root's hook starts in one that is held open.
  let folder: Directory
  try {
    folder = await openTrusted(path)
  } catch (error) {
    const reason = error instanceof OutputFailure ? wordedFailure(error, path).message.replace(/\.$/, '') : explainError(error)
    return { name, output: '', durationMs: 0, problem: `could not be started in ${path}: ${reason}` }
  }
  return hooks.run(name, { ...call, directory: folder.textAt('') }).finally(() => folder.close())
}

async function end(workspace: Workspace, open: Switch, state: 'done' | 'rolled-back'): Promise<void> {
  const { layout, history, log } = workspace
  open.state = state
  unstage(history, open.deliveryId)
  if (open.undoes !== undefined && state === 'done') markUndone(history, open.to)
  await noteHistory(workspace)
  const fields = { delivery: open.deliveryId, dest: layout.path, from: open.from, to: open.to }
  if (state === 'done') log.info(fields, 'switched to a release')
  else
    log.warn(
      { logCode: 'release-switched-back', ...fields, hook: open.hookName, reason: open.hook?.problem },
      'the hook of a release failed; switched back',
    )
}

/**
 * Writes the history after the link has changed. A failed write is only logged, because a full disk must not keep the node from going back
 * to the release that works.
 */
export async function noteHistory({ layout, history, log }: Workspace): Promise<void> {
  await layout.writeHistory(history).catch((error: unknown) => {
    if (error instanceof LockLost) throw error
    log.warn(
      { logCode: 'release-history-not-written', dest: layout.path, reason: explainError(error) },
      'the history of releases could not be written; a hook may run again',
    )
  })
}
