/**
 * The folders that may take a host's own files before a delivery over ssh replaces them (outputs/rescue/rescue-terms.ts). They are no part
 * of the state, so `--ssh-clean` leaves them. The home comes first, because systems empty /var/tmp after some weeks.
 */
import { realpath, stat } from 'node:fs/promises'
import { posix } from 'node:path'
import { RESCUED } from '../../outputs/rescue/rescue-terms.ts'

export interface RescuingLogin {
  readonly uid: number
  /** The directory in which the login begins. */
  readonly start: string
  /** Empty unless the user owns it. `sudo` may keep the home of the login, and root must not write there. */
  readonly home: string
  /** The value of XDG_STATE_HOME. */
  readonly stateHome: string
}

/** Shell code that prints `own-home` and `state-home`, for a `RescuingLogin`. */
export const FINDING_HOME: string = '[ ! -O "$HOME" ] || say own-home "$(cd "$HOME" && pwd -P)"; say state-home "$XDG_STATE_HOME"'

/** The best one is the first. `cacheFolder` is that of `--ssh-cache`. */
export function rescueRootsOf({ uid, start, home, stateHome }: RescuingLogin, cacheFolder: string = '/var/tmp'): string[] {
  const state = stateHome.startsWith('/') ? stateHome : `${home}/.local/state`
  const last = posix.resolve(start, cacheFolder, `polycast-${RESCUED}-${uid}`)
  return home.startsWith('/') ? [posix.join(state, 'polycast', RESCUED), last] : [last]
}

/** The roots of the user that runs this process. */
export async function findRescueRoots(cacheFolder: string | undefined): Promise<string[]> {
  const { HOME = '', XDG_STATE_HOME: stateHome = '' } = process.env
  const uid = process.getuid!()
  const isOwn = (await stat(HOME).catch(() => undefined))?.uid === uid
  return rescueRootsOf({ uid, start: process.cwd(), home: isOwn ? await realpath(HOME) : '', stateHome }, cacheFolder)
}
