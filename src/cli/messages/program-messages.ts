/** The flags and help of the commands for events, queries and state. */
import type { Command } from 'commander'
import { SELECTOR_HELP, apiCommand } from '../arguments/shared-flags.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { withAgent } from '../arguments/actions.ts'

const WAIT_HELP = 'wait for members that are stopped or dead, for --timeout or else 30s'
const SKIP_HELP = 'leave out members that are stopped'

/** `event`, `query`, `state`, `monitor`. */
export function addMessages(program: Command): void {
  apiCommand(program, 'event <name> [payload]', 'send an event to members; the payload - is standard input')
    .option('--coalesce', 'of several events with this name in quick succession, handlers need only the last')
    .option('--to <selector>', `send it only to these members, and report which received it: ${SELECTOR_HELP}`)
    .option('--report', 'wait for the handlers, for up to 10m, and report their results')
    .option('--timeout <time>', 'like --report, with this wait for handlers: 30s, 1h')
    .option('--require-all', `${WAIT_HELP}; without --to, like --to all`)
    .option('--no-require-all', SKIP_HELP)
    .addOption(allowFlag(['absent-members', 'selector-unmatched']))
    .addHelpText(
      'after',
      '\nExit code: 0 sent, 3 a member is dead or stopped. With --to also 3 if a member did not receive it.' +
        '\nWith --report or --timeout also 3 if a handler failed or still runs, or if a member that --to names has none.',
    )
    .action(withAgent(async () => (await import('./event-commands.ts')).event))
  apiCommand(program, 'query <name> [payload]', 'query members; the payload - is standard input')
    .option('--to <selector>', `the members to ask: all (the default), ${SELECTOR_HELP}`)
    .option('--no-ack', 'ask for no acknowledgements')
    .option('--timeout <time>', 'wait for 5s, 1m; the default depends on the size of the cluster')
    .option('--require-all', WAIT_HELP)
    .option('--no-require-all', SKIP_HELP)
    .addOption(allowFlag(['absent-members', 'selector-unmatched']))
    .option('--relay-factor <n>', 'also relay answers through this many other members')
    .addHelpText(
      'after',
      '\nExit code: 0 all answered, or their handler succeeded without output (or --no-ack); 3 a member is missing, stopped or failed.',
    )
    .action(withAgent(async () => (await import('./event-commands.ts')).query, 'handle'))
  addState(program)
  apiCommand(program, 'monitor', 'show the events of the cluster as they happen')
    .option('--filter <filter>', 'only these: member-failed,user:deploy (as in the option event-handlers)')
    .option('--count <n>', 'exit after this many lines')
    .action(withAgent(async () => (await import('./event-commands.ts')).monitor, 'handle'))
}

function addState(program: Command): void {
  const state = program.command('state').description('read and write the keys that each machine shares with all')
  apiCommand(state, 'get [node] [key]', 'show the state of a machine, this one by default, or the bytes of one key').action(
    withAgent(async () => (await import('./state-commands.ts')).getState),
  )
  apiCommand(state, 'set <key> <value>', "set a key of this machine's state; - reads the value from standard input")
    .option('--ttl <time>', 'remove it automatically after 90s, 5m, 1h')
    .action(withAgent(async () => (await import('./state-commands.ts')).setState))
  apiCommand(state, 'rm <key>', "remove a key of this machine's state").action(
    withAgent(async () => (await import('./state-commands.ts')).removeState),
  )
  apiCommand(state, 'watch [prefix]', 'show changes of the state of all machines as they happen')
    .option('--count <n>', 'exit after this many lines')
    .action(withAgent(async () => (await import('./state-commands.ts')).watchState, 'handle'))
}
