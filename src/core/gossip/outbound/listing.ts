/**
 * A member's record as seeds tell it to others (docs/specs/22-outbound.md §3).
 *
 *   listing = lengthBytes address, u16 port, lengthBytes tags, u8 status, u8 flags, varint incarnation, lengthBytes versions,
 *             varint goneAt, [ text site, text seenAddress, varint start ]
 *   flags: 1 suspect, 2 stopped, 4 pruned, 8 outbound (the last three fields follow), 16 limited
 *   vouched = lengthBytes listing, text seed
 *
 * Later versions may append fields to both.
 */
import { copyBytes } from '../../lib/bytes.ts'
import { Reader } from '../../wire/reader.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { Writer } from '../../wire/writer.ts'
import { MAX_META_BYTES, MAX_NAME_BYTES } from '../codec/memberlist-codec.ts'
import type { ProtocolVersions } from '../codec/memberlist-messages.ts'
import { decodeTags, encodeTags } from '../codec/serf-codec.ts'
import type { MemberChange, SerfMember, SerfStatus } from '../serf/serf-types.ts'

/** The key of an outbound member's state that holds its record. Keys with this prefix are hidden from users. */
export const VOUCHED_KEY = '_polycast/outbound'

export const MAX_LISTING_BYTES = 4096

export interface Listing extends SerfMember {
  /** Tells all nodes to forget the member at once. */
  readonly isPruned?: boolean
}

const STATUSES: readonly SerfStatus[] = ['alive', 'leaving', 'left', 'failed']
const [SUSPECT, STOPPED, PRUNED, OUTBOUND, LIMITED] = [1, 2, 4, 8, 16]
const VERSIONS_BYTES = 6

export function isUp({ status }: SerfMember): boolean {
  return status === 'alive' || status === 'leaving'
}

/**
 * Encodes a member's record. `wallOffsetMs` turns the machine's time into ms since 1970. No time is written for a live member, so that all
 * seeds produce the same bytes.
 */
export function encodeListing(member: Listing, wallOffsetMs: number): Uint8Array {
  const { outbound, isSuspect, isStopped, isPruned } = member
  const out = new Writer(128)
  out.lengthBytes(member.address)
  out.u16(member.port)
  out.lengthBytes(encodeTags(member.tags))
  out.u8(STATUSES.indexOf(member.status))
  const kind = outbound === undefined ? 0 : outbound.isLimited === true ? OUTBOUND | LIMITED : OUTBOUND
  out.u8((isSuspect ? SUSPECT : 0) | (isStopped ? STOPPED : 0) | (isPruned === true ? PRUNED : 0) | kind)
  out.varint(member.incarnation)
  out.lengthBytes(Uint8Array.from(member.versions ?? []))
  out.varint(isUp(member) ? 0 : Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.round(member.changedAt + wallOffsetMs))))
  if (outbound !== undefined) {
    out.text(outbound.site)
    out.text(outbound.seenAddress)
    out.varint(outbound.start)
  }
  return copyBytes(out.finish())
}

/** Decodes a member's record, or returns undefined if it cannot be read. A time of departure in the future is clamped to `now`. */
export function decodeListing(name: string, bytes: Uint8Array, seed: string, wallOffsetMs: number, now: number): Listing | undefined {
  const input = new Reader(bytes)
  const [address, port, tags] = [copyBytes(input.lengthBytes(16)), input.u16(), decodeTags(input.lengthBytes(MAX_META_BYTES))]
  const [status, flags, incarnation] = [STATUSES[input.u8()], input.u8(), input.varint()]
  const [versions, goneAt] = [input.lengthBytes(VERSIONS_BYTES), input.varint()]
  const outbound =
    (flags & OUTBOUND) === 0
      ? undefined
      : { seed, site: input.text(MAX_NAME_BYTES), seenAddress: input.text(MAX_NAME_BYTES), start: input.varint() }
  if (input.failed || status === undefined || isWireError(tags) || (address.length !== 4 && address.length !== 16)) return undefined
  return {
    ...{ name, address, port, tags, status, incarnation, statusTime: 0, lastRttMs: undefined },
    isSuspect: (flags & SUSPECT) !== 0,
    isStopped: (flags & STOPPED) !== 0,
    versions: versions.length === VERSIONS_BYTES ? ([...versions] as unknown as ProtocolVersions) : undefined,
    changedAt: status === 'alive' || status === 'leaving' ? now : Math.min(now, goneAt - wallOffsetMs),
    ...((flags & PRUNED) !== 0 && { isPruned: true }),
    ...(outbound && { outbound: (flags & LIMITED) === 0 ? outbound : { ...outbound, isLimited: true } }),
  }
}

/** Encodes a member's record and its seed as the value of `VOUCHED_KEY`. */
export function encodeVouched(member: Listing, wallOffsetMs: number): Uint8Array {
  const out = new Writer(160)
  out.lengthBytes(encodeListing(member, wallOffsetMs))
  out.text(member.outbound?.seed ?? '')
  return out.finish()
}

/** Decodes the value of `VOUCHED_KEY`. Returns undefined if it cannot be read, or does not describe an outbound member. */
export function decodeVouched(name: string, value: Uint8Array, wallOffsetMs: number, now: number): Listing | undefined {
  const input = new Reader(value)
  const listing = decodeListing(name, input.lengthBytes(MAX_LISTING_BYTES), input.text(MAX_NAME_BYTES), wallOffsetMs, now)
  return input.failed || listing?.outbound === undefined ? undefined : listing
}

/**
 * How a change is reported. `recalled` raises no event. It is used, for example, when a member is already gone when it is first heard of.
 */
export type ListingChange = MemberChange | 'recalled'

/** The change from one record of a member to the next; undefined if there is none. */
export function changeOf(before: SerfMember | undefined, after: SerfMember): ListingChange | undefined {
  if (before === undefined || !isUp(before)) {
    if (isUp(after)) return 'joined'
    return before?.status === after.status && before.isStopped === after.isStopped ? undefined : 'recalled'
  }
  if (after.status !== before.status) return after.status === 'alive' ? 'updated' : after.status
  if (after.isSuspect !== before.isSuspect) return after.isSuspect ? 'suspected' : 'cleared'
  // New tags or a new address raise an event for handlers, as they do in gossip. A new seed or public address does not.
  if (ownPart(before) !== ownPart(after)) return 'updated'
  return JSON.stringify(before.outbound) === JSON.stringify(after.outbound) ? undefined : 'recalled'
}

function ownPart({ address, port, tags, versions, outbound }: SerfMember): string {
  return JSON.stringify([[...address], port, [...tags], versions, outbound?.start])
}
