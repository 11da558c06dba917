/**
 * The forms of an order for agents without a protocol number (docs/specs/03-deliveries.md §2).
 *
 * Such an agent ignores the fields that it does not know. So an order takes a form that only the versions with all its flags can read.
 * The form depends on the order alone, and not on the member, which may have been downgraded a moment ago. Nothing is added here any more.
 */

/** The calls that offer an order, oldest first. They have the same params. 0.1 knows only the first, and 0.2's first build not the last. */
export const OFFER_CALLS = ['delivery.offer', 'delivery.place', 'delivery.roll', 'delivery.guard'] as const

/** The fields of `placing` and `steps` that came with each of these calls. Version 0.1 always replaces whole directories. */
const FLAGS = {
  'delivery.offer': ['replace'],
  'delivery.place': ['mode', 'owner', 'group', 'times', 'delete'],
  'delivery.roll': ['isRelease', 'keep', 'hook', 'isBatched', 'undoes'],
  'delivery.guard': ['spare', 'maxDelete', 'dryRun', 'before', 'shared', 'isForced'],
} as const

export type UnnumberedFlag = (typeof FLAGS)[keyof typeof FLAGS][number]

export function isUnnumbered(flag: string): flag is UnnumberedFlag {
  return Object.values(FLAGS).some((flags: readonly string[]) => flags.includes(flag))
}

/** The oldest call whose agents all know these flags. */
export function offerCallOf(flags: readonly string[]): (typeof OFFER_CALLS)[number] {
  return OFFER_CALLS.findLast((call) => FLAGS[call].some((flag) => flags.includes(flag))) ?? 'delivery.offer'
}

/** Wraps the copy of an order if a standby of 0.2's first build would run it without its image, rules, limits or ticket. */
export function wrapped(copy: Partial<Record<'image' | 'choice' | 'opening' | 'returnsTo', unknown>>, flags: readonly string[]): object {
  if (copy.image !== undefined) return { pull: copy }
  const isGuarded = [copy.choice, copy.opening, copy.returnsTo].some((part) => part !== undefined)
  return isGuarded || offerCallOf(flags) === 'delivery.guard' ? { guarded: copy } : copy
}

/** The copy inside a value of `wrapped`. It is not checked yet. */
export function unwrapped(value: unknown): unknown {
  const { guarded, pull } = Object(value) as { guarded?: unknown; pull?: unknown }
  return guarded ?? pull ?? value
}
