/**
 * Notices that a reader is lost: gossip declares it dead, or calls to it keep failing. A watcher keeps one call to the reader open, which
 * fails at once when the reader's process ends. So readers send no heartbeats.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { isLive, type Calls } from '../../../cluster/calls/member-calls.ts'
import { isNodeFault } from './coordinators.ts'

/** Calls to a reader that the membership lists as alive. Its link may have closed by chance, or its machine may be slow. */
const MAX_TRIES = 3
/** A call that fails within this time was refused, ms. Nobody listens there, so two tries are enough. */
const REFUSED_MS = 500

/** Makes a call to a reader. Undefined if the reader is lost or the signal has aborted. Errors: those of the reader's source. */
export async function callReader<T>(
  { calls, clock }: { readonly calls: Calls; readonly clock: Clock },
  reader: string,
  signal: AbortSignal,
  call: () => Promise<T>,
): Promise<T | undefined> {
  for (let tries = 1; ; tries++) {
    const calledAt = clock.now()
    try {
      return await call()
    } catch (error) {
      if (!signal.aborted && !isNodeFault(error)) throw error
      if (signal.aborted || !calls.isLive(reader) || tries >= (clock.now() - calledAt < REFUSED_MS ? 2 : MAX_TRIES)) return undefined
    }
  }
}

/** Resolves when gossip declares a reader dead, for times without an open call. Never settles once the signal has aborted. */
export function untilDead(calls: Pick<Calls, 'onChange'>, reader: string, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const unwatch = calls.onChange((member) => {
      if (member.name === reader && !isLive(member)) resolve()
    })
    onAbort(signal, unwatch)
  })
}
