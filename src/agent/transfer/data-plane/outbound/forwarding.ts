/**
 * Carries calls from and to outbound members (docs/specs/22-outbound.md §5). A call goes over the standing link, and the seeds pass it on.
 * The first seed adds the caller's identity and checks its rights, and the last seed checks the called member's certificate.
 * Only seeds are trusted to do either.
 */
import { checkMayMake } from '../../../credentials/rights/call-rights.ts'
import { fail } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { pause, within } from '../../../../system/waiting.ts'
import { checkCalled, makeCall, type OutgoingCall } from '../links/call-checks.ts'
import { FORWARD_CALL } from '../links/link-calls.ts'
import type { Link } from '../links/link.ts'
import type { Caller } from '../plane-types.ts'
import type { OutboundParts } from './outbound-parts.ts'
import { outboundName } from '../../../../core/lib/outbound-address.ts'

/** A member may move while a call is on its way to it. After this many seeds the call waits where it is. */
const MAX_HOPS = 3
/** While a call has no route to its member, it looks for one at this interval. */
const LOOK_MS = 100
const MAX_TIMEOUT_MS = 3_600_000

export interface ForwardedCall extends OutgoingCall {
  readonly member: string
  /** The seeds set `from` and `hops` when they pass the call on. */
  readonly from?: Caller
  readonly hops?: number
}

export class Forwarding {
  readonly #parts: OutboundParts

  constructor(parts: OutboundParts) {
    this.#parts = parts
  }

  /** Whether calls to a member are forwarded by seeds. */
  carries(member: string): boolean {
    const { places, isOutbound } = this.#parts
    return isOutbound || places.byName(member)?.outbound !== undefined
  }

  /** Errors: those of `makeCall`. */
  call(call: ForwardedCall, signal?: AbortSignal): Promise<unknown> {
    const { calls } = this.#parts
    const { address, member, method, params, timeoutMs, from } = call
    const send = (link: Link, ended: AbortSignal): Promise<unknown> => {
      if (link.name === member) checkCalled(member, link.peer!.identity, call)
      return link.name === member && from === undefined
        ? calls.call(link, method, params, ended)
        : calls.call(link, FORWARD_CALL, call, ended)
    }
    const reach = async (ended: AbortSignal) => {
      const link = await this.#nextLink(call, ended)
      return { name: member, identity: undefined, send: (over: AbortSignal) => send(link, over) }
    }
    return makeCall({ address: outboundName(address) ?? address, method, params, timeoutMs }, reach, signal)
  }

  /** Answers `FORWARD_CALL`, or passes it on. */
  serve(raw: unknown, sender: Caller): Promise<unknown> {
    const { name, isSeed, serve } = this.#parts
    const call = Object(raw) as ForwardedCall
    if (typeof call.member !== 'string' || typeof call.method !== 'string' || call.method === FORWARD_CALL || !(call.timeoutMs >= 0))
      throw fail('bad-request', { reason: 'a forwarded call is not understood' })
    const { from = sender, hops = 0 } = sender.hasSeedRole === true ? call : {}
    checkMayMake(from.name, from.limits, call.method)
    if (call.member === name) return serve(call.method, call.params, from)
    if (!isSeed()) throw fail('member-unreachable', { address: call.member, reason: `${name} is no seed, and passes on no calls` })
    return this.call({ ...call, timeoutMs: Math.min(call.timeoutMs, MAX_TIMEOUT_MS), from, hops: hops + 1 })
  }

  /** Finds the link for a call's next hop. If a live member is just reconnecting, this waits, because that takes only seconds. */
  async #nextLink({ member, hops = 0 }: ForwardedCall, signal: AbortSignal): Promise<Link> {
    const { name, places, standing, links, isOutbound } = this.#parts
    for (; ; await pause(systemClock, LOOK_MS, signal)) {
      signal.throwIfAborted()
      const own = isOutbound ? standing.only : standing.byName(member)
      if (own !== undefined) return own
      const place = isOutbound ? undefined : places.byName(member)
      if (place === undefined) continue
      if (place.outbound === undefined) return links.dial(place.address, member)
      if (!place.outbound.isLive) throw fail('member-unreachable', { address: member, reason: 'it has no link to a seed' })
      const seed = places.byName(place.outbound.seed)
      if (seed === undefined || seed.name === name || hops >= MAX_HOPS) continue
      // The seed may be lost. The member then appears at another one.
      const dialled = links.dial(seed.address, seed.name).catch(() => pause(systemClock, 10 * LOOK_MS, signal) as Promise<undefined>)
      const link = await within(systemClock, 10 * LOOK_MS, dialled, signal)
      if (link !== undefined) return link
    }
  }
}
