/**
 * Multicast of one content on this node: what it receives by it (`multicast-intake.ts`) and, where it plans the swarm, what it sends
 * (`multicast-origin.ts`), put together with the content's session.
 * docs/specs/11-multicast-transfer.md.
 */
import type { Bitfield } from '../../core/lib/bitfield.ts'
import { encodeNeeds } from '../../core/multicast/payload/needs.ts'
import { MAX_APP_BYTES } from '../../core/multicast/packets/session-packets.ts'
import type { PeerInput } from '../../core/swarm/peer-types.ts'
import type { MulticastSessions } from '../multicast/session/session-client.ts'
import type { StoredContent } from '../store/contract.ts'
import type { ReachedNode } from './data-plane.ts'
import type { ManifestView } from './manifest-view.ts'
import { ContentBlocks } from './multicast-blocks.ts'
import { MulticastIntake, type IntakeFigures } from './multicast-intake.ts'
import { MulticastOrigin, type Candidate } from './multicast-origin.ts'
import type { OriginFigures } from './multicast-sending.ts'
import type { MulticastSettings } from './data-plane-protocol.ts'

/** What multicast has done on this node, contents taken together. */
export interface MulticastFigures {
  readonly sent: OriginFigures
  readonly received: IntakeFigures
}

/** What all contents of a node have in common. */
export interface MulticastPart {
  /** Others take the place of these while it runs. */
  settings: MulticastSettings
  readonly sessions: MulticastSessions
  readonly figures: MulticastFigures
  reached(): readonly ReachedNode[]
  /** The group's keys, the primary one first. */
  keys(): readonly Uint8Array[]
  log(level: 'info' | 'warn', message: string, fields: Record<string, unknown>): void
}

/** What it needs of the session of its content. */
export interface ContentHost {
  readonly name: string
  readonly stored: StoredContent
  readonly view: ManifestView
  handle(input: PeerInput): void
  /** Consecutive chunks that a session brought, unverified; their bytes, which come in parts, are copied. */
  brought(firstChunk: number, count: number, parts: readonly Uint8Array[]): void
  have(): Bitfield
  /** Chunks below this are not wanted. */
  wantedFrom(): number
  isDone(): boolean
  /** Bytes on their way to the disk. */
  unwrittenBytes(): number
  /** This node's disk was searched for all chunks that are known. */
  isSearched(): boolean
  /** Bytes of chunks that this disk has given so far, and no other node. */
  foundBytes(): number
  /** Other contents on this disk may have some of the chunks. */
  readonly canReuse: boolean
  /** This node makes the content itself, of an older build. */
  isSupplied(): boolean
  candidates(): readonly Candidate[]
  invite(name: string, invitation: Uint8Array): boolean
  /** Sends an `invite` to who plans the swarm, if there is a link. */
  tellOrigin(body: Uint8Array): void
  /** These get the content by multicast at present. */
  covered(names: ReadonlySet<string>): void
  sent(bytes: number): void
  /** The most that may be sent of the content now; Infinity for no limit. */
  uploadBytesPerSec(): number
  now(): number
}

/**
 * How a receiver that has other contents waits, before it joins, for what its own disk gives, ms. All that it does not know to have by then comes by
 * multicast. One that has found something has an older version, and nearly everything: it waits for longer.
 */
const PATIENCE = {
  /** For the first entries of the manifest. */
  begin: 3000,
  /** For the next chunk that is found. */
  nothingFound: 800,
  someFound: 5000,
  /** Without new entries a manifest is as long as it is at present. */
  quiet: 60,
  quietSomeFound: 2000,
  /** For one that goes on growing, in all: a sender whom nobody has joined gives up after 3 s. */
  growing: 2000,
} as const
/** How often it looks, ms. */
const SEARCH_STEP_MS = 10
/** Bytes on their way to the disk above which nothing is taken from a session. */
const MAX_UNWRITTEN_BYTES = 64 * 1024 * 1024

/** The one byte of an `invite` by which a receiver tells the origin whether to invite it. */
const DO_NOT_INVITE = 0
const INVITE_AGAIN = 1

export function newMulticastFigures(): MulticastFigures {
  return {
    sent: { sessions: 0, sentBytes: 0, sourcePackets: 0, proactivePackets: 0, repairPackets: 0 },
    received: { bytes: 0, sessions: 0, blocks: 0, givenUpBlocks: 0 },
  }
}

/** The figures as the metrics name them. */
export function multicastStats({ sent, received }: MulticastFigures): {
  'multicast.sentSessions': number
  'multicast.sentBytes': number
  'multicast.sourcePackets': number
  'multicast.proactivePackets': number
  'multicast.repairPackets': number
  'multicast.receivedSessions': number
  'multicast.receivedBytes': number
  'multicast.receivedBlocks': number
  'multicast.givenUpBlocks': number
} {
  return {
    'multicast.sentSessions': sent.sessions,
    'multicast.sentBytes': sent.sentBytes,
    'multicast.sourcePackets': sent.sourcePackets,
    'multicast.proactivePackets': sent.proactivePackets,
    'multicast.repairPackets': sent.repairPackets,
    'multicast.receivedSessions': received.sessions,
    'multicast.receivedBytes': received.bytes,
    'multicast.receivedBlocks': received.blocks,
    'multicast.givenUpBlocks': received.givenUpBlocks,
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
  #knownAt = 0
  #receivedBytes = 0
  /** It will be looked at what has grown. */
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
        // What is wrong with it is no neighbour's fault: the swarm brings the right one.
        view.acceptManifest(piece)
        host.handle({ type: 'manifest-grew' })
      },
      bring: (firstChunk, count, parts) => {
        // A disk that is far behind: what is let go of comes by the swarm, which waits for it.
        if (host.unwrittenBytes() > MAX_UNWRITTEN_BYTES) return
        for (const part of parts) this.#receivedBytes += part.length
        host.brought(firstChunk, count, parts)
      },
      decline: () => this.#decline(),
      log: (level, message, fields) => this.#log(level, message, fields),
      now: () => host.now(),
      after: (ms, what) => this.#after(ms, what),
    })
  }

  /** Bytes of chunks that came by multicast. */
  get receivedBytes(): number {
    return this.#receivedBytes
  }

  /** Something is sent, received or waited for. */
  get isActive(): boolean {
    return this.#intake.isActive || this.#origin?.isActive === true
  }

  /** This node plans the content's swarm, and may send it. */
  becomeOrigin(): void {
    const { settings, sessions, figures } = this.#part
    const { view, stored } = this.#host
    this.#origin ??= new MulticastOrigin({
      settings,
      sessions,
      figures: figures.sent,
      reached: () => this.#part.reached(),
      key: () => this.#part.keys()[0],
      candidates: () => this.#host.candidates().filter(({ id }) => !this.#abstaining.has(id)),
      totalBytes: () => this.#totalBytes(),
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
      log: (level, message, fields) => this.#log(level, message, fields),
      now: () => this.#host.now(),
      after: (ms, what) => this.#after(ms, what),
    })
  }

  /** An invitation is announced by the ticket; small contents do not wait for one. */
  expect(waitMs: number): void {
    const total = this.#totalBytes()
    const { minBytes, isReceiving } = this.#part.settings
    if (isReceiving && !this.#host.isSupplied() && (total === undefined || total >= minBytes)) this.#intake.expect(waitMs)
  }

  /** An `invite` has come. Only who plans the swarm may invite: whoever invites keeps a receiver from asking others. */
  heard(from: string, body: Uint8Array, isFromOrigin: boolean): void {
    if (body.length === 0) this.#origin?.declined(from)
    else if (body.length === 1) this.#noteAbstaining(from, body[0] === DO_NOT_INVITE)
    else if (isFromOrigin) this.#invited(body)
  }

  /** There is a new link to who plans the swarm. */
  originUp(): void {
    if (this.#host.isSupplied()) this.#host.tellOrigin(Uint8Array.of(DO_NOT_INVITE))
  }

  /** A receiver has left the swarm. */
  gone(name: string): void {
    this.#abstaining.delete(name)
  }

  /** This node makes the content itself from now on: what it lacks afterwards is little, and comes by the swarm. */
  supplied(): void {
    this.#intake.leave()
    this.#host.tellOrigin(Uint8Array.of(DO_NOT_INVITE))
  }

  /** This node makes no more of the content. The origin's count of what is here lags, so it is told only where much is missing. */
  supplyEnded(haveBytes: number): void {
    const missingBytes = (this.#totalBytes() ?? Infinity) - haveBytes
    if (!this.#isEnded && missingBytes >= this.#part.settings.minBytes) this.#host.tellOrigin(Uint8Array.of(INVITE_AGAIN))
  }

  candidatesChanged(): void {
    this.#origin?.changed()
  }

  /** What may be sent of the content has changed. */
  rateChanged(): void {
    this.#origin?.rateChanged()
  }

  /** The manifest or what can be read of the content has grown. */
  grew(): void {
    this.#knownAt = this.#host.now()
    if (this.#isGrowing) return
    this.#isGrowing = true
    // The one who says so may be the peer machine in the middle of an input.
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

  #noteAbstaining(name: string, isAbstaining: boolean): void {
    if (isAbstaining) this.#abstaining.add(name)
    else if (this.#abstaining.delete(name)) this.#origin?.changed()
  }

  #totalBytes(): number | undefined {
    const { manifest } = this.#host.view
    return manifest.root()?.totalBytes ?? manifest.header?.expectedBytes
  }

  /** What this node has, once its disk was searched: for that it has to know the manifest, which the swarm brings meanwhile. */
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
    // The peer machine hears of what was found at the end of the search.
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

  #log(level: 'info' | 'warn', message: string, fields: Record<string, unknown>): void {
    this.#part.log(level, message, { content: this.#host.stored.id, ...fields })
  }
}
