/**
 * Runs the reach protocol in the gossip worker. It drives the machine of `core/multicast/reach` with the clock and each link's sockets,
 * follows the interfaces as they come and go, and publishes the table. Protocol decisions belong in the machine.
 *
 * Gossip events use the same group. `EventGroup` knows which members they reach, and which incoming ones are new.
 *
 * No failure here stops the node. A link that cannot be opened is retried. The doctor reports it, and the links beyond the limit.
 */
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import type { Keyring } from '../../../../core/gossip/codec/keyring.ts'
import { randomBytes } from 'node:crypto'
import { Random } from '../../../../core/lib/random.ts'
import { wellKnownGroups, type WellKnownGroups } from '../../../../core/multicast/packets/group-addresses.ts'
import { isEventDatagram } from '../../../../core/multicast/events/event-datagram.ts'
import { EventGroup, type ReachedMembers } from '../../../../core/multicast/events/event-group.ts'
import { DIRECT_AGAIN_MS } from '../../../../core/multicast/reach/link-reach.ts'
import { ReachMachine } from '../../../../core/multicast/reach/reach-machine.ts'
import {
  REACH_LIMITS,
  REACH_TIMES,
  type LinkReport,
  type PeerView,
  type ReachEntry,
  type ReachInput,
  type ReachOutput,
  type ReachPath,
} from '../../../../core/multicast/reach/reach-types.ts'
import { awakeClock } from '../../../../system/time/clock.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'
import { asPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { followInterfaces } from '../../../../system/network/interface-watch.ts'
import { listInterfaces, readDefaultInterface, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { pause } from '../../../../system/waiting.ts'
import { maxReceiveBufferBytes } from '../sockets/udp-socket.ts'
import { beaconCipher } from './beacon-cipher.ts'
import type { MulticastObservation } from './multicast-observation.ts'
import { chooseLinks, LinkSockets, type ChosenLink } from './reach-links.ts'

export interface ReachServiceOptions {
  readonly name: string
  /** The cluster's name: the label of gossip. */
  readonly cluster: string
  /** Grows with each start of the node, even if the clock was set back in between. Normally it is ms since 1970. */
  readonly run: number
  readonly bind: string
  readonly port: number
  readonly ttl: number
  readonly keyring: Keyring | undefined
  /** The other live members that speak this protocol. */
  readonly members: () => readonly { readonly name: string; readonly address: string }[]
  readonly onTable: (entries: readonly ReachEntry[]) => void
  /** Called after each change with the members that events reach, and whether their links are lossless. */
  readonly onReached: (reached: ReachedMembers & { readonly isLossless: boolean }) => void
  /** Called with another member's event. The callback owns the bytes. */
  readonly onEvent: (content: Uint8Array) => void
  readonly log: LogFunction
}

/** Time between two attempts to open a failing link. */
const REOPEN_MS = 3000
/** Changes of the table within this time are published together. */
const GATHER_MS = 50
/** Changes of the members within this time are handled together. */
const MEMBERS_MS = 100
/** Both take work for every member. So a large cluster waits this long per member, and spends no more on them a second than a small one. */
const GATHER_MS_PER_MEMBER = 5
/** The longest such wait. */
const MAX_GATHER_MS = 10_000
/** The doctor waits this long for the members' answers, so that each can send two. It looks for them at the shorter interval. */
const ANSWERS_MS = DIRECT_AGAIN_MS + 1500
const ANSWERS_STEP_MS = 250
/** More members than this spread their answers over a long time, and some answers get lost. Then only a silent majority counts. */
const MAX_AWAITED = 64

export class ReachService {
  readonly #options: ReachServiceOptions
  readonly #machine: ReachMachine
  readonly #driver: MachineDriver<ReachInput, ReachOutput>
  readonly #events: EventGroup
  readonly #groups: WellKnownGroups
  #reachedMembers = 0
  #memberCount = 0
  /** Until then a delivery waits for the table, so changes are not held back. */
  #wantedUntil = -Infinity
  readonly #sockets: Map<string, LinkSockets> = new Map()
  /** Links that could not be opened, and why. */
  readonly #problems: Map<string, { readonly chosen: ChosenLink; readonly error: PolycastError }> = new Map()
  /** The addresses of the links beyond the limit. */
  #unused: readonly NetworkInterface[] = []
  #hasToldUnused = false
  #tableTimer: NodeJS.Timeout | undefined
  #membersTimer: NodeJS.Timeout | undefined
  #reopenTimer: NodeJS.Timeout | undefined
  #stopWatching: () => void = () => undefined
  /** Serialises the handling of interface changes. */
  #opening: Promise<void> = Promise.resolve()
  #isClosed = false

  constructor(options: ReachServiceOptions) {
    this.#options = options
    this.#groups = wellKnownGroups(options.cluster, 'reach')
    const { name, cluster, run } = options
    const node = { name, cluster, run, cipher: beaconCipher(options.keyring) }
    this.#machine = new ReachMachine(node, new Random(randomBytes(16).toString('hex')))
    this.#driver = new MachineDriver(this.#machine, performance, (output) => this.#output(output))
    this.#events = new EventGroup(node)
  }

  /** Opens the links that can be opened. Never rejects. */
  start(): Promise<void> {
    this.#stopWatching = followInterfaces(({ all }) => void this.#follow(all))
    this.membersChanged()
    return this.#follow(listInterfaces())
  }

  /** Members came or went. */
  membersChanged(): void {
    this.#membersTimer ??= setTimeout(() => this.#tellMembers(), this.#gatherMs(MEMBERS_MS))
  }

  /** This node is about to send to many, so the table should be brought up to date. */
  wanted(): void {
    this.#wantedUntil = performance.now() + REACH_TIMES.wantedMs
    if (this.#membersTimer !== undefined) this.#tellMembers()
    if (this.#tableTimer !== undefined) this.#tellTable()
    this.#driver.handle({ type: 'wanted' })
  }

  /** Sends an event of this node to the members that `onReached` last named. The broadcast tree repairs any loss. */
  sendEvent(content: Uint8Array): void {
    const datagram = this.#events.seal(content)
    for (const link of this.#events.links) this.#sockets.get(link)?.send('group', datagram)
  }

  /** All that is known, for the doctor. It first asks the members for reports, which take the same path as a session's feedback. */
  async examine(): Promise<MulticastObservation> {
    const askedAt = performance.now()
    this.wanted()
    for (;;) {
      await pause(awakeClock, ANSWERS_STEP_MS)
      const waitedMs = performance.now() - askedAt
      // A member that had answered just before the request does not repeat that at once.
      const observation = this.#observe(waitedMs + DIRECT_AGAIN_MS)
      if (waitedMs >= ANSWERS_MS || observation.links.every(({ unanswered }) => unanswered.length === 0)) return observation
    }
  }

  #observe(maxAnswerAgeMs: number): MulticastObservation {
    const members = this.#options.members()
    const links = this.#machine.report(performance.now()).flatMap((report) => {
      const sockets = this.#sockets.get(report.link.id)
      if (sockets === undefined) return []
      const { chosen, group, sendError, sent, feedbackPort } = sockets
      const sentPackets = sent.reduce((sum, counters) => sum + counters.sentPackets, 0)
      const unanswered = unansweredOf(report, maxAnswerAgeMs)
      return { ...report, interface: chosen.interface, group, sendError, sentPackets, feedbackPort, unanswered }
    })
    const problems = [...this.#problems.values()].map(({ chosen, error }) => ({ interface: chosen.interface, error }))
    return { port: this.#options.port, links, problems, unused: this.#unused, members, maxReceiveBufferBytes: maxReceiveBufferBytes() }
  }

  stats(): Record<string, number> {
    const { unreadable, repeated } = this.#events.counters
    const { refused, forgotten } = this.#machine.counters
    const stats = {
      links: this.#sockets.size,
      members: this.#reachedMembers,
      refusedBeacons: refused,
      forgottenNodes: forgotten,
      sentPackets: 0,
      sentBytes: 0,
      sendErrors: 0,
      eventLinks: this.#events.links.length,
      unreadableEvents: unreadable,
      repeatedEvents: repeated,
    }
    for (const sent of [...this.#sockets.values()].flatMap((sockets) => sockets.sent)) {
      stats.sentPackets += sent.sentPackets
      stats.sentBytes += sent.sentBytes
      stats.sendErrors += sent.sendErrors
    }
    return stats
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#stopWatching()
    this.#driver.stop()
    for (const timer of [this.#tableTimer, this.#membersTimer, this.#reopenTimer]) clearTimeout(timer)
    await this.#opening
    for (const sockets of this.#sockets.values()) sockets.close()
    this.#sockets.clear()
  }

  // ---- links ----

  #follow(interfaces: readonly NetworkInterface[]): Promise<void> {
    this.#opening = this.#opening.then(() => this.#openLinks(this.#choose(interfaces)))
    return this.#opening
  }

  /** The best links, as many as the machine takes. */
  #choose(interfaces: readonly NetworkInterface[]): ChosenLink[] {
    const { bind, members, log } = this.#options
    const evidence = { members: members().map(({ address }) => address), defaultInterface: readDefaultInterface() }
    const links = chooseLinks(interfaces, bind, evidence)
    const unused = links.splice(REACH_LIMITS.maxLinks)
    this.#unused = unused.map((one) => one.interface)
    // Containers come and go all day, so the log tells of this only once.
    if (unused.length > 0 && !this.#hasToldUnused) {
      this.#hasToldUnused = true
      const fields = { limit: links.length, unused: unused.length, firstUnused: unused[0]!.link.id }
      log('warn', 'this machine has more interfaces than multicast uses', { logCode: 'multicast-too-many-interfaces', ...fields })
    }
    return links
  }

  async #openLinks(chosen: readonly ChosenLink[]): Promise<void> {
    const keys = new Map(chosen.map((one) => [one.link.id, one.key]))
    for (const [id, sockets] of this.#sockets) {
      if (keys.get(id) === sockets.chosen.key) continue
      sockets.close()
      this.#sockets.delete(id)
      this.#options.log('info', 'an interface is gone, has changed, or has made room for a better one', { link: id })
    }
    for (const id of this.#problems.keys()) if (!keys.has(id)) this.#problems.delete(id)
    // Make the machine forget the links that are about to be reopened.
    this.#tellLinks()
    for (const one of chosen) if (!this.#sockets.has(one.link.id) && !this.#isClosed) await this.#openLink(one)
    this.#tellLinks()
    clearTimeout(this.#reopenTimer)
    if (this.#problems.size > 0 && !this.#isClosed) {
      this.#reopenTimer = setTimeout(() => void this.#follow(listInterfaces()), REOPEN_MS)
      this.#reopenTimer.unref()
    }
  }

  async #openLink(chosen: ChosenLink): Promise<void> {
    const { id } = chosen.link
    const { port, ttl, log } = this.#options
    try {
      const sockets = await LinkSockets.open(chosen, {
        groups: this.#groups,
        port,
        ttl,
        onPacket: (path, from, bytes) => this.#packet(id, path, from, bytes),
      })
      this.#problems.delete(id)
      this.#sockets.set(id, sockets)
    } catch (error) {
      const problem = asPolycastError(error)
      if (this.#problems.get(id)?.error.code !== problem.code) {
        const fields = { link: id, code: problem.code, reason: problem.message }
        // A new IPv6 address cannot be bound in its first seconds, while the kernel checks that it is unique.
        if (problem.code === 'multicast-interface-gone') log('info', 'no multicast on an interface yet', fields)
        else log('warn', 'no multicast on an interface', { logCode: 'multicast-interface-unusable', ...fields })
      }
      this.#problems.set(id, { chosen, error: problem })
    }
  }

  #tellLinks(): void {
    if (this.#isClosed) return
    const links = [...this.#sockets.values()].map(({ chosen }) => chosen.link)
    this.#driver.handle({ type: 'links', links })
  }

  // ---- the machine ----

  #packet(link: string, path: ReachPath, from: string, bytes: Uint8Array): void {
    if (isEventDatagram(bytes)) {
      // Accept events only from the group. A datagram sent to this node alone is not multicast.
      const content = path === 'group' && !this.#isClosed ? this.#events.open(bytes) : undefined
      if (content !== undefined) this.#options.onEvent(content)
      return
    }
    this.#driver.handle({ type: 'packet', link, path, from, bytes })
  }

  #gatherMs(leastMs: number): number {
    if (performance.now() < this.#wantedUntil) return leastMs
    return Math.min(Math.max(leastMs, GATHER_MS_PER_MEMBER * this.#memberCount), MAX_GATHER_MS)
  }

  #tellMembers(): void {
    clearTimeout(this.#membersTimer)
    this.#membersTimer = undefined
    const names = this.#options.members().map(({ name }) => name)
    this.#memberCount = names.length
    this.#driver.handle({ type: 'members', names })
    // A new member may be on an interface that was left out.
    if (this.#unused.length > 0) void this.#follow(listInterfaces())
  }

  #tellTable(): void {
    clearTimeout(this.#tableTimer)
    this.#tableTimer = undefined
    const table = this.#machine.table(performance.now())
    this.#reachedMembers = new Set(table.flatMap(({ member, multicastBytes }) => (multicastBytes > 0 ? [member] : []))).size
    this.#options.onTable(table)
    const reached = this.#events.follow(table)
    this.#options.onReached({ ...reached, isLossless: this.#events.links.every((link) => this.#machine.isLossless(link)) })
  }

  #output(output: ReachOutput): void {
    switch (output.type) {
      case 'send': {
        const sockets = this.#sockets.get(output.link)
        if (output.path === 'direct') sockets?.sendTo(output.to, output.bytes)
        else sockets?.send(output.path, output.bytes)
        return
      }
      case 'rejoin': {
        const problem = this.#sockets.get(output.link)?.rejoin()
        if (problem !== undefined)
          this.#options.log('info', 'a group cannot be joined again', { link: output.link, reason: problem.message })
        return
      }
      case 'path': {
        const { link, state, silentMs } = output
        const fields = { interface: link.interface, family: link.family, silentMs }
        if (state === 'blocked')
          this.#options.log('warn', 'multicast does not reach this node: polycast doctor tells more', {
            logCode: 'multicast-blocked',
            ...fields,
          })
        else if (state === 'rejoining') this.#options.log('info', 'multicast stopped; the group is joined again', fields)
        else this.#options.log('debug', `multicast to this node: ${state}`, fields)
        return
      }
      case 'changed':
        this.#tableTimer ??= setTimeout(() => this.#tellTable(), this.#gatherMs(GATHER_MS))
    }
  }
}

function unansweredOf({ link, peers }: LinkReport, maxAnswerAgeMs: number): PeerView[] {
  const asked = peers.filter(({ member, hearsBytes = 0 }) => link.isSending && member !== undefined && hearsBytes > 0)
  const silent = asked.filter(({ answeredAgoMs }) => answeredAgoMs > maxAnswerAgeMs)
  return asked.length <= MAX_AWAITED || 2 * silent.length > asked.length ? silent : []
}
