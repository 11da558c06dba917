/** Reads the tags of a repeated flag. */
import { failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

type Warn = (text: string) => void

/** The tags of words of the form KEY=VALUE. The last value of a key counts. Errors: usage. */
export async function tagsOf(flag: string, words: readonly string[], warn: Warn): Promise<Record<string, string>> {
  const tags: Record<string, string> = {}
  for (const given of words) {
    const equals = given.indexOf('=')
    if (equals <= 0) throw await failure('usage', { reason: `${flag} ${given} is not of the form KEY=VALUE.` })
    tags[given.slice(0, equals)] = given.slice(equals + 1)
  }
  // No agent accepts a comma in a value, so this refuses no call that could work. A value that a later one replaces is never sent.
  const list = Object.entries(tags)
    .map(([key, value]) => `${key}=${value}`)
    .find((pair) => /^(?:[^,=]+=[^,=]+,)+[^,=]+=[^,=]+$/.test(pair))
  if (list !== undefined)
    throw await failure('usage', { reason: `${flag} takes one tag. Repeat it: ${flag} ${list.split(',').join(` ${flag} `)}` })
  warnOfRepeatedKeys(flag, words, warn)
  return tags
}

/** Warns of each key to which words of the form KEY=VALUE give different values. */
export function warnOfRepeatedKeys(flag: string, words: readonly string[], warn: Warn): void {
  const keyOf = (word: string): string => word.split('=', 1)[0]!
  const pairs = words.filter((word) => word.includes('='))
  for (const [key, last] of new Map(pairs.map((pair) => [keyOf(pair), pair])))
    if (pairs.some((pair) => keyOf(pair) === key && pair !== last))
      warn(`polycast: ${flag} gives the tag ${printable(key)} several values, so only ${printable(last)} counts\n`)
}

/** The change that `--set` and `--delete` ask for. A tag that both name ends up set. Errors: usage. */
export async function tagsChangeOf(
  toSet: readonly string[],
  toDelete: readonly string[],
  warn: Warn,
): Promise<{ set: Record<string, string>; remove: string[] }> {
  const set = await tagsOf('--set', toSet, warn)
  for (const key of Object.keys(set).filter((one) => toDelete.includes(one)))
    warn(`polycast: --set and --delete both name the tag ${printable(key)}, so it is set and not deleted\n`)
  return { set, remove: [...toDelete] }
}
