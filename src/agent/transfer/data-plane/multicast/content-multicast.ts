/**
 * Connects one content's session with multicast: with the receiving side (`multicast-intake.ts`) and, on the tracker, with the sending side
 * (`multicast-origin.ts`). docs/specs/11-multicast-transfer.md.
 */
import type { LogFunction, LogEntry } from '../../../base/coded-log.ts'
import type { Bitfield } from '../../../../core/lib/bitfield.ts'
import { decodeProgressReport, encodeProgressReport, PROGRESS_QUESTION } from '../../../../core/multicast/choice/progress-report.ts'
import type { Choice } from '../../../../core/multicast/choice/way-choice.ts'
import { encodeNeeds } from '../../../../core/multicast/payload/needs.ts'
import { MAX_APP_BYTES } from '../../../../core/multicast/packets/session-packets.ts'
import type { PeerInput } from '../../../../core/swarm/peer-types.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import { affordable } from '../../../base/process-limits.ts'
import type { MulticastSessions } from '../../multicast/session/session-client.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { ReachedNode } from '../plane-types.ts'
import { BusyMeter } from '../meters/busy-meter.ts'
import type { ManifestView } from '../sessions/manifest-view.ts'
import { ContentBlocks } from './multicast-blocks.ts'
import { MulticastIntake, type IntakeFigures } from './multicast-intake.ts'
import { MulticastOrigin, type Candidate } from './multicast-origin.ts'
import type { OriginFigures } from './multicast-sending.ts'
import type { MulticastSettings } from '../data-plane-protocol.ts'
import type { Findings } from './network-findings.ts'
import type { LimitShares } from './limit-shares.ts'

/** This node's multicast counters, for all contents together. */
export interface MulticastFigures {
  readonly sent: OriginFigures
  readonly received: IntakeFigures
}

/** The multicast state that all contents of a node share. */
export interface MulticastPart {
  /** Replaced when the configuration is reloaded. */
  settings: MulticastSettings
  readonly sessions: MulticastSessions
  readonly figures: MulticastFigures
  readonly findings: Findings
  readonly shares: LimitShares
  reached(): readonly ReachedNode[]
  /** The group's keys, the primary one first. */
  keys(): readonly Uint8Array[]
  readonly log: LogFunction
}

/** The content's session, as multicast sees it. */
export interface ContentHost {
  readonly name: string
  readonly stored: StoredContent
  readonly view: ManifestView
  handle(input: PeerInput): void
  /** Takes consecutive, unverified chunks from a multicast session. Their bytes come in parts, and are copied. */
  brought(firstChunk: number, count: number, parts: readonly Uint8Array[]): void
  have(): Bitfield
  haveBytes(): number
  /** Chunks below this are not wanted. */
  wantedFrom(): number
  isDone(): boolean
  /** Bytes on their way to the disk. */
  unwrittenBytes(): number
  /** This node's disk was searched for all chunks that are known. */
  isSearched(): boolean
  /** Bytes of chunks that were found on this disk, and did not come from other nodes. */
  foundBytes(): number
  /** Other contents on this disk may have some of the chunks. */
  readonly canReuse: boolean
  /** This node makes the content itself, from an older build. */
  isSupplied(): boolean
  candidates(): readonly Candidate[]
  invite(name: string, invitation: Uint8Array): boolean
  /** Sends an `invite` to the tracker, if there is a link. */
  tellOrigin(body: Uint8Array): void
  /** Reports the receivers that currently get the content by multicast. */
  covered(names: ReadonlySet<string>): void
  sent(bytes: number): void
  /** The bytes that this node has sent by the swarm, and those of them that have surely arrived. */
  linkBytes(): { readonly sentBytes: number; readonly acknowledgedBytes: number }
  /** The most that may be sent of the content now; Infinity for no limit. */
  uploadBytesPerSec(): number
  now(): number
}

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
/** Bytes on their way to the disk above which nothing is taken from a session. */
const MAX_UNWRITTEN_BYTES = affordable(64 * 1024 * 1024)

/** The one byte of an `invite` by which a receiver tells the origin whether to invite it. */
const DO_NOT_INVITE = 0
const INVITE_AGAIN = 1
/** The one byte of an `invite` by which the origin announces an invitation, and how long a receiver then waits for it, ms. */
const INVITATION_FOLLOWS = 4
const ANNOUNCED_MS = 1000

export function newMulticastFigures(): MulticastFigures {
  return {
    sent: { sessions: 0, sentBytes: 0, sourcePackets: 0, proactivePackets: 0, repairPackets: 0 },
    received: { bytes: 0, sessions: 0, blocks: 0, givenUpBlocks: 0 },
  }
}

export class ContentMulticast {
  readonly #part: MulticastPart
  readonly #host: ContentHost
  readonly #intake: MulticastIntake
  #origin: MulticastOrigin | undefined
  readonly #timers: Set<NodeJS.Timeout> = new Set()
  /** Receivers that make the content themselves, and are not invited. */
  readonly #abstaining: Set<string> = new Set()
  readonly #busy: BusyMeter = new BusyMeter()
  #knownAt = 0
  #receivedBytes = 0
  /** A microtask that handles the growth is queued. */
  #isGrowing = false
  #isEnded = false

  constructor(part: MulticastPart, host: ContentHost) {
    this.#part = part
    this.#host = host
    const { view } = host
    this.#intake = new MulticastIntake({
      name: host.name,
      sessions: part.sessions,
      ttl: part.settings.ttl,
      figures: part.figures.received,
      keys: () => part.keys(),
      content: () => ({ bytes: view.manifest.expectedBytes, isLive: view.isLive }),
      get knownChunks() {
        return view.knownChunks
      },
      chunkBytes: (chunk) => view.manifest.chunkBytes(chunk),
      isMissing: (chunk) => chunk >= host.have().length || !host.have().has(chunk),
      isDone: () => host.isDone(),
      isLacking: () => Math.max(host.wantedFrom(), host.have().nextClear(host.wantedFrom())) < view.knownChunks,
      needs: () => this.#needs(),
      hold: (fromChunk) => host.handle({ type: 'hold', fromChunk }),
      acceptManifest: (piece) => {
        // A faulty piece is ignored. No neighbour is to blame, and the swarm brings the right one.
        view.acceptManifest(piece)
        host.handle({ type: 'manifest-grew' })
      },
      bring: (firstChunk, count, parts) => {
        // The disk is far behind, so the chunks are dropped. They come later by the swarm, which can wait for the disk.
        if (host.unwrittenBytes() > MAX_UNWRITTEN_BYTES) return
        for (const part of parts) this.#receivedBytes += part.length
        host.brought(firstChunk, count, parts)
      },
      decline: () => this.#decline(),
      log: (...entry) => this.#log(...entry),
      now: () => host.now(),
      after: (ms, what) => this.#after(ms, what),
    })
  }

  /** Bytes of chunks that came by multicast. */
  get receivedBytes(): number {
    return this.#receivedBytes
  }

  /** See `MulticastOrigin.outpaced`. */
  get outpaced(): Iterable<string> {
    return this.#origin?.outpaced ?? []
  }

  /** See `MulticastOrigin.choice`. */
  get choice(): Choice | undefined {
    return this.#origin?.choice
  }

  /** Something is sent, received or waited for. */
  get isActive(): boolean {
    return this.#intake.isActive || this.#origin?.isActive === true
  }

  /** This node plans the content's swarm, and may send it. */
  becomeOrigin(): void {
    const { settings, sessions, figures, findings, shares } = this.#part
    const { view, stored } = this.#host
    this.#origin ??= new MulticastOrigin({
      settings,
      sessions,
      figures: figures.sent,
      // Topics and streams go at their source's pace, so no rate could be compared.
      isChoosing: settings.use === 'auto' && !view.isLive,
      findings,
      shares,
      swarmSample: () => ({
        ...this.#host.linkBytes(),
        readableBytes: this.#host.haveBytes(),
        runBytes: view.runChunks * view.manifest.averageBytes,
        isOriginBusy: this.#busy.isBusy(this.#host.now()),
      }),
      askProgress: (name) => this.#host.invite(name, Uint8Array.of(PROGRESS_QUESTION)),
      announce: (name) => this.#host.invite(name, Uint8Array.of(INVITATION_FOLLOWS)),
      reached: () => this.#part.reached(),
      key: () => this.#part.keys()[0],
      candidates: () => this.#host.candidates().filter(({ id }) => !this.#abstaining.has(id)),
      totalBytes: () => this.#host.view.manifest.expectedBytes,
      blocks: (blockBytes) =>
        new ContentBlocks(
          {
            view,
            have: () => stored.have,
            isDone: () => this.#host.isDone(),
            readBytes: (offset, length) => stored.readBytes(offset, length),
          },
          {
            blockBytes,
            handedOut: (firstChunk, count) => this.#host.handle({ type: 'handed-out', firstChunk, count }),
          },
        ),
      invite: (name, invitation) => this.#host.invite(name, invitation),
      covered: (names) => this.#host.covered(names),
      sent: (bytes) => this.#host.sent(bytes),
      uploadBytesPerSec: () => this.#host.uploadBytesPerSec(),
      log: (...entry) => this.#log(...entry),
      now: () => this.#host.now(),
      after: (ms, what) => this.#after(ms, what),
    })
  }

  /** An invitation is announced by the ticket or by the origin; small contents do not wait for one. */
  expect(waitMs: number): void {
    const total = this.#host.view.manifest.expectedBytes
    const { minBytes, isReceiving } = this.#part.settings
    if (isReceiving && !this.#host.isSupplied() && (total === undefined || total >= minBytes)) this.#intake.expect(waitMs)
  }

  /** Handles an `invite`. Only the tracker may invite, because an invitation keeps a receiver from asking its peers. */
  heard(from: string, body: Uint8Array, isFromOrigin: boolean): void {
    if (body.length === 0) this.#origin?.declined(from)
    else if (!isFromOrigin) this.#heardReceiver(from, body)
    else if (body.length > 1) this.#invited(body)
    else if (body[0] === INVITATION_FOLLOWS) this.expect(ANNOUNCED_MS)
    else if (body[0] === PROGRESS_QUESTION)
      this.#host.tellOrigin(encodeProgressReport({ haveBytes: this.#host.haveBytes(), isBusy: this.#busy.isBusy(this.#host.now()) }))
  }

  /** Called for each new link to the tracker. */
  originUp(): void {
    this.#intake.originUp()
    if (this.#host.isSupplied()) this.#host.tellOrigin(Uint8Array.of(DO_NOT_INVITE))
  }

  /** A receiver has left the swarm. */
  gone(name: string): void {
    this.#abstaining.delete(name)
  }

  /** This node makes the content itself from now on. The few chunks that it lacks afterwards come by the swarm. */
  supplied(): void {
    this.#intake.leave()
    this.#host.tellOrigin(Uint8Array.of(DO_NOT_INVITE))
  }

  /** Called when the local supply ends. The origin's count of this node's bytes lags, so it is asked to invite only if much is missing. */
  supplyEnded(haveBytes: number): void {
    const missingBytes = (this.#host.view.manifest.expectedBytes ?? Infinity) - haveBytes
    if (!this.#isEnded && missingBytes >= this.#part.settings.minBytes) this.#host.tellOrigin(Uint8Array.of(INVITE_AGAIN))
  }

  candidatesChanged(): void {
    this.#origin?.changed()
  }

  /** Called when the content's upload limit has changed. */
  rateChanged(): void {
    this.#origin?.rateChanged()
  }

  /** Called when the manifest or the readable part of the content has grown. */
  grew(): void {
    this.#knownAt = this.#host.now()
    if (this.#isGrowing) return
    this.#isGrowing = true
    // The caller may be the peer machine in the middle of an input.
    queueMicrotask(() => {
      this.#isGrowing = false
      if (this.#isEnded) return
      this.#intake.grew()
      this.#origin?.grew()
    })
  }

  /** Every chunk is here. */
  done(): void {
    this.#origin?.grew()
  }

  end(): void {
    this.#isEnded = true
    this.#intake.end()
    this.#origin?.end()
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
  }

  #invited(invitation: Uint8Array): void {
    if (this.#part.settings.isReceiving && !this.#host.isSupplied()) this.#intake.invited(invitation)
    else this.#decline()
  }

  /** Says that nothing comes by multicast here. */
  #decline(): void {
    this.#host.tellOrigin(new Uint8Array(0))
  }

  #heardReceiver(name: string, body: Uint8Array): void {
    if (body.length === 1) return this.#noteAbstaining(name, body[0] === DO_NOT_INVITE)
    const report = decodeProgressReport(body)
    if (!isWireError(report)) this.#origin?.reported(name, report)
  }

  #noteAbstaining(name: string, isAbstaining: boolean): void {
    if (isAbstaining) this.#abstaining.add(name)
    else if (this.#abstaining.delete(name)) this.#origin?.changed()
  }

  /**
   * Encodes the chunks that this node does not need, after a search of its disk. The search needs the manifest, which the swarm brings
   * meanwhile.
   */
  async #needs(): Promise<Uint8Array> {
    const { view, stored } = this.#host
    const startedAt = this.#host.now()
    let foundAt = startedAt
    let found = this.#host.foundBytes()
    const isKnown = (now: number): boolean =>
      view.isComplete || (view.knownChunks > 0 && now - this.#knownAt > (found > 0 ? PATIENCE.quietSomeFound : PATIENCE.quiet))
    const isReady = (now: number): boolean => this.#host.isSearched() && (!this.#host.canReuse || isKnown(now))
    const isLate = (now: number): boolean => {
      if (!view.isComplete && now - startedAt > PATIENCE.growing) return true
      return now - foundAt > (found > 0 ? PATIENCE.someFound : view.knownChunks === 0 ? PATIENCE.begin : PATIENCE.nothingFound)
    }
    for (let now = startedAt; !isReady(now) && !isLate(now) && !this.#isEnded; now = this.#host.now()) {
      await new Promise<void>((resolve) => this.#after(SEARCH_STEP_MS, resolve))
      const foundNow = this.#host.foundBytes()
      if (foundNow > found) foundAt = this.#host.now()
      found = foundNow
    }
    // The peer machine learns of the found chunks only at the end of the search.
    const needless = (stored.have.count > this.#host.have().count ? stored.have : this.#host.have()).clone()
    needless.grow(Math.max(needless.length, this.#host.wantedFrom()))
    needless.setRange(0, this.#host.wantedFrom())
    return encodeNeeds(needless, MAX_APP_BYTES)
  }

  #after(ms: number, what: () => void): () => void {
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

  #log(...entry: LogEntry): void {
    entry[2] = { content: this.#host.stored.id, ...entry[2] }
    this.#part.log(...entry)
  }
}
