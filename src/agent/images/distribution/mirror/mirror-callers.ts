/**
 * Tells the machine's own engines from guests (docs/specs/12-images.md §4). Anybody can connect to the mirror's port, so the kernel is
 * asked who has.
 */
import type { IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { SETTINGS_ENGINES, usersFileOf } from '../../../../core/lib/mirror/registry-settings.ts'
import { findMembers } from '../../../../system/files/accounts.ts'
import { SOURCE_MARK } from '../../../../system/serving/source-mark.ts'
import { hasOwnRights, peerUserOf } from '../../../../system/serving/peer-user.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { WatchedFiles } from '../settings/watched-files.ts'

/** The members of the agent's group are looked up again after this time, ms. */
const GROUP_MS = 5000

export class MirrorCallers {
  readonly #directory: string
  readonly #clock: Clock
  readonly #files: WatchedFiles
  #group: { readonly at: number; readonly members: Promise<number[]> } | undefined

  /** `directory` is the option engine-settings. */
  constructor(directory: string, clock: Clock) {
    this.#directory = directory
    this.#clock = clock
    this.#files = new WatchedFiles(clock)
  }

  /** Everybody is a guest except root, the agent's user, the members of its group, and the users that `image setup` has named. */
  async isGuest({ socket, headers }: IncomingMessage): Promise<boolean> {
    if (SOURCE_MARK in headers) return true
    if (await hasOwnRights(socket)) return false
    const uid = await peerUserOf(socket)
    return uid === undefined || !(this.#isNamed(uid) || (await this.#groupMembers()).includes(uid))
  }

  #isNamed(uid: number): boolean {
    return SETTINGS_ENGINES.some((engine) => {
      const state = this.#files.read(join(this.#directory, usersFileOf(engine)))
      return 'text' in state && state.text.split('\n').includes(String(uid))
    })
  }

  #groupMembers(): Promise<number[]> {
    const at = this.#clock.now()
    if (this.#group === undefined || Math.abs(at - this.#group.at) > GROUP_MS)
      this.#group = { at, members: findMembers(process.getegid!()) }
    return this.#group.members
  }
}
