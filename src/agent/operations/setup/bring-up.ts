/**
 * `polycast up`: brings a machine from any state to a running agent of a secured cluster.
 *
 * It looks and asks first, and changes the machine only afterwards. Each change is whole or not made, so the command can be interrupted
 * and run again. At the end, another member tries the agent's ports, whether the agent was started now or earlier.
 * If it cannot dial them, the agent is started again as an outbound member.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { isLoopback, parseAddress } from '../../../system/network/addresses.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { asPolycastError, fail, isPolycastError, serialiseError, type ErrorBody } from '../../../system/errors.ts'
import { pause } from '../../../system/waiting.ts'
import { readJoinToken } from '../../credentials/certificates/join-token.ts'
import { SYSTEM_CONFIG, SYSTEM_DATA_DIRECTORY } from '../config/config-path.ts'
import { apiOf } from '../config/load.ts'
import type { AgentConfig } from '../config/options.ts'
import { logFileIn } from '../startup/background-log.ts'
import { MAX_START_MS, startInBackground } from './background-agent.ts'
import { chooseCluster, givenPlaces } from './cluster-choice.ts'
import { checkEntrances, chooseWayOut } from './entrance-check.ts'
import { prepareEntry } from './join-machine.ts'
import { checkPorts, findAgent, isReady, joinSeeds, setTags, stopAgent, whileLocked, type LocalAgent } from './local-agent.ts'
import { checkFitness, checkOwner, examineMachine, tagsIn, type Machine } from './machine-state.ts'
import type { Operator, UpWish } from './operator.ts'
import { changeOrdinaryMark } from './ordinary-mark.ts'
import { checkLink, checkReach } from './reach-check.ts'
import { joinAnew, secureMachine, showToken, type Secured } from './secure-machine.ts'
import { findStanding, type Standing } from './own-standing.ts'
import { installService, SERVICE_LOG, startService } from './systemd-unit.ts'
import type { AgentInfo } from '../../api/http/schemas/schemas.ts'
import { readOutboundMark, writeOutboundMark } from '../../credentials/certificates/outbound-mark.ts'
import { hasSeedRole } from '../../credentials/certificates/peer-check.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { hasOtherProxy, markOf, type WayOut } from './way-out.ts'
import { lchown } from 'node:fs/promises'
import { ProgramFolder } from '../../deliveries/upgrades/program-folder.ts'
import { upgradeObstacle } from '../../deliveries/upgrades/program-owner.ts'

const POLL_MS = 100
/** An agent usually starts or stops within this time. */
const MAX_SETTLING_MS = 8000
const PROXY_REASON = 'It reaches the seeds only through a proxy, which carries no gossip.'

/** The state of the machine afterwards. It is also the document of `--json`. */
export interface UpResult {
  /** `unchanged`: an agent ran already. `promoted`: a token has made it a seed. `started`: a member was stopped or retired. */
  readonly outcome: 'begun' | 'joined' | 'started' | 'promoted' | 'unchanged'
  readonly api: string
  /** Absent if an agent runs that does not answer this user. */
  readonly agent?: Pick<AgentInfo, 'name' | 'pid' | 'isSeed' | 'dataDirectory' | 'outbound'> & {
    readonly isSecured: boolean
    readonly isService: boolean
  }
  /** The log of an agent that was started without the service. */
  readonly log?: string
  /** The live members that the agent sees, itself included. */
  readonly members?: number
  /** The seeds that the agent knows, whether they are alive or not. */
  readonly seeds?: readonly string[]
  /** The member that has reached the agent's ports, or an outbound member's seed. Absent on the only seed, if it can dial no member. */
  readonly reachedBy?: string
  /** Set if this run has made the machine an outbound member unasked: the reason, as a sentence. */
  readonly outboundReason?: string
  /** The reason why the machine cannot get a delivery, or lacks its tags. The agent is left running. */
  readonly problem?: ErrorBody
  /** After `begun`: the command for the other machines. */
  readonly invitation?: Secured['invitation']
}

/** Errors: those of the configuration, of `findStanding` and of joining; agent-runs, port-taken, service-…, agent-not-started. */
export async function bringUp(wish: UpWish, operator: Operator): Promise<UpResult> {
  if (wish.token !== undefined) readJoinToken(wish.token)
  const machine = await examineMachine(wish)
  const { config } = machine
  if (wish.outbound !== undefined && config.outbound === (wish.outbound ? 'off' : 'on'))
    throw fail('usage', { reason: `The option outbound is ${config.outbound} (${machine.origins.outbound.where}). Change it there.` })
  const wayOut = await chooseWayOut(config, wish, operator)
  const { isUndialled, hasOldProxy, ...first } = await startOnce(wish, machine, wayOut, operator)
  const { agent, problem } = first
  if (agent?.isSecured !== true || agent.dataDirectory !== config.dataDirectory) return first
  if (wish.allowUpgrades !== undefined) await setConsent(config.dataDirectory, wish.allowUpgrades, operator)
  if (wish.outbound === true && agent.isSeed) throw fail('outbound-impossible', { reason: 'it is a seed' })
  if (wish.outbound !== undefined) await changeOrdinaryMark(config.dataDirectory, { isWanted: !wish.outbound })
  const isOutbound = agent.outbound !== undefined
  const outbound = !agent.isSeed && (wish.outbound ?? (isOutbound || (isUndialled === true && config.outbound === 'auto')))
  const isUnasked = wish.outbound === undefined && config.outbound === 'auto' && agent.outbound?.isLimited !== true
  const isByProxy = isOutbound && isUnasked && first.outcome === 'joined' && wayOut.isProxied()
  if (outbound === isOutbound && hasOldProxy !== true) return { ...first, ...(isByProxy && { outboundReason: PROXY_REASON }) }
  if (hasOldProxy === true) operator.tell('The proxy has changed, so the agent restarts.')
  if (outbound && problem !== undefined) operator.tell(`${problem.message} So it becomes an outbound member.`)
  await stopAgent(config, operator.signal)
  // The second start needs no token, because the machine has joined. It keeps the first start's choice of whether to run as a service.
  const { token: _token, ...rest } = wish
  const again = { ...rest, outbound, ...(!agent.isService && { service: false }) }
  const { isUndialled: _still, ...second } = await startOnce(again, await examineMachine(again), wayOut, operator)
  const reason = outbound && !isOutbound && isUnasked ? problem?.message : undefined
  return { ...second, outcome: first.outcome === 'unchanged' ? 'started' : first.outcome, ...(reason && { outboundReason: reason }) }
}

/** `hasOldProxy` means that the agent still runs with the proxy from the previous outbound mark, and its link has not been checked. */
type Started = UpResult & { readonly isUndialled?: boolean; readonly hasOldProxy?: boolean }

async function startOnce(wish: UpWish, machine: Machine, wayOut: WayOut, operator: Operator): Promise<Started> {
  const tags = tagsIn(wish)
  const { config } = machine
  const running = await findRunning(machine, operator.signal)
  const isWaiting = running !== undefined && wish.service !== false && isWaitingService(running, machine)
  const own = running?.isSecured === true && running.info?.dataDirectory === config.dataDirectory ? running.info : undefined
  if (running !== undefined && own === undefined && !isWaiting) return leaveStranger(running, machine, wish)
  const standing = await findStanding(config, wish, own !== undefined)
  if (standing.type === 'member' && hasSeedRole((await readMaterial(config.dataDirectory))!)) refuseOutbound(config, wish, 'it is a seed')
  const logFile = logFileIn(config.dataDirectory)
  if (own !== undefined) checkRunning(own, standing, machine, wish)
  if (own !== undefined && standing.type === 'member') {
    const isPromoted = (await showToken(standing, machine, wish, operator))?.isPromoted === true
    const info = isPromoted ? await untilReady(config, operator.signal, logFile, { isSeed: true }) : own
    if (own.outbound !== undefined) for (const warning of await checkEntrances(config, givenPlaces(wish))) operator.tell(warning)
    if (own.isRetired === true || wish.join !== undefined) {
      await prepareEntry(config.dataDirectory, givenPlaces(wish))
      await joinSeeds(config, own)
    }
    const outcome = isPromoted ? 'promoted' : own.isRetired === true ? 'started' : 'unchanged'
    const isService = isTheService(own, machine)
    if (own.outbound !== undefined && (await markMachine(config, {}, wayOut)))
      return { outcome, api: apiOf(config), agent: describe(info, true, isService), hasOldProxy: true }
    return finish({ outcome, seeds: standing.seeds }, { info, isService }, machine, tags, operator.signal)
  }

  checkFitness(machine, wish)
  if (running === undefined) await checkPorts(config, fileInWords(machine))
  if (standing.note !== undefined) operator.tell(standing.note)
  const choice = standing.type === 'outsider' ? await chooseCluster(wish, config, operator) : undefined
  if (choice?.type === 'begin') refuseOutbound(config, wish, 'it would begin a cluster, and be its seed')
  const isService = await isServiceWanted(machine, wish, operator)
  if (!isService) checkOwner(config.dataDirectory)
  operator.signal.throwIfAborted()

  if (standing.type === 'renamed' || standing.type === 'damaged') await joinAnew(standing, machine, wish, operator)
  if (own !== undefined) await stopAgent(config, operator.signal)
  const secure = (): Promise<Secured> => secureMachine(choice, standing, machine, wish, operator)
  const secured = await (isWaiting ? secure() : whileLocked(config.dataDirectory, secure))
  await markMachine(config, wish, wayOut)
  operator.signal.throwIfAborted()
  if (isWaiting) operator.tell('The service has listened only on loopback so far, and restarts now.')
  if (isService) return finish(secured, { info: await runService(machine, wish, operator), isService }, machine, tags, operator.signal)
  return startInBackground(machine.settings, config.dataDirectory, async (ended) => {
    const signal = AbortSignal.any([operator.signal, ended])
    return {
      ...(await finish(secured, { info: await untilReady(config, signal, logFile), isService }, machine, tags, signal)),
      log: logFile,
    }
  })
}

async function setConsent(dataDirectory: string, isGiven: boolean, { tell }: Operator): Promise<void> {
  const folder = new ProgramFolder(dataDirectory)
  await folder.setConsent(isGiven)
  // The service's user writes the executables there.
  const { uid, gid } = statSync(dataDirectory)
  if (isGiven && process.geteuid?.() === 0) await lchown(folder.path, uid, gid)
  const variant = isGiven ? upgradeObstacle() : undefined
  tell(variant ? fail('upgrade-refused', { variant }).message : `This machine takes ${isGiven ? '' : 'no '}upgrades from an admin.`)
}

/** Fails if the flag or the option asks for an outbound member. */
function refuseOutbound(config: AgentConfig, wish: UpWish, reason: string): void {
  if (wish.outbound === true || config.outbound === 'on') throw fail('outbound-impossible', { reason })
}

/**
 * Writes or removes the mark of an outbound member. A machine that reaches seeds only through a proxy cannot gossip with them.
 * Returns whether an existing mark had other proxy settings.
 */
async function markMachine({ dataDirectory }: AgentConfig, { outbound }: Pick<UpWish, 'outbound'>, wayOut: WayOut): Promise<boolean> {
  const before = await readOutboundMark(dataDirectory)
  const isMarked = before !== undefined
  const isWanted = !hasSeedRole((await readMaterial(dataDirectory))!) && (outbound ?? (isMarked || wayOut.isProxied()))
  if (isWanted || isMarked) await writeOutboundMark(dataDirectory, isWanted ? markOf(wayOut) : undefined)
  return isMarked && hasOtherProxy(before, wayOut)
}

/** Sets the tags of the running agent, and has a member try its ports. */
async function finish(
  { outcome, seeds, invitation }: Omit<Secured, 'outcome'> & Pick<UpResult, 'outcome'>,
  { info, isService }: { readonly info: AgentInfo; readonly isService: boolean },
  machine: Machine,
  tags: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<Started> {
  const { config } = machine
  // Refused tags are no reason to stop the agent again, so their error is reported like a closed port.
  const refusal = Object.keys(tags).length === 0 ? undefined : await setTags(config, tags).catch(asPolycastError)
  const reach = await (info.outbound === undefined ? checkReach : checkLink)(
    {
      config,
      name: info.name,
      seeds,
      mayBeAlone:
        info.isSeed && outcome !== 'joined' && outcome !== 'promoted' && seeds.filter(({ isGiven }) => isGiven !== true).length <= 1,
      isRestarted: outcome === 'started',
      file: fileInWords(machine),
      log: isService ? SERVICE_LOG : logFileIn(config.dataDirectory),
    },
    signal,
  )
  const { members, reachedBy, problem = refusal } = reach
  const outbound = members.find(({ name }) => name === info.name)?.outbound
  return {
    outcome,
    api: apiOf(config),
    agent: describe({ ...info, ...(outbound && { outbound }) }, true, isService),
    isUndialled: reach.isUndialled || undefined,
    members: members.filter(({ status }) => status === 'alive').length,
    seeds: members.filter(({ isSeed }) => isSeed).map(({ name }) => name),
    reachedBy,
    problem: problem === undefined ? undefined : serialiseError(problem),
    invitation,
  }
}

/**
 * Returns the agent that runs, after waiting for one that is starting or stopping. At a boot, systemd starts the service while a script
 * runs `up`, and `polycast leave` returns before the agent has ended. Errors: data-dir-locked, data-dir-unusable.
 */
async function findRunning({ config, service }: Machine, signal: AbortSignal): Promise<LocalAgent | undefined> {
  const { dataDirectory } = config
  const isExpected = service.state === 'installed' && service.pid !== 0
  for (const endsAt = performance.now() + MAX_SETTLING_MS; ; await pause(awakeClock, POLL_MS, signal)) {
    signal.throwIfAborted()
    const isLate = performance.now() > endsAt
    const agent = await findAgent(config)
    if (agent !== undefined && (isLate || (await isReady(config)))) return agent
    if (agent !== undefined || (isExpected && !isLate)) continue
    try {
      if (existsSync(join(dataDirectory, 'lock'))) await whileLocked(dataDirectory, () => Promise.resolve())
      return undefined
    } catch (error) {
      if (isLate || !isPolycastError(error, 'data-dir-locked')) throw error
    }
  }
}

function fileInWords({ file, config }: Machine): string {
  return file ?? (config.dataDirectory === SYSTEM_DATA_DIRECTORY ? SYSTEM_CONFIG : 'a file that --config names')
}

function isTheService(info: AgentInfo | undefined, { service }: Machine): boolean {
  return service.state === 'installed' && service.pid === info?.pid
}

/** Whether the agent is the service as the deb package starts it: unsecured and on loopback, waiting to be made a member. */
export function isWaitingService({ isSecured, info }: LocalAgent, { service }: Machine): boolean {
  if (isSecured || info === undefined || service.state !== 'installed' || service.pid !== info.pid) return false
  return isLoopback(parseAddress(info.addresses.gossip, 0)?.host ?? '')
}

/** Reports on an agent that is not secured, or not that of this data directory. Fails if the flags ask for something else. */
function leaveStranger({ isSecured, info }: LocalAgent, machine: Machine, wish: UpWish): UpResult {
  const { config } = machine
  const api = apiOf(config)
  const refuse = (reason: string): Error => fail('agent-runs', { api, reason, process: info === undefined ? '' : ` (process ${info.pid})` })
  const isService = isTheService(info, machine)
  const isClusterWished = wish.new === true || wish.token !== undefined || wish.join !== undefined
  if (info?.dataDirectory !== config.dataDirectory && (isClusterWished || wish.data !== undefined || wish.config !== undefined))
    throw refuse(`its data directory is not ${config.dataDirectory}`)
  if (isClusterWished) throw refuse('it is not secured')
  if (wish.name !== undefined && wish.name !== info?.name) throw refuse(`it is not called ${wish.name}`)
  if (wish.service === true && !isService) throw refuse('it is not the service')
  const words = isSecured
    ? {
        reason: 'it cannot be checked, because it has another user or data directory',
        remedy: 'run sudo polycast up, or name its directory with --data',
      }
    : {
        reason: 'it is in no secured cluster',
        remedy: 'stop it with polycast down, and run polycast up again; for the service, sudo polycast up is enough',
      }
  const problem = serialiseError(fail('agent-not-checked', { api, ...words }))
  return { outcome: 'unchanged', api, agent: info && describe(info, isSecured, isService), problem }
}

/** Fails if the flags ask for something that this machine's running agent cannot become. */
function checkRunning(info: AgentInfo, { type }: Standing, machine: Machine, wish: UpWish): void {
  const refuse = (reason: string): Error => fail('agent-runs', { api: apiOf(machine.config), reason, process: ` (process ${info.pid})` })
  if (type === 'member' && wish.service === true && !isTheService(info, machine)) throw refuse('it is not the service')
  // A running seed cannot join anew. It would admit itself as a new machine, and the cluster might lose its only seed.
  if (info.isSeed && (type === 'renamed' || type === 'damaged'))
    throw refuse(`it is the seed ${info.name}, which would give up its secrets`)
}

async function isServiceWanted({ service, config }: Machine, wish: UpWish, { ask, tell }: Operator): Promise<boolean> {
  if (wish.service === false) return false
  if (service.state === 'impossible') {
    tell(`The agent runs without a service, because ${service.reason}.`)
    return false
  }
  if (service.state === 'installed') return true
  const handOver = `would give ${config.dataDirectory} and all files in it to the user polycast`
  if (wish.service === true) {
    const delivered = join(config.dataDirectory, 'files')
    if (!existsSync(delivered) || readdirSync(delivered).length === 0) return true
    throw fail('service-impossible', {
      reason: `it ${handOver}, also the delivered ones; to agree, run polycast up on a terminal without --service`,
    })
  }
  if (ask === undefined) {
    tell('The agent runs without a service. --service would install one.')
    return false
  }
  if (existsSync(config.dataDirectory)) tell(`A service ${handOver}.`)
  for (;;) {
    const answer = (await ask('Install a service, so that the agent starts with this machine? [Y/n] ')).trim()
    if (/^(?:|y|yes|n|no)$/i.test(answer)) return !/^n/i.test(answer)
  }
}

async function runService({ service, config }: Machine, wish: UpWish, { tell, signal }: Operator): Promise<AgentInfo> {
  if (service.state === 'absent') for (const file of await installService()) tell(`Wrote ${file}.`)
  // A service that the operator has disabled stays disabled, unless --service is given.
  const isToEnable = service.state === 'absent' || wish.service === true
  if (service.state === 'installed' && !service.isEnabled && !isToEnable)
    tell('The service is not enabled, so it does not start with the machine. To change that: systemctl enable polycast')
  await startService(isToEnable)
  return untilReady(config, signal, SERVICE_LOG)
}

async function untilReady(config: AgentConfig, signal: AbortSignal, log: string, { isSeed = false } = {}): Promise<AgentInfo> {
  for (const endsAt = performance.now() + MAX_START_MS; performance.now() < endsAt; await pause(awakeClock, POLL_MS, signal)) {
    signal.throwIfAborted()
    const agent = (await isReady(config)) ? await findAgent(config) : undefined
    if (agent?.isSecured === true && agent.info !== undefined && (agent.info.isSeed || !isSeed)) return agent.info
  }
  throw fail('agent-not-started', { reason: `it does not answer at ${apiOf(config)}`, log })
}

function describe(
  { name, pid, isSeed, dataDirectory, outbound }: AgentInfo,
  isSecured: boolean,
  isService: boolean,
): NonNullable<UpResult['agent']> {
  return { name, pid, isSeed, dataDirectory, isSecured, isService, outbound }
}
