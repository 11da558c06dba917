/** `polycast status`: this agent, its cluster and their problems, on one screen. It examines no other member, so it ends within seconds. */
import { defined } from '../../core/lib/json/optional-fields.ts'
import type { ListedMember } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { OwnAgent } from '../../agent/operations/setup/bring-down.ts'
import { Context, type CommonOptions } from '../client/context.ts'
import { asFailure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { ANSWER_MS, wishOf, type AgentFlags } from './down.ts'
import { problemsOf, silenceProblem } from './status-problems.ts'
import type { Answers, Status } from './status-report.ts'
import { statusText } from './status-view.ts'

const HAS_PROBLEM = 3
const IS_SILENT = 4

/** Runs the command and returns its exit code. */
export async function status(flags: AgentFlags & CommonOptions): Promise<number> {
  const first = await Context.open(flags)
  const wish = wishOf(first, flags)
  const [{ findOwnAgent }, { hasOwnSettings }] = await Promise.all([
    import('../../agent/operations/setup/bring-down.ts'),
    import('../../agent/operations/setup/machine-state.ts'),
  ])
  let fault: unknown
  const local = await findOwnAgent(wish).catch((error: unknown) => void (fault = error))
  if (local === undefined && !wish.isApiNamed && hasOwnSettings(wish)) {
    // The user named a particular agent, and it cannot be found. Asking at the default address would say nothing about that agent.
    first.close()
    throw fault
  }
  const api = wish.isApiNamed || flags.api !== undefined || local === undefined ? undefined : await apiOf(local, flags)
  first.close()
  using context = await Context.open(api === undefined ? flags : { ...flags, api })
  const isDown = local !== undefined && local.holder === undefined && (local.service?.pid ?? 0) === 0
  const answers = isDown ? undefined : await ask(context, local)
  if (context.interrupted.aborted) return INTERRUPTED
  const report =
    answers === undefined
      ? await silentStatus(context, local, wish.isApiNamed ? undefined : fault)
      : await runningStatus(context, local, answers)
  context.report(report, () => statusText(report, Date.now()))
  return report.state !== 'running' ? IS_SILENT : report.problems.some(({ severity }) => severity === 'problem') ? HAS_PROBLEM : 0
}

/** Works out the API address of this machine's agent from the flags that it runs with. Returns undefined if that is not possible. */
async function apiOf({ holder, service }: OwnAgent, flags: AgentFlags): Promise<string | undefined> {
  const [{ startOf }, { configOf }, { apiOf: addressOf, loadLocalConfig }] = await Promise.all([
    import('../../agent/operations/setup/agent-holder.ts'),
    import('../../agent/operations/setup/agent-settings.ts'),
    import('../../agent/operations/config/load.ts'),
  ])
  const directory = process.cwd()
  const settings = service?.settings
  // If the configuration cannot be loaded, the agent is still asked at the default address.
  const resolved = await (holder ? startOf(holder) : settings ? configOf(settings) : loadLocalConfig(flags)).catch(() => undefined)
  process.chdir(directory)
  return resolved === undefined || resolved.config.httpPort === 0 ? undefined : addressOf(resolved.config)
}

/**
 * Asks the agent for its status. Returns undefined if it does not answer, or if a different agent answers at its address.
 * Errors: those of the API, such as token-needed.
 */
async function ask({ api, interrupted }: Context, local: OwnAgent | undefined): Promise<Answers | undefined> {
  const signal = AbortSignal.any([interrupted, AbortSignal.timeout(ANSWER_MS)])
  try {
    const info = await api.json('GET /v1/agent', { signal })
    if (local?.directory !== undefined && info.pid !== machineOf(local).pid && info.dataDirectory !== local.directory) return undefined
    const [{ members }, own] = await Promise.all([api.json('GET /v1/members', { signal }), api.json('GET /v1/status', { signal })])
    return { info, members, own }
  } catch (error) {
    if (signal.aborted || hasCode(error, 'api-unreachable', 'shutting-down')) return undefined
    throw error
  }
}

async function runningStatus(context: Context, local: OwnAgent | undefined, answers: Answers): Promise<Status> {
  const { info, members, own } = answers
  const names = (isWanted: (member: ListedMember) => boolean): string[] => members.filter(isWanted).map(({ name }) => name)
  const certificateExpiresAt = members.find(({ name }) => name === info.name)?.certificateExpiresAt
  const cluster = {
    alive: names(({ status: state }) => state === 'alive'),
    suspect: names(({ status: state }) => state === 'suspect'),
    dead: names(({ status: state }) => state === 'dead'),
    stopped: names(({ isStopped }) => isStopped === true),
    retired: names(({ status: state, isStopped }) => state === 'left' && isStopped !== true),
    seeds: names(({ isSeed, status: state, isStopped }) => isSeed && (state !== 'left' || isStopped === true)),
  }
  return {
    state: 'running',
    api: context.api.url,
    agent: { ...info, transfers: own.transfers, certificateExpiresAt },
    cluster,
    machine: local && machineOf(local),
    problems: await problemsOf(answers, cluster, Date.now()),
  }
}

/** `fault` is the reason why this machine's agent could not be looked for, such as an invalid configuration. */
async function silentStatus(context: Context, local: OwnAgent | undefined, fault: unknown): Promise<Status> {
  const { describeSilent } = await import('../../agent/operations/setup/silent-agent.ts')
  const machine = local && { ...machineOf(local), ...defined(await describeSilent(local)) }
  const api = context.api.url
  const problems = [silenceProblem(api, machine)]
  if (fault !== undefined) {
    const { code, message, advice } = (await asFailure(fault)).body
    if (code !== 'api-unreachable') problems.push({ code, severity: 'problem', message, advice })
  }
  return { state: machine !== undefined && machine.pid === undefined ? 'down' : 'silent', api, machine, problems }
}

function machineOf({ directory, service, holder }: OwnAgent): NonNullable<Status['machine']> {
  const pid = holder?.pid ?? service?.pid ?? 0
  return {
    dataDirectory: directory,
    isService: service !== undefined,
    isEnabled: service && service.isEnabled,
    pid: pid !== 0 ? pid : undefined,
  }
}
