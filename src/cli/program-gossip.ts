/** The commands of the cluster and of its messages: names, flags, help. */
import type { Command } from 'commander'
import { collect, common, SELECTOR_HELP, verbose } from './command.ts'
import type { Exit } from './command.ts'
import type { CommonOptions } from './context.ts'
import { ownFiles } from './program-trust.ts'

/** `members`, `join`, `leave`, `forget`, `tags`, `rate`, `rtt`, `keys`, `keygen`, `doctor`. */
export function addCluster(program: Command, exit: Exit): void {
  addMembers(program, exit)
  ownFiles(
    common(
      program
        .command('join <address...>')
        .description('join the cluster of other agents: HOST or HOST:PORT; with a token prepare this machine for a secured one')
        .option('--token <token>', 'a token from polycast init or token create; no agent needs to run yet; - reads it from standard input'),
    ),
  ).action(async (addresses: string[], options: CommonOptions & { readonly token?: string }) => {
    if (options.token !== undefined) {
      const { joinByToken } = await import('./secure-commands.ts')
      return exit(await joinByToken(addresses, { ...options, token: options.token }))
    }
    const { join } = await import('./cluster.ts')
    exit(await join(addresses, options))
  })
  common(program.command('leave').description('leave the cluster and stop the agent')).action(async (options: object) => {
    const { leave } = await import('./cluster.ts')
    exit(await leave(options))
  })
  common(program.command('forget <name>').description('give up a dead member: it counts as one that left'))
    .option('--prune', 'forget it at once')
    .action(async (name: string, options: object) => {
      const { forget } = await import('./cluster.ts')
      exit(await forget(name, options))
    })
  common(program.command('tags').description('show or change the tags of this node, also for its next starts'))
    .option('--set <key=value>', 'set a tag; may be repeated', collect)
    .option('--delete <key>', 'remove a tag; may be repeated', collect)
    .action(async (options: object) => {
      const { tags } = await import('./cluster.ts')
      exit(await tags(options))
    })
  common(program.command('rate').description('show or change how much this node may send and take, without a restart'))
    .option('--upload <rate>', 'such as 20mbit or 10MB; 0 is no limit')
    .option('--download <rate>', 'the same for downloads; with a limit the node receives nothing by multicast')
    .action(async (options: object) => {
      const { rate } = await import('./rate-command.ts')
      exit(await rate(options))
    })
  common(
    program.command('rtt <member> [other]').description('estimate the round-trip time between two members; from this node by default'),
  ).action(async (member: string, other: string | undefined, options: object) => {
    const { rtt } = await import('./cluster.ts')
    exit(await rtt(member, other, options))
  })
  addKeys(program, exit)
  verbose(
    common(
      program.command('doctor [target]').description('find out what is wrong with a member, an address, or this node and its members'),
    ),
  )
    .addHelpText('after', '\nExit code: 0 all is well, 3 somebody has a problem.')
    .action(async (target: string | undefined, options: object) => {
      const { doctor } = await import('./doctor-command.ts')
      exit(await doctor(target, options))
    })
}

/** `event`, `query`, `state`, `monitor`. */
export function addMessages(program: Command, exit: Exit): void {
  common(
    program
      .command('event <name> [payload]')
      .description('send an event to all members, or to some; - reads the payload from standard input'),
  )
    .option('--coalesce', 'of several events with this name in quick succession, handlers need only the last')
    .option('--to <selector>', `send it only to these members, and report which have got it: ${SELECTOR_HELP}`)
    .option('--report', 'report which members have got it, and the results of handlers that end within 5s')
    .option('--timeout <time>', 'like --report, with this wait for handlers: 30s, 5m; one that still runs then counts as failed')
    .addHelpText(
      'after',
      '\nExit code: 0 it is sent; with --to, --report or --timeout 0 all that it was for have got it, 3 somebody has not, or a handler failed.',
    )
    .action(async (name: string, payload: string | undefined, options: object) => {
      const { event } = await import('./event-commands.ts')
      exit(await event(name, payload, options))
    })
  common(
    program.command('query <name> [payload]').description('ask members and show their answers; - reads the payload from standard input'),
  )
    .option('--to <selector>', `the members to ask: all (the default), ${SELECTOR_HELP}`)
    .option('--no-ack', 'ask for no acknowledgements')
    .option('--timeout <time>', 'wait for 5s, 1m; the default depends on the size of the cluster')
    .option('--relay-factor <n>', 'let answers come by way of this many other members as well')
    .addHelpText(
      'after',
      '\nExit code: 0 all answered, or ended their handler well without output (or --no-ack); 3 somebody is missing or failed, or nobody answered.',
    )
    .action(async (name: string, payload: string | undefined, options: { ack: boolean }) => {
      const { query } = await import('./event-commands.ts')
      exit(await query(name, payload, options))
    })
  addState(program, exit)
  common(program.command('monitor').description('show the events of the cluster as they happen'))
    .option('--filter <filter>', 'only these: member-failed,user:deploy (as in the option event-handlers)')
    .option('--count <n>', 'end after this many lines')
    .action(async (options: object) => {
      const { monitor } = await import('./event-commands.ts')
      exit(await monitor(options))
    })
}

function addMembers(program: Command, exit: Exit): void {
  const list = common(program.command('members').description('list the members of the cluster'))
    .option('--detailed', 'with details from gossip: kind, incarnation, round-trip time, last change')
    .enablePositionalOptions()
    .action(async (options: object) => {
      const { members } = await import('./members.ts')
      exit(await members(options))
    })
  common(list.command('show <name>').description("show a member's status, and the evidence if it is not well")).action(
    async (name: string, options: object) => {
      const { showMember } = await import('./members.ts')
      exit(await showMember(name, options))
    },
  )
}

function addState(program: Command, exit: Exit): void {
  const state = program.command('state').description('the state that each node keeps for all to see')
  common(state.command('get [node] [key]').description('show the state of a node, this one by default, or the bytes of one key')).action(
    async (node: string | undefined, key: string | undefined, options: object) => {
      const { getState } = await import('./state.ts')
      exit(await getState(node, key, options))
    },
  )
  common(state.command('set <key> <value>').description("set a key of this node's state; - reads the value from standard input"))
    .option('--ttl <time>', 'remove it automatically after 90s, 5m, 1h')
    .action(async (key: string, value: string, options: object) => {
      const { setState } = await import('./state.ts')
      exit(await setState(key, value, options))
    })
  common(state.command('rm <key>').description("remove a key of this node's state")).action(async (key: string, options: object) => {
    const { removeState } = await import('./state.ts')
    exit(await removeState(key, options))
  })
  common(state.command('watch [prefix]').description('show changes of the state of all nodes as they happen'))
    .option('--count <n>', 'end after this many lines')
    .action(async (prefix: string | undefined, options: object) => {
      const { watchState } = await import('./state.ts')
      exit(await watchState(prefix, options))
    })
}

const KEY_FILE = 'the key comes from a file, or from standard input: never from the command line, which others can see'

function addKeys(program: Command, exit: Exit): void {
  const keys = program.command('keys').description('the keys that gossip is encrypted with, on all members')
  common(keys.command('list').description('show which keys the members have, by their fingerprints'))
    .option('--reveal', 'show the keys themselves')
    .action(async (options: object) => {
      const { listKeys } = await import('./key-commands.ts')
      exit(await listKeys(options))
    })
  const texts = {
    install: 'make a key known to all members, so that they can decrypt with it',
    use: 'encrypt with a key from now on; all members must have it',
    remove: 'make all members forget a key that is not in use',
  }
  for (const operation of ['install', 'use', 'remove'] as const) {
    const known = operation === 'install' ? '' : ', or is named by its fingerprint'
    common(keys.command(`${operation} [file]`).description(`${texts[operation]}; ${KEY_FILE}${known}`)).action(
      async (file: string | undefined, options: object) => {
        const { changeKeys } = await import('./key-commands.ts')
        exit(await changeKeys(operation, file, options))
      },
    )
  }
  program
    .command('keygen')
    .description('print a new key for gossip')
    .option('--json', 'JSON: one document')
    .action(async (options: object) => {
      const { keygen } = await import('./key-commands.ts')
      exit(keygen(options))
    })
}
