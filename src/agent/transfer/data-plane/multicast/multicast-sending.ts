/**
 * One multicast session that this node sends: it sends the invitations, fills blocks with the chunks that the receivers lack, and counts
 * the traffic. Each receiver names its missing chunks when it joins. The chunks that a session carries count as handed out and as sent.
 *
 * The session's machine (core/multicast) gets the datagrams across, and `multicast-intake.ts` unpacks the blocks at the receivers.
 */
import { randomBytes } from 'node:crypto'
import { pickGroup } from '../../../../core/multicast/packets/group-addresses.ts'
import { encodeInvitation } from '../../../../core/multicast/packets/invitation.ts'
import type { SenderStatus } from '../../../../core/multicast/packets/session-machine-types.ts'
import { REPEATS_FOR_LATE } from '../../../../core/multicast/payload/needs.ts'
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { keyIdOf } from '../../multicast/session/session-cipher.ts'
import type { SenderHandle } from '../../multicast/session/session-client.ts'
import type { SenderEvent } from '../../multicast/session/session-protocol.ts'
import type { ReachedNode } from '../plane-types.ts'
import { CompressedBlocks } from './compressed-blocks.ts'
import type { BlockSource } from './multicast-blocks.ts'
import type { OriginHost } from './multicast-hosts.ts'

/** The number of source symbols in a block. Larger blocks need less parity for the same loss. */
const BLOCK_SYMBOLS = 200
/** Above this much parity per source packet, a network counts as so lossy that TCP is slow. */
const LOSSY_SHARE = 0.05
const SALT_BYTES = 16
/**
 * The longest wait for all receivers where the swarm is slow, ms. Their joins queue behind the swarm's last runs, and each latecomer makes
 * the session repeat what it has sent.
 */
const GATHER_MS = 1500

export interface SendingOwner {
  /** The swarm was measured and found slow, so a latecomer gets its earlier chunks from the session too. */
  readonly isSwarmSlow: boolean
  /** The session has taken a block of this length, before compression. Blocks count only once a receiver has heard the session. */
  readonly took: (bytes: number) => void
  /** A receiver did not get the chunks that the session was to bring. */
  readonly dropped: (name: string) => void
  /** A receiver could not keep up with the others. It is dropped too. */
  readonly outpaced: (name: string) => void
  readonly served: (name: string) => void
  /** The set of receivers that hear the session has changed. */
  readonly reached: () => void
  readonly over: () => void
}

/** One session under way. */
export class Sending {
  readonly #host: OriginHost
  readonly #owner: SendingOwner
  readonly #sessionId: string = randomBytes(8).toString('hex')
  readonly #salt: Uint8Array = randomBytes(SALT_BYTES)
  readonly #key: Uint8Array | undefined
  readonly #datagramBytes: number
  readonly #group: string
  readonly #startedAt: number
  readonly #handle: SenderHandle
  /** The receivers that were invited and have not left since. */
  readonly #invited: Set<string> = new Set()
  readonly #joined: Set<string> = new Set()
  /** The receivers that are known to hear the session. */
  readonly reached: Set<string> = new Set()
  /** The receivers that have heard the session at any time. The session's rate is remembered for them. */
  readonly #heard: Set<string> = new Set()
  readonly #left: Map<string, string> = new Map()
  #waiting: string[] = []
  #control: { readonly address: string; readonly controlPort: number } | undefined
  #source: BlockSource | undefined
  #blocks: CompressedBlocks | undefined
  #wanted = 0
  #isFilling = false
  /** Set if `fill` was called while a fill was running, so that another one has to follow. */
  #isFillDue = false
  #isEnding = false
  #isOver = false
  /** The session's totals at its last report. */
  readonly #last = { sentBytes: 0, sourcePackets: 0, proactivePackets: 0, repairPackets: 0 }
  /** This session's part of its content's limit. */
  #limitBytesPerSec = Infinity
  #isLow = false
  #endFlush: (() => void) | undefined

  constructor(host: OriginHost, nodes: readonly ReachedNode[], owner: SendingOwner) {
    this.#host = host
    this.#owner = owner
    this.#key = host.key()
    this.#startedAt = host.now()
    const { settings } = host
    const first = nodes[0]!
    const reachedBytes = Math.min(...nodes.map(({ datagramBytes }) => datagramBytes))
    this.#datagramBytes = settings.datagramBytes > 0 ? Math.min(settings.datagramBytes, reachedBytes) : reachedBytes
    this.#group = pickGroup(this.#sessionId, 'ssm', first.family, host.sessions.groups())!
    this.#waiting = nodes.map(({ name }) => name)
    for (const name of this.#waiting) this.#invited.add(name)
    this.#handle = host.sessions.send(
      {
        parameters: { sessionId: this.#sessionId, datagramBytes: this.#datagramBytes, blockSymbols: BLOCK_SYMBOLS },
        salt: this.#salt,
        key: this.#key,
        group: this.#group,
        port: settings.port,
        ttl: settings.ttl,
        gatherMs: owner.isSwarmSlow ? GATHER_MS : undefined,
        interface: first.interface,
        family: first.family,
        mode: settings.mode,
        // In the other modes it is a limit, which `shareChanged` applies.
        rateBytesPerSec: settings.mode === 'fixed' ? settings.rateBytesPerSec : 0,
        knownBytesPerSec: host.findings.about('rate', this.#waiting),
      },
      { event: (event) => this.#event(event), failed: (error) => this.#failed(error) },
    )
    host.shares.add(this, host.now())
  }

  has(name: string): boolean {
    return this.#invited.has(name)
  }

  /** Whether parity and repairs are a large share of the traffic. */
  get isLossy(): boolean {
    const { sourcePackets, proactivePackets, repairPackets } = this.#last
    return proactivePackets + repairPackets > LOSSY_SHARE * sourcePackets
  }

  /** Whether the session has room for a block, and the content has none ready. */
  get isWaiting(): boolean {
    return this.#wanted > 0 && (this.#isEnding || !this.#isFilling)
  }

  /** Invites more receivers. Those that cannot take the session's long datagrams or compressed blocks stay with the swarm. */
  invite(nodes: readonly ReachedNode[]): void {
    if (this.#isEnding) return
    const isCompressed = this.#blocks?.hasCompressed === true
    const fits = ({ name, datagramBytes }: ReachedNode): boolean =>
      datagramBytes >= this.#datagramBytes && (!isCompressed || this.#host.takesCompressed(name))
    const names = nodes.filter(fits).map(({ name }) => name)
    if (names.length === 0) return
    for (const name of names) this.#invited.add(name)
    this.#waiting.push(...names)
    this.#inviteWaiting()
  }

  limit(bytesPerSec: number): void {
    this.#limitBytesPerSec = bytesPerSec
    this.shareChanged()
  }

  setLow(isLow: boolean): void {
    if (isLow !== this.#isLow && !this.#isOver) this.#handle.setLow(isLow)
    this.#isLow = isLow
  }

  shareChanged(): void {
    if (!this.#isOver) this.#handle.limit(Math.min(this.#limitBytesPerSec, this.#host.shares.bytesPerSec, this.#host.maxBytesPerSec()))
  }

  stop(): void {
    this.#endFlush?.()
    this.#isOver = true
    this.#host.shares.remove(this)
    this.#handle.stop()
  }

  /** Ends the session before the content's end. Its receivers keep their chunks, and ask the swarm for the others. */
  withdraw(): void {
    this.#isEnding = true
    this.#handle.stop()
  }

  /** Gives the session the blocks that it wants, as far as there is something to send. */
  fill(): void {
    if (this.#isOver || this.#blocks === undefined) return
    this.#isFillDue = this.#isFilling
    if (this.#isFilling) return
    this.#isFilling = true
    this.#fillAll(this.#blocks).then(
      () => {
        this.#isFilling = false
        if (this.#isFillDue) this.fill()
      },
      // When a chunk cannot be read, the receivers are told that the session is over, and they ask the swarm instead.
      (error: unknown) => this.#unreadable(error),
    )
  }

  async #fillAll(blocks: CompressedBlocks): Promise<void> {
    this.#endFlush?.()
    this.#endFlush = undefined
    while (this.#wanted > 0 && !this.#isOver && !this.#isEnding) {
      const block = await blocks.next()
      if (this.#isOver) return
      if (block.payload !== undefined) {
        this.#wanted--
        const { savedBytes = 0 } = block
        if (savedBytes > 0) this.#host.saved(savedBytes)
        if (this.#heard.size > 0) this.#owner.took(block.payload.length + savedBytes)
        this.#handle.block(block.payload)
        continue
      }
      if (block.isEnd) {
        this.#isEnding = true
        return this.#handle.end()
      }
      // A partly filled block waits briefly for more from a slow source.
      if (block.retryMs !== undefined) this.#endFlush = this.#host.after(block.retryMs, () => this.fill())
      return
    }
  }

  #unreadable(error: unknown): void {
    const { code, message } = asPolycastError(error)
    this.#host.log('warn', `a multicast session was ended since the content cannot be read: ${message}`, {
      logCode: 'multicast-content-unreadable',
      session: this.#sessionId,
      code,
    })
    this.withdraw()
  }

  #event(event: SenderEvent): void {
    if (this.#isOver) return
    switch (event.type) {
      case 'open':
        this.#control = event
        this.#source = this.#host.blocks(event.maxPayloadBytes)
        this.#blocks = new CompressedBlocks(this.#source, this.#host.compressor, event.maxPayloadBytes)
        return this.#inviteWaiting()
      case 'want-blocks':
        this.#wanted += event.count
        return this.fill()
      case 'joined':
        this.#joined.add(event.name)
        this.#left.delete(event.name)
        this.#source?.joined(event.name, event.app, this.isLossy || this.#owner.isSwarmSlow)
        return this.fill()
      case 'reached':
        this.reached.add(event.name)
        this.#heard.add(event.name)
        return this.#owner.reached()
      case 'gone':
        return this.#gone(event.name, event.reason)
      case 'sent':
        return this.#count(event.status, event.sentBytes)
      case 'finished':
        this.#count(event.status, event.sentBytes)
        return this.#finished(event.reason, event.status)
    }
  }

  #gone(name: string, reason: string): void {
    this.#source?.left(name)
    this.#joined.delete(name)
    this.#left.set(name, reason)
    if (this.reached.delete(name)) this.#owner.reached()
    if (reason === 'complete' || reason === 'left') return
    this.#host.log('info', 'a multicast session: a receiver was expelled', { session: this.#sessionId, member: name, reason })
    this.#invited.delete(name)
    if (reason === 'slow') this.#owner.outpaced(name)
    this.#owner.dropped(name)
  }

  #inviteWaiting(): void {
    if (this.#control === undefined || this.#waiting.length === 0) return
    const names = this.#waiting.splice(0)
    this.#blocks!.isOn &&= names.every((name) => this.#host.takesCompressed(name))
    const invitation = encodeInvitation({
      sessionId: this.#sessionId,
      datagramBytes: this.#datagramBytes,
      blockSymbols: BLOCK_SYMBOLS,
      group: this.#group,
      groupPort: this.#host.settings.port,
      sender: this.#control.address,
      controlPort: this.#control.controlPort,
      invited: this.#invited.size,
      salt: this.#salt,
      keyId: this.#key === undefined ? new Uint8Array(0) : keyIdOf(this.#key),
      app: this.#owner.isSwarmSlow ? Uint8Array.of(REPEATS_FOR_LATE) : new Uint8Array(0),
    })
    const told = names.filter((name) => this.#host.invite(name, invitation))
    for (const name of names) if (!told.includes(name)) this.#invited.delete(name)
    this.#handle.invited(told)
    this.#host.log('info', 'a multicast session: receivers were invited', {
      session: this.#sessionId,
      group: this.#group,
      datagramBytes: this.#datagramBytes,
      invited: told,
    })
  }

  #count(status: SenderStatus, sentBytes: number): void {
    const { counts, findings, shares, sent, now } = this.#host
    if (status.foundBytesPerSec !== undefined) findings.keep('rate', status.foundBytesPerSec, this.#heard)
    const newBytes = sentBytes - this.#last.sentBytes
    for (const key of ['sentBytes', 'sourcePackets', 'proactivePackets', 'repairPackets'] as const) {
      const total = key === 'sentBytes' ? sentBytes : status[key]
      counts[`multicast.${key}`] += total - this.#last[key]
      this.#last[key] = total
    }
    sent(newBytes)
    shares.sent(this, newBytes, now())
  }

  #failed(error: PolycastError): void {
    if (this.#isOver) return
    this.#host.log('warn', `a multicast session failed, and the swarm takes over: ${error.message}`, {
      logCode: 'multicast-sending-failed',
      session: this.#sessionId,
      code: error.code,
    })
    for (const name of this.#invited) this.#owner.dropped(name)
    this.#over()
  }

  #finished(reason: string, status: SenderStatus): void {
    const left = [...this.#left].filter(([, why]) => why !== 'complete' && why !== 'left').map(([name, why]) => `${name}: ${why}`)
    this.#host.log('info', 'a multicast session ended', {
      session: this.#sessionId,
      reason,
      durationMs: Math.round(this.#host.now() - this.#startedAt),
      receivers: this.#joined.size + [...this.#left.values()].filter((why) => why === 'complete').length,
      ...(left.length === 0 ? {} : { leftToSwarm: left }),
      sentBytes: this.#last.sentBytes,
      payloadBytes: status.payloadBytes,
      repairPackets: status.repairPackets,
      proactivePackets: status.proactivePackets,
      sourcePackets: status.sourcePackets,
      rateMbit: Math.round(status.rateBytesPerSec / 125_000),
      grttMs: Math.round(status.grttMs * 100) / 100,
      nacks: status.nacks,
    })
    // Beacons use another range of groups, so they can pass a switch that drops this one.
    if (this.#heard.size === 0 && this.#joined.size + this.#left.size > 0 && status.sourcePackets > 0)
      this.#host.log('warn', `receivers have joined a multicast session, but none has heard its group ${this.#group}`, {
        logCode: 'multicast-unheard',
        session: this.#sessionId,
      })
    // Receivers that still lack chunks get them by the swarm. None of them is invited to the next session at once.
    for (const name of this.#invited)
      if (this.#left.get(name) === 'complete') this.#owner.served(name)
      else this.#owner.dropped(name)
    this.#over()
  }

  #over(): void {
    this.#isOver = true
    this.#endFlush?.()
    this.#host.shares.remove(this)
    this.#owner.over()
  }
}
