/** Flags such as `--no-then`, which end a setting that a destination would pass on. */
import { Option } from 'commander'

/** Commander would store `--no-then` as a false `then`. This gives the flag a value of its own, `noThen`, which may also be a list. */
export function negationFlag(flags: `--no-${string}`, help: string): Option {
  return Object.assign(new Option(flags, help), { negate: false })
}
