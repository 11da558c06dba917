/** Says how a switch has ended, after a look at the link `current` and at the files behind it (docs/specs/18-releases.md). */
import { isWithin } from '../../../system/files/directory.ts'
import { realPath } from '../../../system/files/native-path.ts'
import { CURRENT } from '../../../outputs/release-links.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { fail } from '../../../system/errors.ts'
import { damaged, isAsItRan, lostIn, noteAltered, stateOf } from './folder-state.ts'
import type { Switch } from './history.ts'
import type { HookResult } from './hook-result.ts'
import { isOthers, type Workspace } from './workspace.ts'
import { actionOf, contentAt, folderAt, noteHistory, runHook } from './switching.ts'
import { tidy } from './tidying.ts'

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
  /** Another member that shares the destination, and has changed the link. */
  switchedBy?: string
  /** The files of the release that its folder lacks, or has with other bytes. */
  differingFiles?: number
  /** Sentences about rescued files, and about old releases that could not be removed. */
  warnings?: readonly string[]
  /** hook-failed, or release-missing if the check after the switch did not find the release in use. */
  error?: PolycastError
}

/**
 * Tidies after a switch that has ended, and says how it ended. If another member has made the switch, this one runs its own hook now,
 * because its own service has to be restarted too. `hasBefore`: a hook has run in the folder before the switch.
 */
export async function conclude(workspace: Workspace, ended: Switch, hasBefore: boolean = false): Promise<Switched> {
  const { layout, history } = workspace
  const { from, to, rollbackHook, member } = ended
  const isLatest = ended === history.switches.at(-1)
  const isFollowing = isOthers(workspace, ended) && ended.state === 'done'
  if (isLatest && ended.state === 'done') await noteLeft(workspace, ended)
  const stuck = await tidy(workspace)
  const warnings = [...(history.untold ?? []), ...(stuck === undefined ? [] : [stuck])]
  if (history.untold !== undefined) {
    delete history.untold
    await noteHistory(workspace)
  }
  const hook = !isFollowing
    ? ended.hook
    : isLatest
      ? await runHook(workspace, { ...ended, interruptions: 0 }, actionOf(ended), to, from)
      : undefined
  const previousPath = from === undefined ? undefined : layout.pathOf(from)
  const switched = {
    ...(await inUse(workspace)),
    ...(previousPath === undefined ? {} : { previousPath }),
    ...(warnings.length > 0 && { warnings }),
    ...(hook === undefined ? {} : { hook }),
    ...(rollbackHook === undefined ? {} : { rollbackHook }),
    ...(isOthers(workspace, ended) && member !== undefined && { switchedBy: member }),
  }
  if (hook?.problem !== undefined) {
    const outcome = isFollowing
      ? `the link stays, because ${member} shares the destination and runs this release`
      : (isOthers(workspace, ended) ? `that was on ${member}, which shares the destination; ` : '') + outcomeOf(previousPath, rollbackHook)
    return { ...switched, error: fail('hook-failed', { name: hook.name, problem: hook.problem, outcome }) }
  }
  // For an earlier switch of its own, this member checked the result at the time, and only repeats its answer.
  if (!isLatest && !isOthers(workspace, ended)) return switched
  return { ...switched, ...(await lookAtResult(workspace, ended, hasBefore || ended.hookName !== undefined)) }
}

export async function inUse(workspace: Workspace): Promise<Switched> {
  const link = await workspace.layout.link()
  if (link === undefined) return {}
  const contentId = contentAt(workspace, link)
  return { path: workspace.layout.pathOf(link), contentId }
}

/**
 * Checks that `current` leads into the release and that its files are there. A hook may point the link at a folder of the release. Hooks
 * may also change modes or remove files on purpose, such as an archive that they unpack, so those differences do not fail a release
 * that has hooks.
 */
async function lookAtResult(workspace: Workspace, { to, undoes }: Switch, hasHooks: boolean): Promise<Switched> {
  const { layout } = workspace
  const [wanted, found] = await Promise.all([to, CURRENT].map((link) => realPath(layout.pathOf(link)).catch(() => undefined)))
  if (found === undefined || wanted === undefined || !isWithin(wanted, found)) {
    const reason = `${layout.pathOf(CURRENT)} leads ${found === undefined ? 'nowhere' : `to ${found}`} instead of ${layout.pathOf(to)}`
    return { error: fail('release-missing', { id: contentAt(workspace, to) ?? '', path: layout.path, reason, variant: 'not-in-use' }) }
  }
  const folder = folderAt(workspace, to)
  const state = folder && (await stateOf(workspace, folder, 'names'))
  if (folder === undefined || state === undefined) return {}
  const isKnown = folder.alteredByHooks !== undefined
  const altered = state.dangling.length + state.unrunnable.size
  const isNews = altered > 0 || folder.alteredByHooks?.length !== 0
  if (hasHooks && isNews && (await noteAltered(workspace, folder))) await noteHistory(workspace)
  const differingFiles = hasHooks && (isKnown || undoes === undefined) ? state.missing : lostIn(state) + state.unrunnable.size
  if (differingFiles === 0) return {}
  const isIntended =
    hasHooks || ((!isKnown || altered === 0) && (state.missing === 0 || (undoes !== undefined && isAsItRan(folder, state))))
  return isIntended ? { differingFiles } : { error: damaged(workspace, folder, state) }
}

/** Notes how many files are missing from the release that was just switched away from, for an undo that returns to it. */
async function noteLeft(workspace: Workspace, ended: Switch): Promise<void> {
  const left = ended.from === ended.to || isOthers(workspace, ended) ? undefined : folderAt(workspace, ended.from)
  const state = left && (await stateOf(workspace, left, 'names'))
  if (left === undefined || state === undefined || (left.files !== undefined && state.missing === (left.missingWhenLeft ?? 0))) return
  // If the whole folder is gone, nothing is noted: the release cannot have run in that state.
  if ((await workspace.layout.kindOf(left.name)) !== 'directory') return
  left.files ??= state.total
  left.missingWhenLeft = state.missing
  await noteHistory(workspace)
}

function outcomeOf(previousPath: string | undefined, rollbackHook: HookResult | undefined): string {
  if (previousPath === undefined) return 'there was no release before, so the link current was removed'
  if (rollbackHook === undefined) return `the release before it, ${previousPath}, could not be started again`
  const back = `the node switched back to ${previousPath}`
  return rollbackHook.problem === undefined ? back : `${back}, and there the hook ${rollbackHook.problem}`
}
