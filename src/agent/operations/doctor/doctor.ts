/**
 * The doctor behind the API. First gossip examines the members (`examiner.ts`). Then the ports for deliveries are tried
 * in both directions: this node connects to each member, and asks it by gossip to connect back. This is needed because gossip has its own
 * ports, and a firewall may allow only those.
 *
 * In a secured cluster this node also introduces itself to the members, which shows revoked certificates and wrong clocks.
 *
 * Link speeds are not measured here. Members report how fast their links carried the last deliveries.
 */
import { asPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import type { PortAnswer } from '../../transfer/data-plane/data-plane.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { DoctorReport, Finding, FindingCode } from '../../cluster/gossip/examination/findings.ts'
import { DOCTOR_QUERY } from '../../cluster/gossip/examination/doctor-query.ts'
import { isPresentProblem } from '../../cluster/gossip/examination/present-problem.ts'
import type { IncomingQuery } from '../../cluster/gossip/gossip.ts'
import { swarmAddressOf, type Member } from '../../cluster/membership/member.ts'
import {
  decodeQuestion,
  decodeReply,
  encodeQuestion,
  encodeReply,
  type FullDisk,
  type Question,
  type Reply,
  type ToldRate,
} from './consultation.ts'
import { damagedAgoMs, damageFindings } from './damaged-stores.ts'
import { diskFindings } from './full-disks.ts'
import { closedToAll, isClosedToAll, notReached, portFindings, threadBlocked, transfersDown } from './port-findings.ts'
import { hearsTransferGroup, tryTransferGroup } from './transfer-group.ts'
import { diskFaultFindings } from './write-probe.ts'
import type { FullExamination, FullReport, LinkSpeed, PortTrial } from './report.ts'
import { INTEREST_MS, machineSpeeds, slowLinks } from './slow-links.ts'
import { lastYielded, withoutYielded } from './yielded-links.ts'
import { askStanding, type DoctorTrust } from './introductions.ts'
import { withStanding } from './standing-findings.ts'
import { examineOwnLink, examineThroughSeeds, withClocks, type OutboundGossip, type ReportedClock } from './outbound-findings.ts'

/** Timeouts: for a connection, for a reply that waits for a connection, and for a reply that waits for nothing. */
const TRY_MS = 4000
const ASK_MS = 6000
const ASK_LINKS_MS = 1500
/** The room for member names in one query. A Serf query has 1024 bytes for all its fields. */
const MAX_NAMES_BYTES = 500
/** The most connection attempts that run at once on behalf of other members. */
const MAX_ASKED = 32
/** The most links in a report, and the most receivers. */
const MAX_LINKS = 256

/** These findings already explain why a member is unreachable, so its port for deliveries is not tried. */
const EXPLAINED: readonly FindingCode[] = [
  'another-node',
  'behind-nat',
  'host-gone',
  'inbound-blocked',
  'no-gossip',
  'path-blocked',
  'process-gone',
  'process-stalled',
  'tcp-blocked',
]

type DoctorGossip = Pick<GossipClient, 'doctor' | 'members' | 'query' | 'respond'> & OutboundGossip
type DoctorDataPlane = Pick<AgentDataPlane, 'awake' | 'linkRates' | 'swarmPort' | 'transferFacts' | 'tryPort'>

/** The troubles of this machine that the network does not show. */
export interface OwnTroubles {
  /** An error for each thread that is blocked in a system call. */
  readonly blockages: () => readonly PolycastError[]
  readonly fullDisk: () => Promise<FullDisk | undefined>
  /** The errno of a write to the data directory, if its disk is read-only or fails. */
  readonly diskFault?: () => Promise<string | undefined>
  readonly logCodes?: () => Parameters<typeof damagedAgoMs>[0]
  /** The reason why no seed can dial this node, if the agent has found one. */
  readonly reachProblem?: () => PolycastError | undefined
  /** The clocks that members have reported. */
  readonly inventory?: () => Promise<readonly ReportedClock[]>
}

export class Doctor {
  readonly #own: OwnTroubles
  readonly #gossip: DoctorGossip
  readonly #dataPlane: DoctorDataPlane
  readonly #trust: (() => Promise<DoctorTrust>) | undefined
  /** Running connection attempts, by the name of the member that asked. */
  readonly #asked: Map<string, Promise<PortAnswer>> = new Map()
  #isListening = false

  /** `trust` is given in a secured cluster. */
  constructor(gossip: DoctorGossip, dataPlane: DoctorDataPlane, own: OwnTroubles, trust?: () => Promise<DoctorTrust>) {
    this.#own = own
    this.#trust = trust
    this.#gossip = gossip
    this.#dataPlane = dataPlane
  }

  /** Examines a member or an address, or this node and its members; takes some seconds. */
  async examine(target?: string): Promise<FullReport> {
    // Trust files that were damaged after the start must not stop the examination of the network. Renewal logs that fault.
    const trust = await this.#trust?.().catch(() => undefined)
    const { self } = this.#gossip
    const named = this.#gossip.members().find(({ name }) => name === target && name !== self.name)
    const isThroughSeeds = (self.outbound ?? named?.outbound) !== undefined
    const gossiped = isThroughSeeds ? Promise.resolve(this.#withoutGossip(named)) : this.#gossip.doctor(target)
    const [report, multicast, standing, through] = await Promise.all([
      gossiped.then((found) => this.#examineDeliveries(found, target)),
      gossiped.then((found) => this.#examineMulticast(found)),
      trust && askStanding(trust, this.#gossip, gossiped),
      target === undefined || isThroughSeeds
        ? examineThroughSeeds(this.#gossip, named, (member, bytes) => this.#try(member, bytes))
        : undefined,
    ])
    const { examined: linked = [], skipped = 0 } = through ?? {}
    // Seeds that do not answer have findings of their own.
    const clocks = self.outbound === undefined && linked.length > 0 ? await this.#own.inventory?.().catch(() => []) : []
    const examined = withClocks(linked, clocks ?? [])
    // Gossip may still remember a member from before it became outbound. Its entry is replaced by the examination through the seeds.
    const others = report.examined.filter(({ name }) => examined.every((one) => one.name !== name))
    const whole = { ...report, multicast, examined: [...others, ...examined], skipped: report.skipped + skipped }
    const judged = standing === undefined ? whole : withStanding(whole, standing)
    // A node that no seed can dial may list only neighbours or nobody, and then the examination finds nothing.
    const isWell = judged.examined.every(({ findings }) => !findings.some(isPresentProblem))
    const problem = isWell ? this.#own.reachProblem?.() : undefined
    return problem === undefined ? judged : withOwnFindings(judged, [notReached(problem)])
  }

  /** The report that stands in for gossip's, if this node or the target does not gossip. */
  #withoutGossip(target: Member | undefined): DoctorReport {
    const examined = target === undefined ? [examineOwnLink(this.#gossip)] : []
    return { node: this.#gossip.self.name, examined, skipped: 0, multicast: undefined }
  }

  async #examineMulticast({ node, multicast }: DoctorReport): Promise<DoctorReport['multicast']> {
    if (multicast === undefined) return undefined
    const found = await tryTransferGroup(node, multicast, (question, members) => this.#ask(question, batchesOf(members)[0], ASK_MS))
    return { ...multicast, findings: [...multicast.findings, ...found] }
  }

  async #examineDeliveries(report: DoctorReport, target: string | undefined): Promise<FullReport> {
    report = withOwnFindings(report, diskFindings(this.#gossip.self.name, await this.#own.fullDisk()))
    report = withOwnFindings(report, diskFaultFindings(this.#gossip.self.name, await this.#own.diskFault?.()))
    report = withOwnFindings(report, damageFindings(this.#gossip.self.name, this.#damage().damagedAgoMs))
    const failure = await this.#startFailure()
    if (failure !== undefined) {
      // A report about one target has no place for a finding about this node.
      if (!report.examined.some(({ status }) => status === 'self')) throw failure
      return {
        ...withOwnFindings(report, [transfersDown(this.#gossip.self.name, failure.message, failure.advice)]),
        links: [],
        receivers: [],
      }
    }
    report = withOwnFindings(
      report,
      this.#own.blockages().map((error) => threadBlocked(this.#gossip.self.name, error)),
    )
    const members = new Map(this.#gossip.members().map((member) => [member.name, member]))
    const tried = report.examined.flatMap(({ name, status, findings }) => {
      const member = members.get(name)
      const isExplained = findings.some(({ code }) => EXPLAINED.includes(code))
      // Gossip may still list a member that has become outbound. Such a member is examined through its seed, and tries nobody's port.
      if (member?.outbound !== undefined) return []
      return status !== 'alive' || member === undefined || member.swarmPort === 0 || isExplained ? [] : [member]
    })
    // Other members may know the target's speed even if this node has sent it nothing.
    const meant = target === undefined ? undefined : report.examined.find(({ status }) => status !== 'self')?.name
    const [to, replies, told, own, ownOutpaced, ownYielded] = await Promise.all([
      Promise.all(tried.map((member) => this.#try(member))),
      this.#askAll(tried),
      meant === undefined || !members.has(meant) ? new Map<string, Reply>() : this.#ask({ links: meant }, undefined, ASK_LINKS_MS),
      this.#rates(),
      this.#outpaced(),
      this.#yielded(),
    ])
    const trials = new Map(
      tried.map(({ name, swarmPort }, at) => [name, { port: swarmPort, to: to[at]!, from: wayBack(replies.get(name)) }]),
    )
    const all = [[this.#gossip.self.name, { links: own, ...ownYielded }] as const, ...replies, ...told]
    const links = all.flatMap(([name, reply]) => speedsOf(name, reply))
    const outpaced = new Set([...ownOutpaced, ...[...replies.values(), ...told.values()].flatMap((reply) => reply.outpaced ?? [])])
    // Judge by all links, also those that the report has no room for: a machine is at least as fast as its fastest link.
    const slow = slowLinks(withoutYielded(slowestFirst(links, undefined), new Map<string, Reply>(all), Date.now()), Date.now(), outpaced)
    const wanted = slowestFirst(links, meant)
    const examined = this.#judge(report, members, trials, replies).map((one) => {
      const finding = slow.machines.get(one.name) ?? (one.status === 'self' ? slow.shared : undefined)
      return finding === undefined ? one : { ...one, findings: [...one.findings, finding] }
    })
    return { ...report, examined, links: wanted.slice(0, MAX_LINKS), receivers: machineSpeeds(wanted, 'to').slice(0, MAX_LINKS) }
  }

  #judge(
    { examined }: DoctorReport,
    members: ReadonlyMap<string, Member>,
    trials: ReadonlyMap<string, PortTrial>,
    replies: ReadonlyMap<string, Reply>,
  ): readonly FullExamination[] {
    const { name, address } = this.#gossip.self
    const self = { name, address, port: this.#dataPlane.swarmPort }
    const isClosed = isClosedToAll([...trials.values()])
    return examined.map((one): FullExamination => {
      if (one.status === 'self') {
        const asked = [...trials].map(([member, { from }]) => ({ name: member, from }))
        return isClosed ? { ...one, findings: [...one.findings, closedToAll(self, asked)] } : one
      }
      const trial = trials.get(one.name)
      if (trial === undefined) return one
      const { down, disk, diskFault, damagedAgoMs: agoMs } = replies.get(one.name) ?? {}
      const findings = [
        ...one.findings,
        ...diskFindings(one.name, disk),
        ...diskFaultFindings(one.name, diskFault),
        ...damageFindings(one.name, agoMs),
      ]
      if (down !== undefined) return { ...one, findings: [...findings, transfersDown(one.name, down)], deliveries: trial }
      const member = { name: one.name, address: members.get(one.name)!.address, port: trial.port }
      const seen = isClosed ? { ...trial, from: NO_ANSWER } : trial
      return { ...one, findings: [...findings, ...portFindings(self, member, seen)], deliveries: trial }
    })
  }

  /** Starts the thread for transfers, and returns the error if it cannot start or is blocked. */
  #startFailure(): Promise<PolycastError | undefined> {
    return this.#dataPlane.awake().then(() => undefined, asPolycastError)
  }

  #try(member: Member, bytes?: number): Promise<PortAnswer> {
    return this.#dataPlane.tryPort(swarmAddressOf(member), member.name, TRY_MS, bytes)
  }

  async #rates(): Promise<ToldRate[]> {
    const rates = await this.#dataPlane.linkRates()
    return rates.map(({ at, ...rate }) => ({ ...rate, agoMs: Math.max(0, Date.now() - at) }))
  }

  /** The receivers that could not keep up with this node's last multicast, if that was recent. */
  async #outpaced(): Promise<readonly string[]> {
    const sent = (await this.#dataPlane.transferFacts()).filter(({ multicast, begunAt }) => multicast && Date.now() - begunAt < INTEREST_MS)
    return sent.toSorted((a, b) => b.begunAt - a.begunAt)[0]?.multicast?.outpaced ?? []
  }

  #damage(): Pick<Reply, 'damagedAgoMs'> {
    const agoMs = damagedAgoMs(this.#own.logCodes?.() ?? [])
    return agoMs === undefined ? {} : { damagedAgoMs: agoMs }
  }

  async #yielded(): Promise<Pick<Reply, 'yieldedAgoMs'>> {
    return lastYielded(await this.#dataPlane.transferFacts(), Date.now())
  }

  // ---- asking ----

  /** Asks members to try this node's port and to report their links. */
  async #askAll(members: readonly Member[]): Promise<ReadonlyMap<string, Reply>> {
    const batches = batchesOf(members.map(({ name }) => name))
    const replies = await Promise.all(batches.map((nodes) => this.#ask({ port: true, links: true }, nodes, ASK_MS)))
    return new Map(replies.flatMap((some) => [...some]))
  }

  /** Asks the named members, or all. Resolves when the named ones have answered, or at the timeout. */
  async #ask(question: Question, nodes: readonly string[] | undefined, timeoutMs: number): Promise<ReadonlyMap<string, Reply>> {
    const replies = new Map<string, Reply>()
    const done = new AbortController()
    const filters = nodes === undefined ? [] : [{ type: 'nodes', nodes } as const]
    await this.#gossip.query(
      DOCTOR_QUERY,
      encodeQuestion(question),
      { filters, relayFactor: 2, timeoutMs },
      (reply) => {
        if (reply.type !== 'response') return
        replies.set(reply.from, decodeReply(reply.payload))
        if (replies.size === nodes?.length) done.abort()
      },
      done.signal,
    )
    return replies
  }

  // ---- being asked ----

  /** Answers the query of another member's doctor. */
  async answer({ id, from, payload }: IncomingQuery): Promise<void> {
    const question = decodeQuestion(payload)
    const member = this.#gossip.members().find(({ name }) => name === from)
    if (question === undefined || member === undefined) return
    if (question.hear !== undefined) return this.#gossip.respond(id, encodeReply(await this.#listen(question.hear)))
    const [failure, disk, diskFault] =
      question.port === true ? await Promise.all([this.#startFailure(), this.#own.fullDisk(), this.#own.diskFault?.()]) : []
    if (failure !== undefined)
      return this.#gossip.respond(id, encodeReply({ down: failure.message, disk, diskFault: diskFault || undefined }))
    const port = question.port === true ? await this.#tryFor(member) : undefined
    const { links: asked } = question
    const [rates, outpaced] = asked === undefined ? [[], []] : await Promise.all([this.#rates(), this.#outpaced()])
    // The other links show whether only the named member was slow.
    const first = asked === true ? from : asked
    const links = asked === true || rates.some((rate) => rate.member === asked) ? slowestOf(rates, first) : []
    if (port === undefined && (disk ?? diskFault) === undefined && links.length === 0 && outpaced.length === 0) return
    await this.#gossip.respond(
      id,
      encodeReply({
        port,
        disk,
        diskFault: diskFault || undefined,
        links,
        outpaced,
        ...this.#damage(),
        ...(await this.#yielded()),
      }),
    )
  }

  /** One trial at a time, because each takes one of the system's few memberships of groups. */
  async #listen(trial: NonNullable<Question['hear']>): Promise<Reply> {
    if (this.#isListening) return {}
    this.#isListening = true
    const heard = await hearsTransferGroup(trial).finally(() => (this.#isListening = false))
    return heard === undefined ? {} : { heard }
  }

  /** Tries the asker's port. Returns undefined if too many attempts are running, or the member has no port for deliveries. */
  async #tryFor(member: Member): Promise<PortAnswer | undefined> {
    const running = this.#asked.get(member.name)
    if (running !== undefined || member.swarmPort === 0 || this.#asked.size >= MAX_ASKED) return running
    const trying = this.#try(member).finally(() => this.#asked.delete(member.name))
    this.#asked.set(member.name, trying)
    return trying
  }
}

const NO_ANSWER: PortTrial['from'] = { result: 'unknown', reason: 'it did not answer in time' }

function wayBack(reply: Reply | undefined): PortTrial['from'] {
  if (reply === undefined) return NO_ANSWER
  if (reply.down !== undefined) return { result: 'unknown', reason: 'its thread for transfers cannot start' }
  return reply.port ?? { result: 'unknown', reason: 'its version does not support this check' }
}

/** Sorts the link to one member first, then the others from the slowest up. */
function slowestOf(rates: readonly ToldRate[], first: string | undefined): ToldRate[] {
  const weight = ({ member, bytesPerSec }: ToldRate): number => (member === first ? -1 : bytesPerSec)
  return rates.toSorted((a, b) => weight(a) - weight(b))
}

function speedsOf(from: string, { links = [] }: Reply): LinkSpeed[] {
  return links.map(({ member, bytesPerSec, bytes, agoMs }) => ({
    from,
    to: member,
    bytesPerSec,
    bytes,
    at: Math.round(Date.now() - agoMs),
  }))
}

/** The target's links, or all, slowest first. Duplicates are dropped: a member may have reported a link twice. */
function slowestFirst(links: readonly LinkSpeed[], target: string | undefined): LinkSpeed[] {
  const wanted = links.filter(({ from, to }) => target === undefined || from === target || to === target)
  const each = new Map(wanted.map((link) => [JSON.stringify([link.from, link.to]), link]))
  return [...each.values()].toSorted((a, b) => a.bytesPerSec - b.bytesPerSec)
}

function batchesOf(names: readonly string[]): string[][] {
  const batches: string[][] = []
  let bytes = Infinity
  for (const name of names) {
    const nameBytes = Buffer.byteLength(name) + 3
    if (bytes + nameBytes > MAX_NAMES_BYTES) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)!.push(name)
    bytes += nameBytes
  }
  return batches
}

function withOwnFindings<Report extends DoctorReport>(report: Report, own: readonly Finding[]): Report {
  return {
    ...report,
    examined: report.examined.map((one) => (one.status === 'self' ? { ...one, findings: [...one.findings, ...own] } : one)),
  }
}
