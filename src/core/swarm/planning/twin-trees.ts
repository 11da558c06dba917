/**
 * Two binary trees over a row of places, one for each stripe, in which no place has more than two children in all.
 *
 * Places 2i and 2i + 1 are pair i. The even places are the inner nodes of stripe 0, in the order of a binary heap, and the odd ones those
 * of stripe 1. In the other stripe a place is a leaf, and takes the free slot that comes just before its partner in an in-order walk. One
 * slot of each tree is left, for a last place without a partner. So a row that grows or shrinks by one changes only a few parents.
 */

export const STRIPES = 2

/** The parent's place, in a row of `count` places; -1 for the stripe's root. `hasLeaves` says that some leaves follow the row. */
export function parentPlace(place: number, stripe: number, count: number, hasLeaves = false): number {
  if (hasLeaves && stripe === 1 && place === lentPlace(count)) return count - 1
  const [pair, pairs] = [place >> 1, count >> 1]
  let slot = pair
  if (pair === pairs || place % STRIPES !== stripe) {
    slot = pair === pairs ? 0 : 2 * pair + 1
    while (slot < pairs) slot = 2 * slot + 2
  }
  return slot === 0 ? -1 : STRIPES * ((slot - 1) >> 1) + stripe
}

/**
 * The parent's place for a leaf of both trees, which stands outside the row; -1 if the row is empty. The first leaf gets the slots that
 * are left. Each further leaf is a third child of a pair, from the bottom up, where it delays the fewest machines.
 */
export function leafParentPlace(leaf: number, stripe: number, count: number): number {
  const pairs = count >> 1
  if (pairs === 0) return count - 1
  if (leaf > 0) return STRIPES * (pairs - 1 - ((leaf - 1) % pairs)) + stripe
  const lent = lentPlace(count)
  if (lent === undefined) return parentPlace(count, stripe, count + 1)
  return stripe === 0 ? count - 1 : parentPlace(lent, stripe, count)
}

/**
 * The place with which the first leaf swaps slots in stripe 1, if any. In a row of odd length only the last place has free slots, so the
 * leaf would get both stripes from one parent, and could not tell if that parent is slow.
 */
function lentPlace(count: number): number | undefined {
  return count % 2 === 1 ? count - 3 : undefined
}
