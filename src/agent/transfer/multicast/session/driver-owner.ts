/** The surroundings that the driver of one session is given. */
import { fail, type PolycastError } from '../../../../system/errors.ts'
import type { Pacer } from './session-pacer.ts'

export interface DriverOwner<Event> {
  readonly pacer: Pacer
  readonly onEvent: (event: Event) => void
  /** The session is over. With an error, it was cancelled before its sockets were open. */
  readonly onEnd: (error?: PolycastError) => void
}

/** Opens a driver, and resolves when its session is over. Rejects if the session cannot begin. */
export function runDriver<Event>(
  pacer: Pacer,
  onEvent: (event: Event) => void,
  open: (owner: DriverOwner<Event>) => Promise<void>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    open({ pacer, onEvent, onEnd: (error) => (error === undefined ? resolve() : reject(error)) }).catch(reject)
  })
}

export function interfaceGone(group: string, name: string): PolycastError {
  return fail('multicast-interface-gone', { group, interface: name, reason: 'it is not up, or has no such address any more' })
}
