/** Finds the release before a delivery in a member's own history, for an undo whose coordinator knows no target. */
import { fail } from '../../../system/errors.ts'
import { damageOf, isAsItRan, restorePrograms, stateOf } from './folder-state.ts'
import { standingOf } from './history.ts'
import type { Switch } from './history.ts'
import type { Workspace } from './workspace.ts'

/** The text of the link that takes a delivery back. Errors: undo-impossible, release-missing. */
export async function wayBack(workspace: Workspace, { deliveryId, to, undoes }: Switch): Promise<string> {
  const { layout, history } = workspace
  const refusal = (reason: string, hint = 'Send the release that is to run, as a new delivery.'): Error =>
    fail('undo-impossible', { id: deliveryId, path: layout.path, reason, hint })
  if (undoes !== undefined) throw refusal('it is an undo itself')
  const standing = standingOf(history)
  const latest = standing.at(-1)
  if (latest !== undefined && latest.to !== to)
    throw refusal(`the newer release ${latest.deliveryId} has been deployed since`, `Undo ${latest.deliveryId} first.`)
  await layout.check()
  const link = await layout.link()
  if (link === undefined) throw refusal('somebody has removed the link current since')
  if (layout.pathOf(link) !== layout.pathOf(to)) throw refusal(`somebody has pointed current to ${layout.pathOf(link)} since`)
  // Skip deliveries of the content that was already in use, since they did not change the link.
  const from = standing.findLast((one) => one.from !== to)?.from
  if (from === undefined) throw refusal('there was no release before it')
  const own = history.folders.find(({ name }) => name === layout.folderOf(from))
  const isThere = own === undefined ? await layout.leadsSomewhere(from) : own.isWhole && (await layout.kindOf(own.name)) === 'directory'
  if (!isThere) throw refusal(`the folder of the release before it, ${layout.pathOf(from)}, is gone`)
  const state = own && (await stateOf(workspace, own, 'names'))
  if (own !== undefined && state !== undefined && !isAsItRan(own, state))
    throw refusal(`the folder of the release before it, ${layout.pathOf(from)}, ${damageOf(state)}`)
  if (own !== undefined) await restorePrograms(workspace, own)
  return from
}
