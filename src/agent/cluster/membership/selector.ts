/**
 * Selectors: which members a delivery is meant for.
 *
 *     selector = "all" | term *("," term)
 *     term     = key "=" value
 *
 * Terms with different keys must all hold; terms with the same key are alternatives: `role=web,zone=eu,zone=us` means the
 * web members of both zones. The key `name` is the member's name, every other key one of its tags.
 */
import { allows, type Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import { fail } from '../../../system/errors.ts'
import type { Member } from './member.ts'

/** A parsed selector. */
export interface Selector {
  readonly text: string
  /** Maps each key to its allowed values, one of which must match. It is empty for `all`. */
  readonly terms: ReadonlyMap<string, ReadonlySet<string>>
}

/** The maximum length of a selector, which leaves room for 5,000 names of 46 characters. */
export const MAX_SELECTOR_CHARACTERS: number = 256 * 1024
/** The most names, and the most characters of a selector, that a message shows. */
export const MAX_SHOWN_NAMES = 20
const MAX_SHOWN_CHARACTERS = 1000
/** The signs of a wildcard, a regular expression, a list or a negated value. */
const PATTERN = /[*?|;&{[]|(?<==)[!~^]/

/** Parses a selector. Errors: selector-invalid. */
export function parseSelector(text: string): Selector {
  const terms = new Map<string, Set<string>>()
  if (text === 'all') return { text, terms }
  if (text.length > MAX_SELECTOR_CHARACTERS) throw invalid(`${text.slice(0, 40)}…`, MAX_SELECTOR_CHARACTERS, 'it is too long')
  let position = 0
  for (const term of text.split(',')) {
    const equals = term.indexOf('=')
    if (term === '') throw invalid(text, position, 'a term is missing')
    if (term === 'all') throw invalid(text, position, '"all" stands alone')
    if (equals < 0) throw invalid(text, position, `"${term}" has no "="`)
    if (equals === 0) throw invalid(text, position, 'the key before "=" is missing')
    if (equals === term.length - 1) throw invalid(text, position + equals + 1, 'the value after "=" is missing')
    const bad = /[\s=]/.exec(term.slice(0, equals) + term.slice(equals + 1))
    if (bad !== null)
      throw invalid(text, position + bad.index + (bad.index >= equals ? 1 : 0), 'keys and values must not contain spaces or another "="')
    const key = term.slice(0, equals)
    const values = terms.get(key) ?? new Set()
    values.add(term.slice(equals + 1))
    terms.set(key, values)
    position += term.length + 1
  }
  return { text, terms }
}

/**
 * Refuses `key!=value` and patterns, which would be read as tags that no member has. A standing order would wait for such a member for
 * ever. Recorded orders may still have one. Errors: selector-invalid.
 */
export function refuseOperators({ text, terms }: Selector, members: readonly Pick<Member, 'name' | 'tags'>[]): void {
  const key = terms.keys().find((one) => one.endsWith('!') && members.every(({ tags }) => tags[one] === undefined))
  if (key !== undefined) throw invalid(text, text.indexOf(key) + key.length - 1, 'there is no "!=", so name the members that are meant')
  const pattern = PATTERN.test(text) ? unmatchedTerms({ text, terms }, members).find((term) => PATTERN.test(term)) : undefined
  if (pattern !== undefined)
    throw invalid(text, text.indexOf(pattern) + pattern.search(PATTERN), 'there are no patterns, so repeat the tag for each value')
}

/** The terms, as `key=value`, that none of these machines has. */
export function unmatchedTerms({ terms }: Selector, machines: readonly Pick<Member, 'name' | 'tags'>[]): string[] {
  return [...terms].flatMap(([key, values]) => {
    const held = new Set(machines.map(({ name, tags }) => (key === 'name' ? name : tags[key])))
    return [...values].flatMap((value) => (held.has(value) ? [] : `${key}=${value}`))
  })
}

/** Refuses a term that no machine has, because a slip in one of several would leave machines out unseen. Errors: selector-unmatched. */
export function refuseUnmatched(selector: Selector, members: readonly Member[], given: Allowing): void {
  const unmatched = allows(given, 'selector-unmatched') ? [] : unmatchedTerms(selector, members.filter(isExpected))
  if (unmatched.length > 0) throw fail('selector-unmatched', { terms: listOf(unmatched) })
}

/** Whether a member is there, or is expected back. One that has retired is not. */
export function isExpected({ status, isStopped }: Member): boolean {
  return status !== 'left' || isStopped === true
}

/** Whether the selector matches this member, regardless of whether the member is alive. */
export function matches(selector: Selector, member: Pick<Member, 'name' | 'tags'>): boolean {
  for (const [key, values] of selector.terms) {
    const value = key === 'name' ? member.name : member.tags[key]
    if (value === undefined || !values.has(value)) return false
  }
  return true
}

/**
 * Whether a delivery that `sender` orders is meant for this member. The sender is a receiver only if the selector names it or the order's
 * record says so (`isHereToo`). A member without a swarm port is a plain Serf agent, and cannot receive deliveries.
 */
export function isReceiver(selector: Selector, member: Member, sender: string, isHereToo: boolean = false): boolean {
  if (member.name === sender && !isHereToo && selector.terms.get('name')?.has(sender) !== true) return false
  return member.swarmPort > 0 && member.isSenderOnly !== true && matches(selector, member)
}

/** The fields of a `send` that decide about the machine at which it is given. */
interface HereWishes {
  readonly selector: string
  readonly here?: boolean
  readonly dest?: string
  readonly uploaded?: object
  readonly asImage?: object
  readonly asProgram?: object
}

/**
 * Whether the machine at which an order is given is a receiver, if the selector matches it. `all` without a destination means that the
 * others get a copy of something that this machine has, or can fetch.
 */
export function isHereOf({ here, selector, dest = '', uploaded, asImage, asProgram }: HereWishes): boolean {
  return here ?? (selector !== 'all' || dest !== '' || (uploaded ?? asImage ?? asProgram) !== undefined)
}

/** Returns the names that a selector lists explicitly. A member that is named is awaited even if it has not joined yet. */
export function namesOf(selector: Selector): string[] {
  return [...(selector.terms.get('name') ?? [])]
}

/** The names of the stopped members that a selector means. */
export function stoppedOf(selector: Selector, members: readonly Member[]): string[] {
  return members.flatMap((member) => (member.isStopped === true && matches(selector, member) ? member.name : []))
}

/** The error for a selector that matches no live member. It names the stopped ones. */
export function noLiveMember(selector: Selector, members: readonly Member[], variant?: 'only-here'): Error {
  const stopped = stoppedOf(selector, members)
  return fail('selector-empty', {
    selector: shownSelector(selector),
    variant,
    stopped: stopped.length > 0 ? `; these are stopped: ${listOf(stopped)}` : undefined,
  })
}

/** The selector's text, cut to a length that fits a message. */
export function shownSelector({ text }: Selector): string {
  return text.length > MAX_SHOWN_CHARACTERS ? `${text.slice(0, MAX_SHOWN_CHARACTERS)}…` : text
}

/** The first names or terms, sorted, for a message. */
export function listOf(names: readonly string[]): string {
  return names.toSorted().slice(0, MAX_SHOWN_NAMES).join(', ') + (names.length > MAX_SHOWN_NAMES ? ' and others' : '')
}

function invalid(selector: string, position: number, reason: string): Error {
  return fail('selector-invalid', { selector, position, reason })
}
