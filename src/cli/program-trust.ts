/** The commands of a secured cluster: names, flags, help. `join` is in program-gossip.ts, since unsecured clusters use it too. */
import { Option } from 'commander'
import type { Command } from 'commander'
import { collect, common, SELECTOR_HELP } from './command.ts'
import type { Exit } from './command.ts'

/** Adds the flags that locate a machine's own files, for commands that run before its agent. */
export function ownFiles(command: Command): Command {
  return command
    .option('--data <dir>', 'the data directory of the agent')
    .option('--config <file>', 'configuration file of the agent (POLYCAST_CONFIG)')
    .option('--name <name>', 'the name of this machine in the cluster; by default its host name')
}

/** `up`. */
export function addUp(program: Command, exit: Exit): void {
  ownFiles(
    program.command('up').description('begin a secured cluster or join the one on this network, and start the agent: the first command'),
  )
    .option('--token <token>', 'join with this token from polycast up or token create; - reads it from standard input')
    .option('--join <addresses>', 'join at these seeds, and do not look on the network: HOST or HOST:PORT, with commas between them')
    .addOption(new Option('--new', 'begin a cluster, even if the network has one').conflicts(['token', 'join']))
    .addOption(new Option('--address <host>', 'where the others find a new cluster: HOST or HOST:PORT').conflicts(['token', 'join']))
    .option('--service', 'install the service of systemd if there is none, and enable it; takes root')
    .option('--no-service', 'run the agent in the background, until the next boot')
    .option('--json', 'JSON: one document, and no questions')
    .addHelpText(
      'after',
      '\nIt asks only on a terminal: for a token if it finds a cluster, and whether to install the service.' +
        '\nWithout a terminal it fails where it needs a token, and installs no service. It changes nothing if an agent runs already.' +
        '\nExit code: 0 an agent runs, 3 it has joined but sees no other member.',
    )
    .action(async (options: object) => {
      exit(await (await import('./up.ts')).up(options))
    })
}

/** `init`, `token`, `revoke`, `ca`. */
export function addTrust(program: Command, exit: Exit): void {
  ownFiles(
    program.command('init').description('make this machine the first one of a secured cluster, and print the command for all others'),
  )
    .option('--address <host>', 'where the others find it: HOST or HOST:PORT')
    .option('--json', 'JSON: one document')
    .action(async (options: object) => {
      const { init } = await import('./secure-commands.ts')
      exit(await init(options))
    })
  addTokens(program, exit)
  common(program.command('revoke <name>').description('shut a machine out of a secured cluster, such as a stolen one; at a seed')).action(
    async (name: string, options: object) => {
      const { revoke } = await import('./trust.ts')
      exit(await revoke(name, options))
    },
  )
  const authority = program.command('ca').description('the authority that issues the certificates of a secured cluster')
  common(authority.command('rotate').description('replace it; members renew their certificates by themselves; at a seed'))
    .option('--forget', 'make no new one, but end the trust in the earlier ones, once all members have renewed')
    .action(async (options: object) => {
      const { rotateAuthority } = await import('./trust.ts')
      exit(await rotateAuthority(options))
    })
}

function addTokens(program: Command, exit: Exit): void {
  const token = program.command('token').description('tokens that let machines into a secured cluster, or allow orders; at a seed')
  common(token.command('create').description('make one, and print the command for the machine, or the token'))
    .option('--role <role>', 'node (the default) or seed for machines; admin, deliver or read for users of the API')
    .option('--name <name>', 'the name of the machine that may join with it, or of the user who gives orders')
    .option('--uses <n>', 'let in this many machines; any number by default')
    .option('--ttl <time>', 'let it expire after 15m, 24h (the default), 7d')
    .option('--to <selector>', `with --role deliver: only to these members: ${SELECTOR_HELP}`)
    .option('--dest <dir>', 'with --role deliver: only below this directory; may be repeated', collect)
    .action(async (options: object) => {
      const { createToken } = await import('./trust.ts')
      exit(await createToken(options))
    })
  common(token.command('ls').description('list the tokens of all seeds')).action(async (options: object) => {
    const { listTokens } = await import('./trust.ts')
    exit(await listTokens(options))
  })
  common(token.command('rm <id...>').description('invalidate tokens; machines that have joined with them stay')).action(
    async (ids: string[], options: object) => {
      const { removeTokens } = await import('./trust.ts')
      exit(await removeTokens(ids, options))
    },
  )
}
