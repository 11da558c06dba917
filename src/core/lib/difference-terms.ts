/** When an update travels as a difference, and the words for why it did not (docs/specs/13-differences.md §9). */
import { appendTo } from './multimaps.ts'
import { formatBytes } from './quantities.ts'

/** `auto`: where that saves time. `always`: where that saves bytes. */
export const DIFFERENCE_MODES = ['auto', 'always', 'off'] as const
export type DifferenceMode = (typeof DIFFERENCE_MODES)[number]

/** The reasons in receipts. Each completes "no difference, because …". */
export const NO_DIFFERENCE = {
  'quick-link': 'the link is quick, or has not been measured yet',
  'small-change': 'the changed chunks arrive sooner',
  unlike: 'samples of the two versions have too little in common',
  edited: 'the older version was edited or removed there',
  'not-kept': 'the sender does not have the older version',
  // Only stored receipts, and those of agents of 0.6.0, give this reason.
  'older-agent': "the sender's agent is too old",
  'sender-off': 'the sender has the option differences off',
  'given-up': 'the sender gave it up, usually for saving too little',
  'no-tools': 'the host lacks one of split, cksum, xargs, cut, head, tail, tar, gzip and dd',
  'no-room': 'the host cannot read its older version, or has no room for a copy of it',
  'not-reproduced': "the joined file was not the source, as when the host's gzip packs in another way",
  late: 'it took too long',
  failed: 'it could not be made or applied; the logs of the agents say why',
} as const
export type NoDifference = keyof typeof NO_DIFFERENCE

/** The fields of a receipt about its difference. A reason may be one of a later version. */
export interface UpdateOutcome {
  readonly difference?: { readonly from: string; readonly bytes: number; readonly rebuiltBytes: number }
  readonly noDifference?: string
}

const MAX_NAMED = 3

/** Says what the differences of a delivery have cost, and why other members got none. The sentences have no full stop. */
export function differenceSentences(receipts: readonly (UpdateOutcome & { readonly member: string })[]): string[] {
  const members = new Map<string, string[]>()
  for (const { member, difference, noDifference: reason } of receipts) {
    const words = reason !== undefined && Object.hasOwn(NO_DIFFERENCE, reason) ? NO_DIFFERENCE[reason as NoDifference] : reason
    if (words !== undefined)
      appendTo(members, `${difference === undefined ? 'no' : 'only a part of a'} difference, because ${words}`, member)
    else if (difference !== undefined)
      appendTo(members, `a difference of ${formatBytes(difference.bytes)} for ${formatBytes(difference.rebuiltBytes)}`, member)
  }
  return [...members].map(([what, names]) => {
    const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''
    return `${names.slice(0, MAX_NAMED).join(', ')}${more} got ${what}`
  })
}
