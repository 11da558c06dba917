/**
 * Measures one transfer of a session: from its beginning, or from a new delivery, until nothing has been sent for a while.
 *
 * The parts of the data plane keep running totals. The meter reads them at the data plane's tick, and only while bytes move. So it costs
 * nothing per chunk, and nothing on an idle node.
 */
import type { Link } from '../links/link.ts'
import { LaneMeter, type LaneTimes } from './lane-meter.ts'
import { LinkMeter } from './link-meter.ts'
import { PauseMeter } from './pause-meter.ts'
import type { Session } from '../sessions/session.ts'
import type { SourceMeter } from './source-meter.ts'
import type { CpuFacts, LimitFacts, TransferFacts } from './transfer-facts.ts'
import { MAX_OUTPACED, OFFSITE_LIMIT_KINDS, RATE_LIMIT_KINDS } from './transfer-limits.ts'
import { YieldMeter } from './yield-meter.ts'
import type { NodeParts } from '../node-parts.ts'

/** The parts of a node that all its transfers share. */
export interface MeteredNode extends NodeParts {
  cores(): number
  cpu(): CpuFacts
  laneTimes(): LaneTimes
}

/** A transfer is over when the content is whole and nothing has been sent for this long, ms. */
const PAUSE_MS = 10_000
/** A meter is read several times a second, so a longer gap means that the thread has stood still, ms. */
const FROZEN_MS = 2000

type LimitKind = LimitFacts['kind']
type Totals = CpuFacts &
  Record<
    | LimitKind
    | 'savedReceivedBytes'
    | 'savedSentBytes'
    | 'receivedBytes'
    | 'multicastBytes'
    | 'reusedBytes'
    | 'sentBytes'
    | 'diskMs'
    | 'laneDiskMs'
    | 'packets'
    | 'repairPackets',
    number
  >

export class TransferMeter {
  source: SourceMeter | undefined
  readonly #session: Session
  readonly #node: MeteredNode
  readonly #links: LinkMeter = new LinkMeter()
  readonly #lanes: LaneMeter
  readonly #pauses: PauseMeter = new PauseMeter()
  readonly #yields: YieldMeter = new YieldMeter()
  readonly #begunAt: number
  readonly #wallAt: number = Date.now()
  readonly #first: Totals
  #last: Totals
  /** The lowest and the highest rate of each limit. */
  readonly #rates: Map<LimitKind, readonly [lowest: number, highest: number]> = new Map()
  #readAt: number
  #sentAt: number
  /** At the last reading bytes were still expected, or under way. */
  #isPending = true
  #hasMulticast = false
  #origin = ''
  #placingMs = 0
  #frozenMs = 0

  constructor(session: Session, node: MeteredNode, now: number) {
    this.#session = session
    this.#node = node
    this.#begunAt = this.#readAt = this.#sentAt = now
    this.#first = this.#last = this.#totals(node.cpu())
    this.#lanes = new LaneMeter(session.lanes.content, () => node.laneTimes())
    for (const link of session.peers.links) this.readLink(link)
    this.#noteSettings()
  }

  /** Whether any bytes were received or sent. */
  get hasMoved(): boolean {
    return this.#session.sentBytes > this.#first.sentBytes || this.#session.receivedBytes > this.#first.receivedBytes
  }

  /** At the last reading nothing was expected or under way, and nothing was sent since. */
  get isResting(): boolean {
    return !this.#isPending && this.#session.sentBytes === this.#last.sentBytes
  }

  isOver(now: number): boolean {
    return this.#session.isFinished && now - this.#sentAt > PAUSE_MS
  }

  /** The periodic reading. The CPU times take four files to read, and count only at the end, so a running transfer leaves them out. */
  tick(now: number): void {
    this.read(now, this.#session.isFinished)
  }

  /** Reads the totals, unless nothing has happened since the last reading. */
  read(now: number, withCpu: boolean = true): void {
    const session = this.#session
    const hasSent = session.sentBytes !== this.#last.sentBytes
    if (!hasSent && !this.#isPending) return
    if (hasSent || !session.isFinished) this.#sentAt = now
    const gapMs = (session.finishedAt ?? now) - this.#readAt
    if (gapMs > FROZEN_MS) this.#frozenMs += gapMs
    this.#yields.read(session.yielding ?? session.displacedBy, now - this.#readAt)
    this.#readAt = now
    this.#isPending = !session.isFinished
    for (const link of session.peers.links) {
      this.readLink(link)
      this.#isPending ||= link.isSending
    }
    this.#last = this.#totals(withCpu ? this.#node.cpu() : this.#last)
    this.#lanes.read()
    const isExpecting = !session.isFinished && !session.isWaitingForDisk
    if (isExpecting) this.#pauses.read(session.receivedBytes - this.#first.receivedBytes, now)
    this.#noteSettings()
  }

  /**
   * Records that writing the content to a destination took `ms`.
   * The CPU times are read again to cover that period, because a CPU quota would otherwise look like a slow disk.
   */
  placed(ms: number, now: number): void {
    this.#placingMs = ms
    this.#isPending = true
    this.read(now)
  }

  readLink(link: Link): void {
    const { lanes } = this.#session
    this.#links.read(link, lanes.connectionsOf(link))
    this.#lanes.noteObstacle(link.name, lanes.obstacleOn(link))
  }

  facts(now: number): TransferFacts {
    this.read(now)
    const session = this.#session
    const { id, isForImages = false } = session.stored.info()
    const grown = (key: keyof Totals): number => Math.max(0, this.#last[key] - this.#first[key])
    const outpaced = [...(session.multicast?.origin?.outpaced ?? [])].slice(0, MAX_OUTPACED)
    const choice = session.multicast?.origin?.chooser?.choice
    const limits = [...this.#rates].map(([kind, [lowest, highest]]) => ({
      kind,
      bytesPerSec: lowest,
      ms: grown(kind),
      isChanged: lowest < highest,
    }))
    const offsiteLimits = limits.filter((limit) => OFFSITE_LIMIT_KINDS.some((kind) => kind === limit.kind))
    return {
      swarmId: session.swarmId,
      contentId: id,
      isForImages,
      origin: this.#origin,
      zone: session.peer.options.zone,
      begunAt: this.#wallAt,
      activeMs: this.#readAt - this.#begunAt,
      receivingMs: Math.max(0, (session.finishedAt ?? this.#readAt) - this.#begunAt),
      pausedMs: this.#pauses.ms,
      frozenMs: this.#frozenMs,
      isWhole: session.isFinished,
      receivedBytes: grown('receivedBytes'),
      multicastBytes: grown('multicastBytes'),
      reusedBytes: grown('reusedBytes'),
      sentBytes: grown('sentBytes'),
      saved: { receivedBytes: grown('savedReceivedBytes'), sentBytes: grown('savedSentBytes') },
      diskMs: grown('diskMs') + this.#lanes.diskMs(grown('laneDiskMs')),
      placingMs: this.#placingMs,
      cpu: { runMs: grown('runMs'), queuedMs: grown('queuedMs'), throttledMs: grown('throttledMs') },
      lanes: { threads: this.#node.options.threads, cores: this.#node.cores(), ...this.#lanes.facts() },
      limits: limits.filter((limit) => !offsiteLimits.includes(limit)),
      offsiteLimits: offsiteLimits.length > 0 ? offsiteLimits : undefined,
      ...this.#yields.facts(),
      source: this.source?.facts,
      multicast: this.#hasMulticast ? { packets: grown('packets'), repairPackets: grown('repairPackets'), outpaced } : undefined,
      isMulticastUnanswered: session.multicast?.isUnanswered || undefined,
      choice,
      links: this.#links.facts(grown('receivedBytes') > 0 ? session.peerBytes.byName : new Map()),
    }
  }

  #noteSettings(): void {
    const session = this.#session
    const { options, uploadLimit, downloadLimit, offsite, multicast } = this.#node
    const isPlanning = session.peers.tracker !== undefined
    if (this.#origin === '') this.#origin = isPlanning ? options.name : (session.peers.contact.link?.name ?? '')
    this.#hasMulticast ||= isPlanning && session.multicast?.isActive === true
    const rates: Record<LimitKind, number> = {
      delivery: session.uploadLimit.bytesPerSec,
      upload: uploadLimit.bytesPerSec,
      download: downloadLimit.bytesPerSec,
      'offsite-upload': offsite.upload.bytesPerSec,
      'offsite-download': offsite.download.bytesPerSec,
      multicast: (this.#hasMulticast && multicast?.settings.rateBytesPerSec) || Infinity,
    }
    for (const kind of RATE_LIMIT_KINDS) {
      // A limit counts from the time at which it was set, because the rate of a delivery or of multicast comes after the session.
      const [lowest, highest] = this.#rates.get(kind) ?? [rates[kind], rates[kind]]
      if (lowest < Infinity) this.#rates.set(kind, [Math.min(lowest, rates[kind]), Math.max(highest, rates[kind])])
    }
  }

  #totals(cpu: CpuFacts): Totals {
    const session = this.#session
    const { uploadLimit, downloadLimit, offsite, multicast, counts } = this.#node
    return {
      ...cpu,
      delivery: session.uploadLimit.spentMs,
      upload: uploadLimit.spentMs,
      download: downloadLimit.spentMs,
      'offsite-upload': offsite.upload.spentMs,
      'offsite-download': offsite.download.spentMs,
      multicast: (1000 * counts['multicast.sentBytes']) / (multicast?.settings.rateBytesPerSec || Infinity),
      receivedBytes: session.receivedBytes,
      multicastBytes: session.intake.multicastBytes,
      reusedBytes: session.reusedBytes,
      sentBytes: session.sentBytes,
      savedReceivedBytes: session.compression.savedReceivedBytes,
      savedSentBytes: session.compression.savedSentBytes,
      diskMs: session.io.behind.ms,
      laneDiskMs: session.lanes.diskMs,
      packets: counts['multicast.sourcePackets'],
      repairPackets: counts['multicast.proactivePackets'] + counts['multicast.repairPackets'],
    }
  }
}
