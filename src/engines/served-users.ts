/** Finds the users whom the mirror is to serve like root, because they run an engine without root (docs/specs/12-images.md §4). */
import { ENGINE_SETTINGS_DIRECTORY } from '../core/lib/mirror/registry-settings.ts'
import { findAccount } from '../system/files/accounts.ts'
import type { Machine } from './machine.ts'
import { EngineFailure } from './setup-failure.ts'

/** The ids of the named users, and of the one who runs setup by sudo: that user can choose the machine's images anyway. Errors: usage. */
export async function usersToServe(machine: Machine, names: readonly string[], sudoUid: string | undefined): Promise<number[]> {
  const usage = (reason: string): Error => new EngineFailure({ code: 'usage', params: { reason } })
  if (machine.userConfig !== undefined || !machine.isWritable(ENGINE_SETTINGS_DIRECTORY)) {
    if (names.length > 0) throw usage(`--user needs root, and the right to write ${ENGINE_SETTINGS_DIRECTORY}.`)
    return []
  }
  const isHere = machine.root === '/'
  const ids: number[] = []
  for (const name of [...names, ...(isHere && sudoUid !== undefined ? [sudoUid] : [])]) {
    if (!isHere && !/^\d+$/.test(name)) throw usage(`With --root, give --user the id of ${name} on that machine.`)
    const id = await findAccount('passwd', name)
    if (id === undefined) throw usage(`This machine has no user ${name}.`)
    if (id !== 0) ids.push(id)
  }
  return ids
}
