/**
 * Reads the switch that has put a host's running release into use. The host's log of orders (release-log.ts) lacks that release if an
 * installed agent or another user has made it, or if the log is damaged. A release would then forget its hook, and an undo would go
 * back too far.
 */
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { historySchema } from '../../agent/deliveries/releases/history.ts'
import { HISTORY } from '../../outputs/release-links.ts'
import { inDestination, READ_FLAGS } from '../shared/release-log.ts'

export interface LastSwitch {
  /** The id of the release or the undo. */
  readonly id: string
  readonly hook?: string
}

/** Undefined if there is none, or the history cannot be read. A release or an undo reports the latter itself. */
export function readLastSwitch(dest: string): Promise<LastSwitch | undefined> {
  const read = async (held: string): Promise<LastSwitch | undefined> => {
    await using file = await open(join(held, HISTORY), READ_FLAGS)
    const last = historySchema.acceptJson(await file.readFile())?.switches.findLast(({ state }) => state === 'done')
    return last && { id: last.deliveryId, hook: last.hookName }
  }
  return inDestination(dest, read).catch(() => undefined)
}
