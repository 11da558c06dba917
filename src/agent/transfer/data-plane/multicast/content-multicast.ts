/**
 * Connects one content's session with multicast: with the receiving side (`multicast-intake.ts`) and, on the tracker, with the sending side
 * (`multicast-origin.ts`). docs/specs/11-multicast-transfer.md.
 */
import { decodeProgressReport, encodeProgressReport, PROGRESS_QUESTION } from '../../../../core/multicast/choice/progress-report.ts'
import { encodeNeeds } from '../../../../core/multicast/payload/needs.ts'
import { MAX_APP_BYTES } from '../../../../core/multicast/packets/session-packets.ts'
import { MIN_BYTES_PER_SEC } from '../../../../core/sharing/priority-limits.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import { BusyMeter } from '../meters/busy-meter.ts'
import { MulticastIntake } from './multicast-intake.ts'
import { MulticastOrigin, type LimitAnswer } from './multicast-origin.ts'
import {
  intakeHostOf,
  INVITATION_FOLLOWS,
  isLimitedOffsite,
  originHostOf,
  spareBytesPerSec,
  tellOrigin,
  type After,
  type MulticastPart,
  type MulticastSession,
} from './multicast-hosts.ts'

/**
 * How long a receiver with other contents searches its own disk before it joins, ms. Chunks that it has not found by then come by
 * multicast. A receiver that has found some probably has an older version with nearly all of them, so it waits longer.
 */
const PATIENCE = {
  /** The wait for the first entries of the manifest. */
  begin: 3000,
  /** The wait for the next chunk to be found. */
  nothingFound: 800,
  someFound: 5000,
  /** After this long without new entries, the manifest counts as known. */
  quiet: 60,
  quietSomeFound: 2000,
  /** The total wait for a manifest that keeps growing. A sender that nobody has joined gives up after 3 s. */
  growing: 2000,
} as const
/** How often the search's progress is checked. */
const SEARCH_STEP_MS = 10

/** The one byte of an `invite` by which a receiver tells the origin whether to invite it. */
const DO_NOT_INVITE = 0
const INVITE_AGAIN = 1
/** How long a receiver waits for an invitation that the origin has announced, ms. */
const ANNOUNCED_MS = 1000
/** The longest pause between two reports of a receiver's limit. */
const MAX_TELL_PAUSE_MS = 10_000

export class ContentMulticast {
  /** Set on the node that plans the content's swarm. */
  origin: MulticastOrigin | undefined
  readonly #part: MulticastPart
  readonly #session: MulticastSession
  readonly #intake: MulticastIntake
  readonly #timers: Set<NodeJS.Timeout> = new Set()
  /** Receivers that make the content themselves, and are not invited. */
  readonly #abstaining: Set<string> = new Set()
  readonly #busy: BusyMeter = new BusyMeter()
  #knownAt = 0
  /** The limit that the origin was told last, and the earliest time to tell it again. */
  #told = { bytesPerSec: Infinity, nextAt: 0 }
  /** A microtask that handles the growth is queued. */
  #isGrowing = false
  #isEnded = false

  constructor(part: MulticastPart, session: MulticastSession) {
    this.#part = part
    this.#session = session
    this.#intake = new MulticastIntake(intakeHostOf(part, session, this.#after, () => this.#needs()))
  }

  /** Whether this node is sending, receiving or waiting for the content by multicast. */
  get isActive(): boolean {
    return this.#intake.isActive || this.origin?.isActive === true
  }

  /** Whether this node has heard a session whose sender did not answer. */
  get isUnanswered(): boolean {
    return this.#intake.isUnanswered
  }

  /** Called when this node begins to plan the content's swarm, and so may send it by multicast. */
  becomeOrigin(): void {
    this.origin ??= new MulticastOrigin(originHostOf(this.#part, this.#session, this.#after, this.#busy, this.#abstaining))
  }

  /** Waits for an invitation that the ticket or the origin has announced. Small contents do not wait. */
  expect(waitMs: number): void {
    const total = this.#session.view.manifest.expectedBytes
    const { minBytes } = this.#part.settings
    if (this.#mayReceive && (total === undefined || total >= minBytes)) this.#intake.expect(waitMs)
  }

  /** Handles an `invite`. Only the tracker may invite, because an invitation keeps a receiver from asking its peers. */
  heard(from: string, body: Uint8Array, isFromOrigin: boolean): void {
    const { peer, host } = this.#session
    if (body.length === 0) this.origin?.declined(from)
    else if (!isFromOrigin) this.#heardReceiver(from, body)
    else if (body.length > 1) this.#invited(body)
    else if (body[0] === INVITATION_FOLLOWS) this.expect(ANNOUNCED_MS)
    else if (body[0] === PROGRESS_QUESTION)
      tellOrigin(this.#session, encodeProgressReport({ haveBytes: peer.status().haveBytes, isBusy: this.#busy.isBusy(host.now()) }))
  }

  /** Called for each new link to the tracker. */
  originUp(): void {
    this.#intake.originUp()
    if (this.#session.intake.isSupplied) tellOrigin(this.#session, Uint8Array.of(DO_NOT_INVITE))
  }

  /** A receiver has left the swarm. */
  gone(name: string): void {
    this.#abstaining.delete(name)
    this.origin?.receiverLimited(name, Infinity)
  }

  /** Called when this node begins to make the content itself. The few chunks that it lacks afterwards come by the swarm. */
  supplied(): void {
    this.#intake.leave()
    tellOrigin(this.#session, Uint8Array.of(DO_NOT_INVITE))
  }

  /** Called when the local supply ends. The origin's count of this node's bytes lags, so it is asked to invite only if much is missing. */
  supplyEnded(haveBytes: number): void {
    const missingBytes = (this.#session.view.manifest.expectedBytes ?? Infinity) - haveBytes
    if (!this.#isEnded && missingBytes >= this.#part.settings.minBytes) tellOrigin(this.#session, Uint8Array.of(INVITE_AGAIN))
  }

  /** Called when the manifest or the readable part of the content has grown. */
  grew(): void {
    this.#knownAt = this.#session.host.now()
    if (this.#isGrowing) return
    this.#isGrowing = true
    // The caller may be the peer machine in the middle of an input.
    queueMicrotask(() => {
      this.#isGrowing = false
      if (this.#isEnded) return
      this.#intake.grew()
      this.origin?.grew()
    })
  }

  /** Called when the node's settings have changed. A new limit also applies to sessions that are running. */
  settingsChanged(): void {
    if (!this.#mayReceive) this.#intake.leave()
    const tracked = this.#session.peers.tracker?.peers() ?? []
    this.origin?.withdrawFrom(tracked.filter((one) => isLimitedOffsite(this.#session, one)).map(({ id }) => id))
  }

  /** Tells the origin how much this node can spare for the session, while that is limited. */
  async tellLimit(): Promise<void> {
    const { host, peers, swarmId } = this.#session
    const { link } = peers.contact
    const bytesPerSec = this.#intake.isActive ? spareBytesPerSec(this.#session, 'down') : Infinity
    if (link === undefined || host.now() < this.#told.nextAt || Math.min(bytesPerSec, this.#told.bytesPerSec) === Infinity) return
    this.#told = { bytesPerSec, nextAt: Infinity }
    // The origin may be gone.
    const answer = await host.calls.ask(link, 'swarm.group-pace', { swarmId, bytesPerSec }).catch(() => ({ pauseMs: Infinity }))
    const { pauseMs, isHoldingUp } = Object(answer) as Record<keyof LimitAnswer, unknown>
    this.#told.nextAt = host.now() + Math.min(MAX_TELL_PAUSE_MS, typeof pauseMs === 'number' ? pauseMs : 0)
    if (isHoldingUp === true && !this.#isEnded) this.#intake.leave()
  }

  /** Answers `tellLimit`. JSON turns Infinity into null, so any value that is not a number means no limit. */
  serveLimit(from: string, bytesPerSec: unknown): LimitAnswer | undefined {
    return this.origin?.receiverLimited(from, typeof bytesPerSec === 'number' ? Math.max(MIN_BYTES_PER_SEC, bytesPerSec) : Infinity)
  }

  end(): void {
    this.#isEnded = true
    this.#intake.end()
    this.origin?.end()
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
  }

  /** A session goes at its sender's pace, so a node with a limit on its downloads stays out. */
  get #mayReceive(): boolean {
    const { host, intake, peers } = this.#session
    return this.#part.settings.isReceiving && !intake.isSupplied && host.offsite.of('download', peers.contact.link?.remote) === undefined
  }

  #invited(invitation: Uint8Array): void {
    if (this.#mayReceive) this.#intake.invited(invitation)
    else tellOrigin(this.#session, new Uint8Array(0))
  }

  #heardReceiver(name: string, body: Uint8Array): void {
    if (body.length === 1) return this.#noteAbstaining(name, body[0] === DO_NOT_INVITE)
    const report = decodeProgressReport(body)
    if (!isWireError(report)) this.origin?.chooser?.reported(name, report)
  }

  #noteAbstaining(name: string, isAbstaining: boolean): void {
    if (isAbstaining) this.#abstaining.add(name)
    else if (this.#abstaining.delete(name)) this.origin?.changed()
  }

  /**
   * Encodes the chunks that this node does not need, after a search of its disk. The search needs the manifest, which the swarm brings
   * meanwhile.
   */
  async #needs(): Promise<Uint8Array> {
    const { host, view, stored, peer, intake } = this.#session
    // These chunks were found on this disk, and did not come from other nodes.
    const foundBytes = (): number => stored.info().haveBytes - peer.status().receivedBytes
    const startedAt = host.now()
    let foundAt = startedAt
    let found = foundBytes()
    const isKnown = (now: number): boolean =>
      view.isComplete || (view.knownChunks > 0 && now - this.#knownAt > (found > 0 ? PATIENCE.quietSomeFound : PATIENCE.quiet))
    const isReady = (now: number): boolean => intake.isSearched && (!peer.options.canReuse || isKnown(now))
    const isLate = (now: number): boolean => {
      if (!view.isComplete && now - startedAt > PATIENCE.growing) return true
      return now - foundAt > (found > 0 ? PATIENCE.someFound : view.knownChunks === 0 ? PATIENCE.begin : PATIENCE.nothingFound)
    }
    for (let now = startedAt; !isReady(now) && !isLate(now) && !this.#isEnded; now = host.now()) {
      await new Promise<void>((resolve) => this.#after(SEARCH_STEP_MS, resolve))
      const foundNow = foundBytes()
      if (foundNow > found) foundAt = host.now()
      found = foundNow
    }
    // The peer machine learns of the found chunks only at the end of the search.
    const needless = (stored.have.count > peer.have.count ? stored.have : peer.have).clone()
    needless.grow(Math.max(needless.length, peer.wantedFrom))
    needless.setRange(0, peer.wantedFrom)
    return encodeNeeds(needless, MAX_APP_BYTES)
  }

  readonly #after: After = (ms, what) => {
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      what()
    }, ms)
    this.#timers.add(timer)
    return () => {
      clearTimeout(timer)
      this.#timers.delete(timer)
    }
  }
}
