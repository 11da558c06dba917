/** `polycast up`: its questions at the terminal, and its report. The work is done in agent/operations/setup. */
import type { UpResult } from '../../agent/operations/setup/bring-up.ts'
import type { UpWish } from '../../agent/operations/setup/operator.ts'
import { DEFAULT_API } from '../client/api-client.ts'
import { Context } from '../client/context.ts'
import { explain, INTERRUPTED } from '../client/failure.ts'
import { readInput } from '../arguments/payload-input.ts'
import { refuseRepeatedKeys } from '../arguments/tag-pairs.ts'
import { count, formatTime, printable } from '../terminal/formatting.ts'
import { askLine, canAsk } from '../terminal/question.ts'

/** Runs `up`. */
export async function up({ json = false, ...flags }: UpWish & { readonly json?: boolean }): Promise<number> {
  await refuseRepeatedKeys('--tag', flags.tag?.flatMap((word) => word.split(',')) ?? [])
  // Standard input keeps the token out of the list of processes.
  const wish = flags.token === '-' ? { ...flags, token: (await readInput()).toString('utf8').trim() } : flags
  const context = await Context.open({ api: DEFAULT_API, json })
  const declined = new AbortController()
  const signal = AbortSignal.any([context.interrupted, declined.signal])
  try {
    const { bringUp } = await import('../../agent/operations/setup/bring-up.ts')
    // The printed line pipes the token in, and its user is still asked about the service.
    const hasTerminal = process.stderr.isTTY && !json && (flags.token === '-' ? !process.stdin.isTTY && canAsk() : process.stdin.isTTY)
    const result = await bringUp(wish, {
      tell: (line) => context.note(`${printable(line)}\n`),
      ask: hasTerminal ? (question) => ask(question, signal, declined) : undefined,
      signal,
    })
    if (json) context.printJson(result)
    else context.print(reportOf(result, wish))
    if (result.problem === undefined) return 0
    if (!json) context.note(explain(result.problem))
    return result.problem.exitCode ?? 1
  } catch (error) {
    if (!signal.aborted) throw error
    context.note('\npolycast: interrupted. Run polycast up again to continue.\n')
    return INTERRUPTED
  } finally {
    context.close()
  }
}

/** Asks a question at the terminal. If the user presses Ctrl-D, `declined` is aborted. */
async function ask(question: string, signal: AbortSignal, declined: AbortController): Promise<string> {
  const line = await askLine(question, signal)
  if (line === undefined) declined.abort()
  declined.signal.throwIfAborted()
  return line ?? ''
}

function reportOf(result: UpResult, wish: UpWish): string {
  const { api, agent, invitation, seeds = [], problem } = result
  if (agent === undefined) return `An agent of another user is already running here, at ${api}. Nothing was changed.\n`
  const state = stateLines(result, agent, (wish.tag ?? wish.join ?? wish.allowUpgrades) !== undefined)
  if (wish.token !== undefined && (result.outcome === 'unchanged' || result.outcome === 'started'))
    state.push('The token has changed nothing: its group and tags apply only when a machine joins.')
  if (problem !== undefined) return `${state.map(printable).join('\n')}\n`
  const sudo = process.env['SUDO_USER'] === undefined ? '' : 'sudo '
  const command = (words: string): string => `  ${sudo}polycast ${words}${api === DEFAULT_API ? '' : ` --api ${api}`}`
  const paragraphs = [
    state,
    invitation === undefined
      ? []
      : [
          `To add a machine, run this on it until ${formatTime(invitation.expiresAt)}:`,
          `  ${invitation.command.replace('| ', `| ${sudo}`)}`,
        ],
    invitation === undefined && agent.isSeed
      ? ['To add a machine, run polycast up on it. This prints its token:', command('token create')]
      : [],
    seeds.length === 1
      ? [
          `${seeds[0]} is the only seed. If it is lost, no machine can join, and certificates run out.`,
          `Make two more members seeds, by running this on ${seeds[0]}: ${sudo}polycast seed add NAME`,
        ]
      : [],
    agent.isSeed && agent.isSecured
      ? [`The dashboard is at ${api}/ and asks for a token. This prints one:`, command('token create --role read --name dashboard')]
      : [],
    [
      agent.isSeed ? 'Try next:' : 'Send files from a seed, or with a token. Try next, here:',
      command('members'),
      command(agent.isSeed ? 'send /etc/hosts --name polycast-hello --to all --here' : 'doctor'),
      command('top'),
    ],
  ]
  return paragraphs.flatMap((lines) => (lines.length === 0 ? [] : `${lines.map(printable).join('\n')}\n`)).join('\n')
}

function stateLines(result: UpResult, { name, pid, isService, outbound }: NonNullable<UpResult['agent']>, isChanged: boolean): string[] {
  const { outcome, members = 1, log, reachedBy, problem, outboundReason } = result
  const untried = `No other member ${members > 1 ? 'can be dialled' : 'is running'}, so none has tried its ports.`
  const reach =
    problem !== undefined || outcome === 'begun'
      ? []
      : outbound !== undefined
        ? [
            `It is ${outbound.isLimited === true ? 'a limited member, which only receives' : 'an outbound member'}: it needs no open port, and is reached through the seed ${outbound.seed}.`,
            ...(outboundReason === undefined
              ? []
              : [`The reason: ${outboundReason}`, 'If that changes, polycast up --no-outbound makes it an ordinary member.']),
          ]
        : [reachedBy === undefined ? untried : `${reachedBy} reaches its ports.`]
  if (outcome === 'unchanged') {
    const change = isChanged ? '' : ' Nothing was changed.'
    return [`The agent ${name} runs here already, as ${isService ? 'the service' : `process ${pid}`}.${change}`, ...reach]
  }
  const headlines = {
    begun: `${name} is the first machine of a secured cluster.`,
    joined: `${name} has joined the cluster, and sees ${count(members - 1, 'other member')}.`,
    promoted: `${name} is a seed now.`,
    started: `${name} is a member of a secured cluster already, and its agent runs again.`,
  }
  return [
    problem === undefined ? headlines[outcome] : `${name} is not ready.`,
    ...reach,
    ...(isService ? ['The agent runs as the service polycast. Its log: journalctl -u polycast'] : []),
    ...(log === undefined
      ? []
      : [
          `The agent runs in the background until the next boot, or until: kill ${pid}. Its log: ${log}`,
          'polycast down stops it too, and polycast restart restarts it.',
        ]),
  ]
}
