/**
 * Checks that the running agent can get a delivery. Another member has to list it, and to reach its ports by new connections. That
 * member is a seed unless all seeds are away, since most deliveries start there. It is never an outbound member, which nobody can dial.
 */
import { formatAddress, isLoopback } from '../../../system/network/addresses.ts'
import { asPolycastError, fail, type PolycastError } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { requestReach, type SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { apiOf, hostFacts } from '../config/load.ts'
import type { AgentConfig } from '../config/options.ts'
import { findAgent, listMembers } from './local-agent.ts'
import { changeOrdinaryMark } from './ordinary-mark.ts'
import { hearWitnesses, judgeReach, type Finding, type OwnSide } from './reach-verdict.ts'

const POLL_MS = 250
/** A machine that has just started is known to the members within this time. */
const MAX_MEETING_MS = 15_000
/** A fault is believed only if it lasts this long and shows twice. An agent may first have to renew its certificate. */
const CONFIRM_MS = 5000
/** The only seed waits this long for its members after a start. */
const LONE_SEED_MS = 2000
/** How long to wait for a standing link. If the machine used to gossip, a seed accepts its link only after gossip lists it as gone. */
const MAX_LINKING_MS = 25_000
const MAX_ASKED = 3
/** The agent leaves the decision to this command for so long after a fault. If both restarted it, they would get in each other's way. */
const HOLD_MS = 60_000

export interface ReachOrder {
  readonly config: AgentConfig
  readonly name: string
  /** The seeds to ask while the agent knows no member. */
  readonly seeds: readonly SwarmPlace[]
  /** Whether this machine is a cluster's only seed, which needs no other member. */
  readonly mayBeAlone: boolean
  /** Whether the agent was restarted, so that members it knew before may still be about to appear. */
  readonly isRestarted: boolean
  /** The configuration file and the log, in words. */
  readonly file: string
  readonly log: string
}

export interface Reach {
  /** The members that the agent lists, itself included. */
  readonly members: readonly Member[]
  /** The member that has reached this machine. */
  readonly reachedBy?: string
  readonly problem?: PolycastError
  /** Set if a seed that this machine has reached cannot connect back to it. */
  readonly isUndialled?: boolean
}

/** Rejects only if `signal` aborts. */
export async function checkReach(order: ReachOrder, signal: AbortSignal): Promise<Reach> {
  const { config, name, file, log } = order
  const { interfaceAddresses: interfaces } = hostFacts(process.env)
  const startedAt = performance.now()
  for (let faults = 0; ; await pause(awakeClock, POLL_MS, signal)) {
    signal.throwIfAborted()
    const members = await listMembers(config)
    const self = members.find((member) => member.name === name)
    const others = members.filter((member) => member !== self && member.status === 'alive' && canTryPorts(member))
    const finding: Finding =
      self === undefined
        ? { problem: fail('agent-not-started', { reason: `it no longer answers at ${apiOf(config)}`, log }), isFinding: false }
        : await askMembers(order, { ...self, interfaces, file }, members, signal)
    signal.throwIfAborted()
    const tookMs = performance.now() - startedAt
    if ('reachedBy' in finding) {
      // A remembered seed may answer before the agent has its list of members. The next round reads that list.
      if (others.length > 0 || tookMs > MAX_MEETING_MS) return { members, ...finding }
      continue
    }
    const isAlone = self !== undefined && others.length === 0 && order.mayBeAlone && !finding.isFinding
    if (isAlone && (!order.isRestarted || tookMs > LONE_SEED_MS)) return { members }
    // If the mark cannot be written, the agent cannot write that of an outbound member either.
    if (finding.isFinding && finding.isUndialled === true)
      await changeOrdinaryMark(config.dataDirectory, { heldUntil: Date.now() + HOLD_MS }).catch(() => undefined)
    faults = finding.isFinding ? faults + 1 : 0
    if ((faults > 1 && tookMs > CONFIRM_MS) || tookMs > MAX_MEETING_MS)
      return { members, problem: finding.problem, isUndialled: finding.isUndialled === true }
  }
}

/**
 * Like `checkReach`, but for an outbound member, which can get deliveries once it has its link to a seed. Rejects only if `signal` aborts.
 */
export async function checkLink({ config, log }: ReachOrder, signal: AbortSignal): Promise<Reach> {
  for (const endsAt = performance.now() + MAX_LINKING_MS; ; await pause(awakeClock, POLL_MS, signal)) {
    signal.throwIfAborted()
    const { outbound, linkProblem } = (await findAgent(config))?.info ?? {}
    if (outbound !== undefined && linkProblem === undefined) return { members: await listMembers(config), reachedBy: outbound.seed }
    if (performance.now() < endsAt) continue
    const problem =
      linkProblem === undefined
        ? fail('agent-not-started', { reason: `it no longer answers at ${apiOf(config)}`, log })
        : fail('no-standing-link', { reason: linkProblem })
    return { members: await listMembers(config), problem }
  }
}

/** Whether a member can be asked to try this machine's ports. The address of an outbound member is valid only within its own site. */
function canTryPorts({ swarmPort, outbound }: Member): boolean {
  return swarmPort !== 0 && outbound === undefined
}

async function askMembers(order: ReachOrder, own: OwnSide, members: readonly Member[], signal: AbortSignal): Promise<Finding> {
  const some = (isWanted: (member: Member) => boolean): Asked[] =>
    members
      .filter((member) => member.name !== own.name && canTryPorts(member) && isWanted(member))
      .toSorted(() => Math.random() - 0.5)
      .slice(0, MAX_ASKED)
      .map(({ name, address, swarmPort }) => ({ name, host: address, port: swarmPort }))
  const isOwn = ({ host, port }: SwarmPlace): boolean =>
    port === own.swarmPort && (isLoopback(host) || [own.address, ...own.interfaces].includes(host))
  const live = some(({ isSeed, status }) => isSeed && (status === 'alive' || status === 'suspect'))
  const isNew = (place: SwarmPlace): boolean => !isOwn(place) && !live.some(({ host, port }) => host === place.host && port === place.port)
  const stored = order.mayBeAlone ? [] : order.seeds.filter(isNew).slice(0, MAX_ASKED)
  const neighbours = some(({ isSeed, status }) => !isSeed && status === 'alive')
  const asking = (group: readonly Asked[]) => () => askAll(order.config, own, group, signal)
  const finding = await hearWitnesses({ liveSeeds: asking(live), storedSeeds: asking(stored), neighbours: asking(neighbours) })
  return finding ?? notMet(own, 'it knows the address of none')
}

interface Asked extends SwarmPlace {
  /** Undefined for a seed that the agent does not list. */
  readonly name?: string
}

/** Asks all at once, and ends the other conversations when one member has reached this machine. */
async function askAll(config: AgentConfig, own: OwnSide, group: readonly Asked[], signal: AbortSignal): Promise<Finding[]> {
  const reached = new AbortController()
  return Promise.all(
    group.map(async (asked) => {
      const finding = await ask(config, own, asked, AbortSignal.any([signal, reached.signal]))
      if ('reachedBy' in finding) reached.abort()
      return finding
    }),
  )
}

async function ask(config: AgentConfig, own: OwnSide, asked: Asked, signal: AbortSignal): Promise<Finding> {
  try {
    // The agent may have renewed its certificate since the last round.
    const answer = await requestReach(asked, (await readMaterial(config.dataDirectory))!, { isNameOnly: false, signal })
    if (answer.member === own.name) return notMet(own, 'it knows no address but its own')
    if (asked.name === undefined && !answer.isSeed) return notMet(own, `${answer.member} is no seed`)
    const problem = judgeReach(own, answer)
    if (problem === undefined) return { reachedBy: answer.member }
    return {
      problem,
      isFinding: problem.code !== 'members-not-met',
      isUndialled: problem.code !== 'name-in-use' && answer.isSeed,
    }
  } catch (raw) {
    const error = asPolycastError(raw)
    if (['clocks-differ', 'certificate-revoked', 'certificate-replaced', 'certificate-lapsed'].includes(error.code))
      return { problem: error, isFinding: true }
    const reason = error.code === 'seed-unreachable' ? String(error.params['reason']) : error.message.replace(/\.$/, '')
    return notMet(own, `${formatAddress(asked.host, asked.port)}: ${reason}`)
  }
}

function notMet({ name, gossipPort }: OwnSide, reason: string): Finding {
  return { problem: fail('members-not-met', { name, gossipPort, reason }), isFinding: false }
}
