/**
 * The Serf layer's part of a push/pull: the time of each member's last intent, the members that have left, the ring of events, and the
 * clocks. A join also has the failed and the stopped members. docs/specs/04-gossip.md §7.2.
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
  const left = entries.filter(({ status }) => status === 'left')
  return encodeSerfMessage({
    type: 'push-pull',
    time: memberClock.time,
    statusTimes: new Map([
      ...remembered.names().map((name) => [name, 0] as const),
      // The other side takes the time of a member that has not left for that of a join, and would then drop its leave intent as old.
      ...entries.map(({ name, status, statusTime }) => [name, status === 'leaving' ? Math.max(0, statusTime - 1) : statusTime] as const),
    ]),
    leftMembers: left.map(({ name }) => name),
    eventTime: eventClock.time,
    events: events.told(now),
    queryTime: queryClock.time,
    failedMembers: isJoin ? remembered.failed(now) : undefined,
    stoppedMembers: isJoin ? remembered.stopped(now) : undefined,
    retiredMembers: state.isPeer(state.self.name) ? left.filter(({ isStopped }) => !isStopped).map(({ name }) => name) : undefined,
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
  const retired = theirs.retiredMembers && new Set(theirs.retiredMembers)
  for (const node of left) {
    const time = theirs.statusTimes.get(node) ?? 0
    rules.leave({ type: 'leave', time, node, isPrune: false, isStop: retired && !retired.has(node) }, now)
  }
  for (const [node, time] of theirs.statusTimes) if (!left.has(node)) rules.join({ type: 'join', time, node }, now)
  remembered.told(theirs, now)
  if (ignoresOldEvents) events.ring.raiseMinTime(theirs.eventTime)
  events.merge(theirs.events)
}
