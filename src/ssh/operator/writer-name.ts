/** The name under which a command holds the locks of its destinations, so that a colleague who has to wait knows for whom. */
import { hostname, userInfo } from 'node:os'

export function writerName(): string {
  try {
    return `${userInfo().username}@${hostname()}`
  } catch {
    // A container may run under a number that has no account.
    return hostname()
  }
}
