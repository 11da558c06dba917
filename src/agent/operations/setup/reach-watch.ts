/**
 * Lets a running member find out that seeds cannot dial it, so that it can receive nothing (docs/specs/22-outbound.md §1).
 *
 * A trial costs both sides two handshakes, and wakes the member's data plane. So the member asks for one only on a sign of trouble, and
 * else once an hour. A fault that lasts is reported. The machine becomes an outbound member only if it is also behind NAT, at an address
 * where no seed has ever seen or reached it. An outage changes no address, so it never makes one.
 */
import { isLoopback, isUnspecified } from '../../../system/network/addresses.ts'
import type { ReachAnswer } from '../../credentials/certificates/join-client.ts'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { asPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import type { OrdinaryMark } from './ordinary-mark.ts'
import { judgeReach, type OwnSide } from './reach-verdict.ts'

/** The first look comes after the member has had time to meet a seed. A first fault is checked again after the same time. */
const SOON_MS = 1000
/** The interval between looks for signs of trouble. */
const LOOK_MS = 30_000
/** In a large cluster the interval grows by this much for each member, so that a general outage does not flood the seeds with trials. */
const LOOK_PER_MEMBER_MS = 100
/** The mean interval between trials without a sign. Only they find a firewall that closes the swarm port alone. */
const ROUTINE_MS = 3_600_000
/** A fault is believed if it shows twice and lasts this long. It is unsure if a restarted seed or a busy machine could explain it. */
const CONFIRM_MS = { sure: 5000, unsure: 60_000 }

/** The cluster as this member's gossip sees it. */
export interface GossipView {
  readonly own: OwnSide
  /** It rises whenever the member refutes that it is suspect or dead. */
  readonly incarnation: number
  readonly memberCount: number
  readonly hasLiveSeed: boolean
}

export interface ReachWatchParts {
  /** Returns undefined while the node is a seed or is retired. */
  readonly view: () => GossipView | undefined
  /** Has some seeds try this machine's ports, and returns the answers that came. */
  readonly ask: () => Promise<readonly ReachAnswer[]>
  /** Whether this node's certificate has an address. It does once a seed has seen a connection come from there. */
  readonly isCertified: (address: string) => Promise<boolean>
  readonly readMark: () => Promise<OrdinaryMark>
  readonly changeMark: (change: OrdinaryMark) => Promise<void>
  /** Makes the machine an outbound member. Undefined if the option `outbound` forbids that. */
  readonly becomeOutbound: (() => Promise<void>) | undefined
  readonly clock: Clock
  readonly log: Pick<CodedLog, 'debug' | 'info' | 'warn'>
}

export class ReachWatch {
  readonly #parts: ReachWatchParts
  #problem: PolycastError | undefined
  /** The view at the last look. */
  #last: GossipView | undefined
  /** Set from a sign of trouble until a seed has reached this machine. */
  #isInDoubt = false
  /** The start of the first trial in the present row of failed ones. */
  #faultySince: number | undefined
  #routineAt: number

  constructor(parts: ReachWatchParts) {
    this.#parts = parts
    this.#routineAt = this.#nextRoutine()
  }

  /** The reason why this machine can receive nothing, if seeds have confirmed one. */
  get problem(): PolycastError | undefined {
    return this.#problem
  }

  /** Watches until the signal aborts. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    for (let pauseMs = SOON_MS; ;) {
      await pause(clock, pauseMs, signal)
      if (signal.aborted) return
      pauseMs = await this.look().catch((error: unknown) => {
        // The renewal of the certificate reports trust files that cannot be used.
        log.debug({ reason: asPolycastError(error).message }, 'the reach of this node was not checked')
        return LOOK_MS
      })
    }
  }

  /** Looks for signs of trouble, and has seeds try the ports if there is one. Returns the time until the next look, ms. */
  async look(): Promise<number> {
    const { clock, ask } = this.#parts
    const view = this.#parts.view()
    if (view === undefined || isUnspecified(view.own.address)) {
      this.#forgetFault()
      return LOOK_MS
    }
    const usualMs = Math.max(LOOK_MS, view.memberCount * LOOK_PER_MEMBER_MS) * (0.8 + 0.4 * Math.random())
    this.#isInDoubt = (await this.#hasSign(view)) || this.#isInDoubt
    this.#last = view
    if (!this.#isInDoubt) return usualMs
    const startedAt = clock.now()
    await this.#judge(view.own, await ask(), startedAt)
    // The pause grows with the age of the fault, so a short one is confirmed or cleared soon.
    return this.#faultySince === undefined ? usualMs : Math.min(usualMs, Math.max(SOON_MS, (startedAt - this.#faultySince) / 2))
  }

  async #hasSign({ own: { address }, incarnation, hasLiveSeed }: GossipView): Promise<boolean> {
    const last = this.#last
    if (address !== last?.own.address) {
      this.#forgetFault()
      return !(await this.#parts.isCertified(address))
    }
    return !hasLiveSeed || incarnation !== last.incarnation || this.#parts.clock.now() >= this.#routineAt
  }

  async #judge(own: OwnSide, all: readonly ReachAnswer[], startedAt: number): Promise<void> {
    const { clock, log, changeMark, becomeOutbound } = this.#parts
    // Gossip itself deals with a second machine of the same name.
    const answers = all.filter((answer) => answer.isSeed && judgeReach(own, answer)?.code !== 'name-in-use')
    // Silence says nothing about the way back, so it ends a row of faults.
    if (answers.length === 0) return this.#forgetFault()
    const reaching = answers.find((answer) => isReached(own, answer))
    if (reaching !== undefined) {
      if (this.#problem !== undefined) log.info({ seed: reaching.member }, 'a seed reaches this node again')
      this.#forgetFault()
      this.#isInDoubt = false
      this.#routineAt = this.#nextRoutine()
      return isTranslated(own, reaching) ? changeMark({ reachedAt: own.address }) : undefined
    }
    const isRepeated = this.#faultySince !== undefined
    this.#faultySince ??= startedAt
    const sure = answers.find((answer) => isShut(own, answer))
    if (!isRepeated || clock.now() - this.#faultySince < CONFIRM_MS[sure === undefined ? 'unsure' : 'sure']) return
    const problem = judgeReach(own, sure ?? answers[0]!)!
    const fields = { code: problem.code, reason: problem.message }
    if (this.#problem === undefined) log.warn({ logCode: 'not-reached', ...fields, advice: problem.advice }, 'no seed can dial this node')
    this.#problem = problem
    if (becomeOutbound === undefined || !(await this.#isMovedBehindNat(own, answers))) return
    await becomeOutbound()
    log.warn({ logCode: 'became-outbound', ...fields }, 'this node is behind NAT, and starts again as an outbound member')
  }

  async #isMovedBehindNat(own: OwnSide, answers: readonly ReachAnswer[]): Promise<boolean> {
    const { readMark, isCertified, clock } = this.#parts
    if (!answers.every((answer) => isTranslated(own, answer))) return false
    const { isWanted = false, heldUntil = 0, reachedAt } = await readMark()
    return !isWanted && clock.now() >= heldUntil && reachedAt !== own.address && !(await isCertified(own.address))
  }

  #forgetFault(): void {
    this.#faultySince = undefined
    this.#problem = undefined
  }

  #nextRoutine(): number {
    return this.#parts.clock.now() + ROUTINE_MS * (0.5 + Math.random())
  }
}

/** Whether the seed can deliver to this machine. That needs only the swarm port, as long as gossip finds some way to keep it alive. */
function isReached(own: OwnSide, answer: ReachAnswer): boolean {
  return judgeReach(own, { ...answer, closed: answer.closed.filter((port) => port === 'swarm') }) === undefined
}

/** Whether the seed has tried this machine's present address, and neither TCP port has answered. */
function isShut({ address }: OwnSide, { listed, closed }: ReachAnswer): boolean {
  return listed?.address === address && closed.includes('swarm') && closed.includes('gossip-tcp')
}

function isTranslated({ address, interfaces }: OwnSide, { seenAddress }: ReachAnswer): boolean {
  return seenAddress !== undefined && !isLoopback(seenAddress) && ![address, ...interfaces].includes(seenAddress.replace(/%.*/, ''))
}
