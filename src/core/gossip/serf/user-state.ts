/**
 * The Serf layer's part of a push/pull: the time of each member's last intent, the members that have left, the ring of events, and the
 * clocks. A join also has the failed members. docs/specs/04-gossip.md §7.2.
 */
import { isWireError } from '../../wire/wire-error.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../codec/serf-codec.ts'
import type { Events } from './events.ts'
import type { MemberRules } from './member-rules.ts'
import type { Remembered } from './remembered.ts'
import type { SerfState } from './serf-state.ts'

export function encodeUserState(state: SerfState, events: Events, remembered: Remembered, isJoin: boolean, now: number): Uint8Array {
  const { members, memberClock, eventClock, queryClock } = state
  const entries = [...members.values()]
  return encodeSerfMessage({
    type: 'push-pull',
    time: memberClock.time,
    statusTimes: new Map([
      ...remembered.names().map((name) => [name, 0] as const),
      ...entries.map(({ name, statusTime }) => [name, statusTime] as const),
    ]),
    leftMembers: entries.filter(({ status }) => status === 'left').map(({ name }) => name),
    eventTime: eventClock.time,
    events: events.told(),
    queryTime: queryClock.time,
    failedMembers: isJoin ? remembered.failed(now) : undefined,
  })
}

/** @param ignoresOldEvents whether to drop the events from before this push/pull */
export function mergeUserState(
  state: SerfState,
  rules: MemberRules,
  events: Events,
  remembered: Remembered,
  bytes: Uint8Array,
  ignoresOldEvents: boolean,
  now: number,
): void {
  const theirs = decodeSerfMessage(bytes)
  if (isWireError(theirs) || theirs.type !== 'push-pull') return void state.refusedMessages++
  // A clock holds the next time, which no message has used yet.
  state.memberClock.witness(theirs.time - 1)
  state.eventClock.witness(theirs.eventTime - 1)
  state.queryClock.witness(theirs.queryTime - 1)
  const left = new Set(theirs.leftMembers)
  for (const node of left) rules.leave({ type: 'leave', time: theirs.statusTimes.get(node) ?? 0, node, isPrune: false }, now)
  for (const [node, time] of theirs.statusTimes) if (!left.has(node)) rules.join({ type: 'join', time, node }, now)
  remembered.told(theirs, now)
  if (ignoresOldEvents) events.ring.raiseMinTime(theirs.eventTime)
  events.merge(theirs.events)
}
