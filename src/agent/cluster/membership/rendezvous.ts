/**
 * Rendezvous hashing (Thaler and Ravishankar, 1998). All nodes that see the same members put them into the same order for a key, without
 * any message. When a member goes, only its own keys move, each to the next member in its order.
 */
import { hash } from 'node:crypto'

/** The candidates in order of ownership of `key`: the first is the owner, the others its standbys. Cost: one SHA-256 each. */
export function rendezvousOrder<T extends { readonly name: string }>(candidates: readonly T[], key: string): T[] {
  return candidates
    .map((candidate) => ({ candidate, weight: weightOf(candidate.name, key) }))
    .toSorted((a, b) => (a.weight < b.weight ? 1 : a.weight > b.weight ? -1 : a.candidate.name < b.candidate.name ? -1 : 1))
    .map(({ candidate }) => candidate)
}

/** The weight of a candidate for a key. The heaviest one is the owner. */
export function weightOf(name: string, key: string): bigint {
  return hash('sha256', `${name.length}:${name}${key}`, 'buffer').readBigUInt64BE()
}
