/**
 * Decides how this node reaches a member, in a secured cluster (docs/specs/22-outbound.md §5). It is the only code above the links that
 * tells outbound members from others.
 *
 * Calls from and to an outbound member go through seeds. Chunks travel on an ordinary link, which the outbound side dials, either because
 * it needs one or because it is asked to. Two outbound members at the same site dial each other. Otherwise they meet at a seed.
 */
import type { StandingEvent } from '../../../credentials/rights/member-limits.ts'
import { isOutboundAddress, outboundAddress } from '../../../../core/lib/outbound-address.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import { hasSeedRole } from '../../../credentials/certificates/peer-check.ts'
import { explainError, explainOutermost } from '../../../../system/errno.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'
import { FORWARD_CALL } from '../links/link-calls.ts'
import { clockIn, refuse, type Sealed } from '../links/link-seal.ts'
import type { Hello, Link } from '../links/link.ts'
import type { Caller, PortAnswer } from '../plane-types.ts'
import { Forwarding } from './forwarding.ts'
import type { OutboundParts } from './outbound-parts.ts'
import { offerLeg, Splices } from './splices.ts'
import { StandingLinks, type LinkOutput } from './standing-links.ts'
import { WaysOut } from './ways-out.ts'

/** The calls of this folder. `dialBack` asks for a link to the caller, and `leg` for the second leg of a splice. */
const CALLS = { ping: 'link.ping', dialBack: 'link.dial-back', leg: 'link.leg' } as const
const CALL_MS = 15_000
/** After the answer to `dialBack`, the member's hello may still be on its way. */
const HELLO_POLL_MS = 10

export interface OutboundHost extends Pick<OutboundParts, 'places' | 'links' | 'calls' | 'serve'> {
  readonly options: WorkerOptions & { readonly trust: TrustMaterial }
  readonly self: () => Hello
  readonly tellGossip: (input: StandingEvent) => void
  readonly now: () => number
}

export class OutboundPlane {
  readonly forwarding: Forwarding
  readonly #parts: OutboundParts
  readonly #splices: Splices
  /** Set on an outbound member. */
  readonly #ways: WaysOut | undefined
  readonly #dialledBack: Map<string, Promise<Link>> = new Map()
  #isSeed: boolean
  readonly #closing: AbortController = new AbortController()

  constructor(host: OutboundHost) {
    const { name, outbound, trust } = host.options
    const seal = host.links.seal!
    const parts: OutboundParts = (this.#parts = {
      ...{ ...host, name, seal, isOutbound: outbound !== undefined },
      isSeed: () => this.#isSeed,
      standing: new StandingLinks({ ...host, seal }),
      serve: (method, params, from) => this.serve(method, params, from) ?? host.serve(method, params, from),
    })
    this.#isSeed = hasSeedRole(trust)
    this.forwarding = new Forwarding(parts)
    this.#splices = new Splices(parts, (member, token, signal) => this.#ask(member, CALLS.leg, { token }, CALL_MS, signal))
    this.#ways = outbound && new WaysOut(parts, host.options, outbound)
  }

  get isBusy(): boolean {
    return this.#parts.standing.count > 0 || this.#splices.isBusy
  }

  // ---- standing links ----

  /** Makes this outbound member's standing link. Resolves with the reason if it cannot. */
  dialSeed(failures: number): Promise<string | undefined> {
    return this.#ways!.dialSeed(failures, this.#closing.signal).then(() => undefined, explainOutermost)
  }

  carryOut(outputs: readonly LinkOutput[]): void {
    this.#parts.standing.carryOut(outputs)
  }

  /** Takes a member's connection that is meant for a standing link or a splice. */
  take(purpose: 'standing' | 'splice', sealed: Sealed): void {
    const { name, standing } = this.#parts
    if (!this.#isSeed || sealed.peer.identity.role === 'seed')
      return refuse(sealed.socket, this.#isSeed ? 'a seed cannot be an outbound member' : `${name} is no seed`)
    if (purpose === 'splice') return void this.#splices.serve(sealed)
    const mark = (sealed.socket.remoteAddress ?? '').replace(/^::ffff:/, '')
    const reportClock = async ({ message }: Error): Promise<unknown> => {
      const [clockMs, from] = [clockIn(message), { name: sealed.peer.identity.name, address: mark }]
      return clockMs === undefined ? undefined : this.#parts.serve('inventory.report', { clockMs }, from)
    }
    // The member learns the reason, and dials again.
    standing
      .add(sealed, 'seed', { mark })
      .catch(reportClock)
      .catch(() => undefined)
  }

  setTrust(trust: TrustMaterial): void {
    if (this.#isSeed !== hasSeedRole(trust)) this.#parts.standing.closeAll('the node has another role now')
    this.#isSeed = hasSeedRole(trust)
    this.#parts.standing.examine()
  }

  moved(): void {
    this.#parts.standing.closeAll('the node has another address now')
  }

  close(): void {
    this.#closing.abort()
    this.#parts.standing.close()
    this.#splices.close()
  }

  // ---- links for chunks ----

  /** Like `Links.dial`, for a member's address. If `isNeeded` is false, the caller can do without a link that would use a site's line. */
  dial(address: string, name: string | undefined, isNeeded: boolean): Promise<Link> {
    const { links, places } = this.#parts
    if (this.#ways === undefined && !isOutboundAddress(address)) return links.dial(address, name)
    const named = name === undefined ? undefined : places.byName(name)
    const place = named?.address === address ? named : places.byAddress(address)
    if (place === undefined) return Promise.reject(fail('member-unreachable', { address, reason: 'no member has that address' }))
    if (this.#ways !== undefined) return links.dial(address, name ?? place.name, this.#ways.to(place, 'link', isNeeded))
    const asked = this.#dialledBack.get(place.name) ?? this.#askToDial(place.name).finally(() => this.#dialledBack.delete(place.name))
    this.#dialledBack.set(place.name, asked)
    return asked
  }

  /** Like `Links.tryPort`. A member that is reached through seeds counts as open if it echoes a call with `bytes` of padding. */
  tryPort(address: string, name: string, timeoutMs: number, bytes: number = 0): Promise<PortAnswer> {
    if (!this.forwarding.carries(name)) return this.#parts.links.tryPort(address, name, timeoutMs)
    return this.#ask(name, CALLS.ping, { padding: '.'.repeat(bytes) }, timeoutMs).then(
      (): PortAnswer => ({ result: 'answered', reason: '' }),
      (error: unknown): PortAnswer => ({ result: 'silent', reason: String(asPolycastError(error).params['reason']) }),
    )
  }

  /** Answers the calls of this folder; undefined for any other. */
  serve(method: string, params: unknown, from: Caller): Promise<unknown> | undefined {
    if (method === FORWARD_CALL) return this.forwarding.serve(params, from)
    if (method === CALLS.ping) return Promise.resolve(params)
    if (method === CALLS.dialBack) return this.#dialBack(from)
    return method === CALLS.leg ? this.#openLeg(String((Object(params) as { token?: string }).token), from) : undefined
  }

  async #askToDial(member: string): Promise<Link> {
    const { links } = this.#parts
    const late = AbortSignal.timeout(CALL_MS)
    if (links.byName(member) === undefined) await this.#ask(member, CALLS.dialBack, {}, CALL_MS)
    while (links.byName(member) === undefined && !late.aborted) await pause(systemClock, HELLO_POLL_MS)
    return links.byName(member) ?? Promise.reject(fail('member-unreachable', { address: member, reason: 'it has not dialled back' }))
  }

  /** Dials the caller at its request. The caller has no link with this node, so a link that still seems open here is tested first. */
  async #dialBack({ name }: Caller): Promise<void> {
    const { links, places } = this.#parts
    if ((await links.byName(name)?.answers()) === undefined) await this.dial(places.byName(name)?.address ?? '', name, true)
  }

  async #openLeg(token: string, { name, hasSeedRole: isSeed }: Caller): Promise<void> {
    const { links, places } = this.#parts
    const place = places.byName(name)
    if (isSeed !== true || place === undefined || this.#ways === undefined)
      throw fail('bad-request', { reason: 'only a seed may ask for a leg, and only an outbound member' })
    const way = this.#ways.to(place, 'splice', true)
    const leg = await way(AbortSignal.timeout(CALL_MS)).catch((error: unknown) => {
      throw fail('member-unreachable', { address: place.address, reason: explainError(error) })
    })
    links.accept(offerLeg(leg, token))
  }

  #ask(member: string, method: string, params: unknown, timeoutMs: number, signal?: AbortSignal): Promise<unknown> {
    const address = this.#parts.places.byName(member)?.address ?? outboundAddress(member)
    return this.forwarding.call({ address, member, method, params, timeoutMs }, signal)
  }
}
