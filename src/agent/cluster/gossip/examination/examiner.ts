/**
 * Examines members and addresses for `polycast doctor`, and hands its observations to `diagnosis.ts`. It uses the node's own gossip port
 * and the protocol's own messages. It watches the incoming packets, takes out the answers to its own probes, and changes nothing in the
 * membership.
 *
 * - UDP pings, padded to several sizes with bytes that receivers ignore.
 * - A TCP ping, which reveals refusals, another key and another label.
 * - Pings through other members.
 * - A response sent by TCP, which the member relays back to this node by UDP. This tests only the way back.
 * - A query that Polycast nodes also answer through others: when they last heard this node, and whether they were stalled.
 */
import { decodeSerfMessage, encodeSerfMessage } from '../../../../core/gossip/codec/serf-codec.ts'
import { isPolycast } from '../../../../core/gossip/polycast-tag.ts'
import type { Endpoint, PacketMessage, PingSource } from '../../../../core/gossip/codec/memberlist-messages.ts'
import type { SerfMember } from '../../../../core/gossip/serf/serf-types.ts'
import { utf8Decode, utf8Encode } from '../../../../core/lib/bytes.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import { pause, within } from '../../../../system/waiting.ts'
import { awakeClock } from '../../../../system/time/clock.ts'
import { diagnoseSelf, diagnoseTarget, INTEREST_MS, nameUnknown } from './diagnosis.ts'
import type { GossipClock } from '../../../../system/time/gossip-clock.ts'
import type { GossipSockets, TransportInput } from '../gossip-sockets.ts'
import { ipText } from '../../../../system/network/ip-bytes.ts'
import type { HeldUp, PeerReport, TargetObservation } from './observations.ts'
import type { SenderTable } from './sender-table.ts'
import { Random } from '../../../../core/lib/random.ts'
import { isRecord } from '../../../../core/lib/unknown-values.ts'
import { textOf } from '../joining/joins.ts'
import type { DoctorReport, Examination } from './findings.ts'

/** The payload sizes of the pings. The last is the largest that gossip sends. */
const SIZES: readonly number[] = [64, 576, 1200, 1400]
const ROUNDS = 5
const ROUND_MS = 150
/** The timeout for an answer by UDP. */
const ANSWER_MS = 1000
const STREAM_MS = 2500
const QUERY_MS = 1500
const RELAYS = 3
/** The most members in one examination. If there are more, the unhealthy ones come first. */
const MAX_EXAMINED = 64
const MAX_HELD_UPS = 8
const MAX_STRANGERS = 8
const LAG_STEP_MS = 50
/** Far from the start of the machine's own sequence numbers. */
const FIRST_SEQUENCE = 0xf000_0000
const LAST_SEQUENCE = 0xffff_fff0

export interface DoctorOptions {
  readonly sockets: GossipSockets
  readonly clock: GossipClock
  readonly senders: SenderTable
  readonly self: () => SerfMember
  readonly members: () => readonly SerfMember[]
  readonly healthScore: () => number
  /** Resolves a host and port to endpoints, or to an error text. */
  readonly resolve: (address: string) => Promise<readonly Endpoint[] | string>
  /** Sends the doctor's query. Resolves with the answers by member when it ends. */
  readonly ask: (nodes: readonly string[] | undefined, timeoutMs: number) => Promise<ReadonlyMap<string, AnsweredQuery>>
}

/** A response, and when it came. */
export interface AnsweredQuery {
  readonly payload: Uint8Array
  readonly at: number
}

interface Target {
  readonly name: string
  /** The name in pings; empty if it is unknown. */
  readonly node: string
  readonly endpoint: Endpoint
  readonly status: Examination['status']
  readonly isAsked: boolean
}

export class Doctor {
  readonly #options: DoctorOptions
  /** Callbacks for the awaited answers, by sequence number. */
  readonly #awaited: Map<number, (kind: 'ack' | 'nack' | 'echo') => void> = new Map()
  #nextSequence = FIRST_SEQUENCE
  #heldUps: { readonly at: number; readonly forMs: number }[] = []

  constructor(options: DoctorOptions) {
    this.#options = options
  }

  /** Notes that this node was stalled. */
  heldUp(forMs: number): void {
    this.#heldUps = [...this.#heldUps.slice(1 - MAX_HELD_UPS), { at: this.#options.clock.now(), forMs }]
  }

  /** Takes the answers to its own probes out of an input, and returns the rest for the machine. */
  take(input: TransportInput): TransportInput | undefined {
    if (input.type !== 'packet') return input
    this.#options.senders.heard(textOf(input.from), this.#options.clock.now())
    for (const message of input.messages) if (message.type === 'ping') this.#noteSource(message, input.from)
    if (this.#awaited.size === 0) return input
    const messages = input.messages.filter((message) => !this.#isAwaited(message))
    return messages.length === input.messages.length ? input : messages.length === 0 ? undefined : { ...input, messages }
  }

  /**
   * Answers the pings in a packet that anybody on this machine may have sent. The machine must not, because its answer would have a tag.
   * A forged ping could then get another member a valid ack with any sequence number.
   */
  answerPings(input: TransportInput): void {
    if (input.type !== 'packet') return
    for (const message of input.messages)
      if (message.type === 'ping' && (message.node === '' || message.node === this.#options.self().name))
        this.#options.sockets.sendPadded(input.from, { type: 'ack', sequence: message.sequence, payload: undefined }, 0)
  }

  /** This node's answer to another node's doctor. */
  report(asker: string): Uint8Array {
    const member = this.#options.members().find(({ name }) => name === asker)
    const heardAt = member && this.#options.senders.get(textOf(member)).heardAt
    const heardAgoMs = heardAt === undefined ? undefined : Math.round(this.#options.clock.now() - heardAt)
    return utf8Encode(JSON.stringify({ heardAgoMs, heldUps: this.#recentHeldUps(), healthScore: this.#options.healthScore() }))
  }

  /** Examines the target, or all members. */
  async examine(target: string | undefined): Promise<DoctorReport> {
    const { self, clock } = this.#options
    const { name } = self()
    const lag = new TimerLag()
    const startedAt = clock.now()
    const targets = target === undefined ? this.#allTargets() : await this.#targetsOf(target)
    if (typeof targets === 'string') {
      lag.stop()
      const examined = { name: target!, address: target!, status: 'unknown', findings: [nameUnknown(target!, targets)] } as const
      return { node: name, examined: [examined], skipped: 0, multicast: undefined }
    }
    const examined = targets.filter((one) => one.node !== name).slice(0, MAX_EXAMINED)
    const seen = await Promise.all(examined.map((one) => this.#observe(one)))
    const nodes = target === undefined ? undefined : examined.filter(({ isAsked }) => isAsked).map(({ node }) => node)
    const answers =
      nodes?.length === 0 || examined.length === 0 ? new Map<string, AnsweredQuery>() : await this.#options.ask(nodes, QUERY_MS)
    const lagMs = lag.stop()
    const examinations = examined.map((one, at): Examination => {
      const answer = answers.get(one.node)
      const told = answer === undefined ? undefined : readReport(answer, startedAt)
      const findings = diagnoseTarget({ ...seen[at]!, told })
      return { name: one.name, address: textOf(one.endpoint), status: one.status, findings }
    })
    return {
      node: name,
      examined: [this.#examineSelf(lagMs), ...examinations],
      skipped: targets.length - examined.length - (target === undefined ? 1 : 0),
      multicast: undefined,
    }
  }

  /** A ping names its sender's address. If it comes from another one, a router has probably translated it. */
  #noteSource({ sourceAddress: address, sourcePort: port }: PingSource, from: Endpoint): void {
    if (address === undefined || port === undefined || Buffer.compare(address, from.address) === 0) return
    const [claimed, seen] = [ipText(address), ipText(from.address)]
    if (claimed !== seen) this.#options.senders.translated(textOf({ address, port }), seen, this.#options.clock.now())
  }

  /** Pings a member by both protocols. Unlike an examination it involves no other member, and ends at the first answers. */
  async tryPorts(name: string): Promise<{ udp: boolean; tcp: boolean }> {
    const member = this.#options.members().find((one) => one.name === name)
    if (member === undefined) return { udp: false, tcp: false }
    const target = targetOf(member)
    const answersPing = async (): Promise<boolean> => {
      const [sequence, answer] = this.#await(STREAM_MS)
      for (let round = 0; round < ROUNDS; round++) {
        this.#options.sockets.sendPadded(target.endpoint, { type: 'ping', sequence, node: name, ...this.#source() }, 0)
        if ((await within(awakeClock, STREAM_MS / ROUNDS, answer)) !== undefined) break
      }
      return (await answer) === 'ack'
    }
    const [udp, { result }] = await Promise.all([answersPing(), this.#stream(target)])
    return { udp, tcp: result === 'answered' }
  }

  #examineSelf(timerLagMs: number): Examination {
    const { self, members, clock, senders, healthScore } = this.#options
    const { name } = self()
    const known = new Set(members().flatMap((member) => [textOf(member), ipText(member.address)]))
    const now = clock.now()
    const strangers = senders
      .unreadableSince(now - INTEREST_MS)
      .filter(([address]) => !known.has(address))
      .slice(0, MAX_STRANGERS)
      .map(([address, { cause, reason, count }]) => ({ address, cause, reason, count }))
    const clockJumps = clock.jumps.map(({ at, byMs }) => ({ agoMs: now - at, byMs }))
    const findings = diagnoseSelf({ name, healthScore: healthScore(), heldUps: this.#recentHeldUps(), clockJumps, timerLagMs, strangers })
    return { name, address: textOf(self()), status: 'self', findings }
  }

  #recentHeldUps(): HeldUp[] {
    const now = this.#options.clock.now()
    const all = this.#heldUps.map(({ at, forMs }) => ({ agoMs: Math.round(now - at), forMs: Math.round(forMs) }))
    return all.filter(({ agoMs }) => agoMs < INTEREST_MS)
  }

  // ---- choosing targets ----

  /** All members that have not left, the unhealthy ones first. */
  #allTargets(): Target[] {
    const order = (member: SerfMember): number => (member.status === 'failed' ? 0 : member.isSuspect ? 1 : 2)
    const there = this.#options.members().filter(({ status }) => status !== 'left')
    return there.toSorted((a, b) => order(a) - order(b)).map(targetOf)
  }

  async #targetsOf(text: string): Promise<Target[] | string> {
    const member = this.#options.members().find(({ name }) => name === text)
    if (member !== undefined) return [targetOf(member)]
    const endpoints = await this.#options.resolve(text)
    if (typeof endpoints === 'string') return endpoints
    return endpoints.map((endpoint) => {
      const known = this.#options.members().find((one) => textOf(one) === textOf(endpoint))
      return known === undefined ? { name: textOf(endpoint), node: '', endpoint, status: 'unknown', isAsked: false } : targetOf(known)
    })
  }

  // ---- one target ----

  async #observe(target: Target): Promise<Omit<TargetObservation, 'told'>> {
    const { clock, senders } = this.#options
    const address = textOf(target.endpoint)
    const startedAt = clock.now()
    const [pings, stream, relays] = await Promise.all([this.#pings(target), this.#stream(target), this.#relays(target)])
    const isSilent = pings.every(({ answered }) => answered === 0)
    const isAnswered = stream.result === 'answered'
    const echoed = isSilent && isAnswered ? await this.#echo(target) : undefined
    const hasAnotherName =
      stream.result === 'closed' && target.node !== '' && (await this.#stream({ ...target, node: '' })).result === 'answered'
    const { heardAt } = senders.get(address)
    const translation = senders.translationOf(address)
    const now = clock.now()
    const unreadable = senders.get(address).unreadable ?? senders.get(ipText(target.endpoint.address)).unreadable
    return {
      name: target.name,
      address,
      pings,
      stream,
      relays,
      echoed,
      hasAnotherName,
      heardAgoMs: heardAt === undefined ? undefined : now - heardAt,
      isHeardNow: heardAt !== undefined && heardAt > startedAt,
      translated: translation && { address: translation.address, agoMs: now - translation.at },
      unreadable: unreadable !== undefined && now - unreadable.at <= INTEREST_MS ? unreadable : undefined,
    }
  }

  async #pings({ node, endpoint }: Target): Promise<TargetObservation['pings']> {
    const counts = SIZES.map((bytes) => ({ bytes, sent: 0, answered: 0 }))
    const waits: Promise<unknown>[] = []
    for (let round = 0; round < ROUNDS; round++) {
      for (const count of counts) {
        count.sent++
        const [sequence, answer] = this.#await(ANSWER_MS)
        waits.push(answer.then((kind) => (count.answered += kind === 'ack' ? 1 : 0)))
        this.#options.sockets.sendPadded(endpoint, { type: 'ping', sequence, node, ...this.#source() }, count.bytes)
      }
      await pause(awakeClock, ROUND_MS)
    }
    await Promise.all(waits)
    return counts
  }

  #stream({ node, endpoint }: Target): Promise<TargetObservation['stream']> {
    return this.#options.sockets.pingStream(endpoint, { type: 'ping', sequence: this.#sequence(), node, ...this.#source() }, STREAM_MS)
  }

  /** A relay is asked a second time unless it sent an ack, since packets may be lost. */
  async #relays({ node, name, endpoint }: Target): Promise<TargetObservation['relays']> {
    const { self, members } = this.#options
    const selfName = self().name
    const isOther = (one: SerfMember): boolean => one.name !== selfName && one.name !== name && textOf(one) !== textOf(endpoint)
    const others = members().filter((one) => one.status === 'alive' && !one.isSuspect && isOther(one))
    const asked = new Random(Math.random().toString()).shuffle(others).slice(0, RELAYS)
    return Promise.all(
      asked.map(async (relay) => {
        const once = async (): Promise<'ack' | 'nack' | 'silent'> => {
          const [sequence, answer] = this.#await(ANSWER_MS)
          const { address: target, port } = endpoint
          const message: PacketMessage = { type: 'indirect-ping', sequence, target, port, node, nack: true, ...this.#source() }
          this.#options.sockets.sendPadded(relay, message, 0)
          const kind = await answer
          return kind === 'ack' || kind === 'nack' ? kind : 'silent'
        }
        const first = await once()
        return { via: relay.name, outcome: first === 'ack' ? first : await once() }
      }),
    )
  }

  /** Whether the member reaches this node by UDP when it is asked to by TCP. It is asked up to three times. */
  async #echo({ endpoint, node }: Target): Promise<boolean> {
    const { sockets, self } = this.#options
    const { address, port, name } = self()
    for (let tries = 0; tries < 3; tries++) {
      const [id, answer] = this.#await(ANSWER_MS / 2)
      const message = encodeSerfMessage({ type: 'query-response', time: 0, id, from: name, flags: 0, payload: new Uint8Array(0) })
      const bytes = encodeSerfMessage({ type: 'relay', address, port, zone: '', node: name, message })
      sockets.carryOut({ type: 'send-stream', to: endpoint, node, message: { type: 'user', bytes } })
      if ((await answer) === 'echo') return true
    }
    return false
  }

  // ---- answers ----

  #sequence(): number {
    this.#nextSequence = this.#nextSequence >= LAST_SEQUENCE ? FIRST_SEQUENCE : this.#nextSequence + 1
    return this.#nextSequence
  }

  #await(timeoutMs: number): [number, Promise<'ack' | 'nack' | 'echo' | 'silent'>] {
    const sequence = this.#sequence()
    const answer = new Promise<'ack' | 'nack' | 'echo' | 'silent'>((resolve) => {
      const end = (kind: 'ack' | 'nack' | 'echo' | 'silent'): void => {
        this.#awaited.delete(sequence)
        clearTimeout(timer)
        resolve(kind)
      }
      const timer = setTimeout(() => end('silent'), timeoutMs)
      this.#awaited.set(sequence, end)
    })
    return [sequence, answer]
  }

  #isAwaited(message: PacketMessage): boolean {
    if (message.type === 'ack' || message.type === 'nack') return this.#settle(message.sequence, message.type)
    if (message.type !== 'user') return false
    const inner = decodeSerfMessage(message.bytes)
    return !isWireError(inner) && inner.type === 'query-response' && inner.time === 0 && this.#settle(inner.id, 'echo')
  }

  #settle(sequence: number, kind: 'ack' | 'nack' | 'echo'): boolean {
    const awaited = this.#awaited.get(sequence)
    awaited?.(kind)
    return awaited !== undefined
  }

  #source(): PingSource {
    const { address, port, name } = this.#options.self()
    return { sourceAddress: address, sourcePort: port, sourceNode: name }
  }
}

/** Measures the worst delay of timers. */
class TimerLag {
  #worstMs = 0
  #last = performance.now()
  readonly #timer = setInterval(() => this.#tick(), LAG_STEP_MS)

  stop(): number {
    clearInterval(this.#timer)
    return this.#worstMs
  }

  #tick(): void {
    const now = performance.now()
    this.#worstMs = Math.max(this.#worstMs, now - this.#last - LAG_STEP_MS)
    this.#last = now
  }
}

/** Parses another node's answer, which is not trusted. */
function readReport({ payload, at }: AnsweredQuery, startedAt: number): PeerReport | undefined {
  let value: unknown
  try {
    value = JSON.parse(utf8Decode(payload) ?? '')
  } catch {
    // The node is another version, or dishonest. Treat it as no answer.
    return undefined
  }
  if (!isRecord(value)) return undefined
  const { heardAgoMs, heldUps, healthScore } = value
  const isTime = (ms: unknown): ms is number => typeof ms === 'number' && Number.isFinite(ms) && ms >= 0
  return {
    heardAgoMs: isTime(heardAgoMs) ? heardAgoMs : undefined,
    windowMs: at - startedAt,
    healthScore: isTime(healthScore) ? healthScore : 0,
    heldUps: (Array.isArray(heldUps) ? (heldUps as unknown[]) : []).slice(0, MAX_HELD_UPS).flatMap((one) => {
      const { agoMs, forMs } = isRecord(one) ? one : {}
      return isTime(agoMs) && isTime(forMs) ? [{ agoMs, forMs }] : []
    }),
  }
}

function targetOf(member: SerfMember): Target {
  const { name, address, port, status } = member
  return { name, node: name, endpoint: { address, port }, status, isAsked: isPolycast(member) }
}
