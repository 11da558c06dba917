/**
 * The machine's local time, as `date` shows it. It comes from the C library, because Node has its own copy of the zones' rules, and takes
 * UTC if `TZ` has a rule or /etc/localtime is no link. Where the C library cannot be called, Node's time is used all the same.
 */
import { nativeCalls } from '../native/native-calls.ts'

const zoneCalls = nativeCalls(
  (program, koffi) => {
    const numbers = Object.fromEntries(['sec', 'min', 'hour', 'mday', 'mon', 'year', 'wday', 'yday', 'isdst'].map((name) => [name, 'int']))
    const tm = koffi.struct({ ...numbers, gmtoff: 'long', zone: 'void *' })
    return {
      tzset: program.func('tzset', 'void', []),
      localtime: program.func('localtime_r', 'void *', ['int64_t *', koffi.out(koffi.pointer(tm))]),
    }
  },
  // With 32 bits, the size of `time_t` depends on the C library.
  () => process.arch.endsWith('64'),
)

/** How far the local clock is ahead of UTC at a time, in ms. A change of the machine's zone counts at once. */
export function offsetAt(ms: number): number {
  const calls = zoneCalls()
  const found = { gmtoff: 0 }
  calls?.tzset()
  return calls?.localtime([Math.floor(ms / 1000)], found) ? 1000 * found.gmtoff : -60_000 * new Date(ms).getTimezoneOffset()
}

/** A `Date` whose UTC fields are those of the local clock at that time. */
export function localClockAt(ms: number): Date {
  return new Date(ms + offsetAt(ms))
}
