/** `polycast down` and `polycast restart`: their reports. The work is done in agent/operations/setup. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AgentWish, DownResult } from '../../agent/operations/setup/bring-down.ts'
import type { Context } from '../client/context.ts'
import { failure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

/** An agent that has not answered in this time counts as silent. */
export const ANSWER_MS = 5000
const MAX_SWITCHES_MS = 300_000
const POLL_MS = 200

/** The flags that say which agent is meant. */
export interface AgentFlags {
  readonly api?: string
  readonly data?: string
  readonly config?: string
}

/** Runs `down`. */
export function down(context: Context, flags: AgentFlags): Promise<number> {
  return run(context, flags, 'bringDown')
}

/** Runs `restart`. */
export function restart(context: Context, flags: AgentFlags): Promise<number> {
  return run(context, flags, 'restart')
}

/** Works out from the flags which agent is meant. `--data` and `--config` take precedence over the address of the API. */
export function wishOf(context: Context, { api, data, config }: AgentFlags): AgentWish {
  const isApiNamed = (api ?? process.env['POLYCAST_API']) !== undefined && (data ?? config) === undefined
  return {
    data,
    config,
    isApiNamed,
    askApi: () => {
      const signal = AbortSignal.timeout(ANSWER_MS)
      return context.api.json('GET /v1/agent', { signal }).catch(async (error: unknown) => {
        if (isApiNamed && signal.aborted) {
          const reason = `it does not answer at ${context.api.url}, so its process is not known`
          throw await failure('agent-not-stopped', { reason, remedy: 'run the command on its machine, with --data and its data directory' })
        }
        if (isApiNamed || !hasCode(error, 'api-unreachable')) throw error
        return undefined
      })
    },
  }
}

async function run(context: Context, flags: AgentFlags, work: 'bringDown' | 'restart'): Promise<number> {
  const operator = { tell: (line: string) => context.note(`${line}\n`), ask: undefined, signal: context.interrupted }
  try {
    const [setup, wish] = [await import('../../agent/operations/setup/bring-down.ts'), wishOf(context, flags)]
    if (work === 'restart') await awaitSwitches(context, wish, (await setup.findOwnAgent(wish)).directory)
    const result = await setup[work](wish, operator)
    context.report(result, () =>
      linesOf(result)
        .map((line) => `${printable(line)}\n`)
        .join(''),
    )
    return 0
  } catch (error) {
    if (!context.interrupted.aborted) throw error
    context.note('\npolycast: interrupted. An agent that was told to stop still does so; see polycast status.\n')
    return INTERRUPTED
  }
}

/** Waits for the hooks and switches of the agent in `directory`. One that does not answer is restarted at once. */
async function awaitSwitches(context: Context, wish: AgentWish, directory: string | undefined): Promise<void> {
  const switching = async (): Promise<readonly string[]> =>
    (await context.api.json('GET /v1/status', { signal: AbortSignal.timeout(ANSWER_MS) }).catch(() => undefined))?.switching ?? []
  const ids = await switching()
  if (ids.length === 0 || (await wish.askApi())?.dataDirectory !== directory) return
  context.note(
    `Waiting up to ${MAX_SWITCHES_MS / 60_000} minutes for ${printable(ids.join(', '))} to finish switching. polycast down does not wait.\n`,
  )
  for (const endsAt = performance.now() + MAX_SWITCHES_MS; performance.now() < endsAt && (await switching()).length > 0;)
    await sleep(POLL_MS, undefined, { signal: context.interrupted })
}

function linesOf({ outcome, isService, dataDirectory, isEnabled, isRetired, log }: DownResult): string[] {
  const agent = isService ? 'The service polycast' : `The agent of ${dataDirectory}`
  if (outcome === 'restarted' || outcome === 'started')
    return [
      `${agent} has ${outcome}.`,
      ...(log === undefined ? [] : [`It runs in the background. Its log: ${log}`]),
      ...(isRetired === true ? ['This machine is retired, and stays out of the cluster. polycast up brings it back.'] : []),
    ]
  return [
    outcome === 'unchanged' ? `${agent} is not running.` : `${agent} has stopped. The other members still expect this machine.`,
    ...(isEnabled === true ? ['It starts again at the next boot, or with polycast up.'] : []),
  ]
}
