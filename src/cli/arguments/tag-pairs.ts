/** Reads the tags of a repeated flag. */
import { failure } from '../client/failure.ts'

/** The tags of words of the form KEY=VALUE. Errors: usage. */
export async function tagsOf(flag: string, words: readonly string[]): Promise<Record<string, string>> {
  const tags: Record<string, string> = {}
  for (const given of words) {
    const equals = given.indexOf('=')
    if (equals <= 0) throw await failure('usage', { reason: `${flag} ${given} is not of the form KEY=VALUE.` })
    if (/^(?:[^,=]+=[^,=]+,)+[^,=]+=[^,=]+$/.test(given))
      throw await failure('usage', { reason: `${flag} takes one tag. Repeat it: ${flag} ${given.split(',').join(` ${flag} `)}` })
    tags[given.slice(0, equals)] = given.slice(equals + 1)
  }
  await refuseRepeatedKeys(flag, words)
  return tags
}

/** Refuses words of the form KEY=VALUE that give one key different values. Errors: usage. */
export async function refuseRepeatedKeys(flag: string, words: readonly string[]): Promise<void> {
  const pairs = new Set(words.filter((word) => word.includes('=')))
  const keys = [...pairs].map((pair) => pair.split('=', 1)[0]!)
  const key = keys.find((one, index) => keys.indexOf(one) < index)
  if (key !== undefined)
    throw await failure('usage', { reason: `${flag} gives the tag ${key} several values, and a machine has one. Use a key for each.` })
}

/** The change that `--set` and `--delete` ask for. Errors: usage. */
export async function tagsChangeOf(
  toSet: readonly string[],
  toDelete: readonly string[],
): Promise<{ set: Record<string, string>; remove: string[] }> {
  const set = await tagsOf('--set', toSet)
  const odd = toDelete.find((key) => /[=,*]/.test(key))
  if (odd !== undefined)
    throw await failure('usage', { reason: `--delete ${odd} names no tag. Give one key for each flag, without its value.` })
  const both = toDelete.find((key) => Object.hasOwn(set, key))
  if (both !== undefined)
    throw await failure('usage', { reason: `--set and --delete both name the tag ${both}. Leave out one of the two.` })
  return { set, remove: [...toDelete] }
}
