/** Shares one poll of the interfaces among all listeners of a thread, because each poll asks the system and wakes the thread. */
import { watchInterfaces, type InterfaceChange } from './interfaces.ts'

/** How soon a new interface, or one that is gone, is noticed. */
const POLL_MS = 2000

const followers: Set<(change: InterfaceChange) => void> = new Set()
let stop: (() => void) | undefined

/** Calls back with each change. The returned function unsubscribes. Never keeps the process alive. */
export function followInterfaces(onChange: (change: InterfaceChange) => void): () => void {
  followers.add(onChange)
  stop ??= watchInterfaces({ pollMs: POLL_MS }, (change) => {
    for (const follower of followers) follower(change)
  })
  return () => {
    followers.delete(onChange)
    if (followers.size > 0) return
    stop?.()
    stop = undefined
  }
}
