/**
 * Chooses hosts by Ansible's patterns ("Patterns: targeting hosts and groups" in its manual).
 *
 *     pattern = term *(("," | ":") term)
 *     term    = ["!" | "&"] (name | glob | "~" regular-expression)
 *
 * Unlike in Ansible, a term that matches nothing is an error, because a slip in `!canary` would deliver to that very group. Positions such
 * as `web[0]` are not taken, because the order of hosts in Ansible's listing differs between its versions.
 */
import { isIP } from 'node:net'
import { fail } from '../../system/errors.ts'

/** The hosts that each name of a group or of a host stands for. */
export type HostNames = ReadonlyMap<string, readonly string[]>

/** Commas must be split off before. `unmatched` words the error for a term. Errors: usage. */
export function hostsMatching(patterns: readonly string[], names: HostNames, unmatched: (term: string) => string): Set<string> {
  const isWhole = (pattern: string): boolean => [pattern, pattern.slice(1)].some((name) => names.has(name) || isIP(name) !== 0)
  const terms = patterns.flatMap((pattern) => (isWhole(pattern) ? pattern : (pattern.match(/(?:\[[^\]]*\]|\(\?:|[^:])+/g) ?? pattern)))
  const hostsOf = (term: string): readonly string[] => {
    const matcher = matcherOf(term)
    const found = names.has(term) ? [term] : [...names.keys()].filter((name) => matcher.test(name))
    if (found.length === 0) throw fail('usage', { reason: unmatched(term) })
    return found.flatMap((name) => names.get(name)!)
  }
  const plain = terms.filter((term) => !/^[!&]/.test(term))
  const chosen = new Set(plain.length === 0 ? [...names.values()].flat() : plain.flatMap(hostsOf))
  for (const term of terms.filter((one) => !plain.includes(one))) {
    const others = new Set(hostsOf(term.slice(1)))
    for (const host of chosen) if (others.has(host) === term.startsWith('!')) chosen.delete(host)
  }
  return chosen
}

function matcherOf(term: string): RegExp {
  if (/^[^~].*\[(?:-?\d+|\d+[:-]\d*)\]$/.test(term))
    throw fail('usage', { reason: `${term} chooses hosts by their position in a group. Name them instead.` })
  const special: Record<string, string> = { '*': '.*', '?': '.' }
  const glob = term.replaceAll(/\[(!?)([^\]]+)\]|\W/g, (part, not?: string, set?: string) =>
    set === undefined ? (special[part] ?? `\\${part}`) : `[${not && '^'}${set.replaceAll(/[\\^]/g, '\\$&')}]`,
  )
  try {
    return new RegExp(term.startsWith('~') ? `^(?:${term.slice(1)})` : `^${glob}$`)
  } catch (error) {
    throw fail('usage', { reason: `${term} is not a valid pattern: ${(error as Error).message}.` })
  }
}
