/**
 * Two binary trees over a row of places, one for each stripe, in which no place has more than two children in all.
 *
 * Places 2i and 2i + 1 are pair i. The even places are the inner nodes of stripe 0, in the order of a binary heap, and the odd ones those
 * of stripe 1. In the other stripe a place is a leaf, and takes the free slot that comes just before its partner in an in-order walk. One
 * slot of each tree is left, for a last place without a partner. So a row that grows or shrinks by one changes only a few parents.
 */

export const STRIPES = 2

/** The parent's place, in a row of `count` places; -1 for the stripe's root. */
export function parentPlace(place: number, stripe: number, count: number): number {
  const [pair, pairs] = [place >> 1, count >> 1]
  let slot = pair
  if (pair === pairs || place % STRIPES !== stripe) {
    slot = pair === pairs ? 0 : 2 * pair + 1
    while (slot < pairs) slot = 2 * slot + 2
  }
  return slot === 0 ? -1 : STRIPES * ((slot - 1) >> 1) + stripe
}
