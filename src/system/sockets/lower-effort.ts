/** Marks a socket's packets as lower effort (RFC 8622). Node has no call for this, so nothing is marked where koffi is missing. */
import { systemCalls } from './system-calls.ts'

/** The code point 000001, above the two bits of ECN. Linux keeps those bits of a TCP socket as they are. */
const LOWER_EFFORT = 0x04
/** IP_TOS of ip(7), and IPV6_TCLASS of RFC 3542 §6.5. */
const OPTIONS = [
  { level: 0, option: 1 },
  { level: 41, option: 67 },
] as const

/** Sets or removes the mark. An IPv6 socket needs both options, because its peer may speak IPv4. An IPv4 socket refuses the second. */
export function markLowerEffort(descriptor: number, isMarked: boolean): void {
  for (const { level, option } of OPTIONS) systemCalls()?.setOption(descriptor, level, option, isMarked ? LOWER_EFFORT : 0)
}
