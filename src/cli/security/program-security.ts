/** The flags and help of the commands that secure a cluster. `join` is in program-cluster.ts, since unsecured clusters use it too. */
import type { Command } from 'commander'
import { collect, ownFiles, SELECTOR_HELP, apiCommand, examples } from '../arguments/shared-flags.ts'
import { standalone, withAgent } from '../arguments/actions.ts'

/** `token`, `revoke`, `init`, `ca`, `keys`, `keygen`. */
export function addSecurity(program: Command): void {
  addTokens(program)
  apiCommand(program, 'revoke <name>', 'revoke the certificate of a machine; run it on a seed')
    .option('--force', 'accept a name that was never a member, for a machine that has yet to join')
    .action(withAgent(async () => (await import('./trust-commands.ts')).revoke))
  ownFiles(program.command('init').description('create a secured cluster without starting the agent'))
    .option('--address <host>', 'the address that other machines use to join: HOST or HOST:PORT')
    .option('--json', 'print JSON')
    .action(standalone(async () => (await import('./secure-commands.ts')).init))
  const authority = program.command('ca').description('manage the certificate authority; run it on a seed')
  apiCommand(authority, 'rotate', 'replace the authority; members renew their certificates automatically')
    .option('--forget', 'do not create a new authority; stop trusting the earlier ones once all members have renewed')
    .action(withAgent(async () => (await import('./trust-commands.ts')).rotateAuthority))
  addKeys(program)
}

function addTokens(program: Command): void {
  const token = program.command('token').description('manage join tokens and API tokens; run it on a seed')
  apiCommand(token, 'create', 'create a token; for a machine, print the command that joins it')
    .addHelpText(
      'before',
      examples(
        'polycast token create',
        'polycast token create --limited --tag role=till',
        'polycast token create --role deliver --name ci --to role=web --dest /srv/app --ttl 30d',
      ),
    )
    .optionsGroup('All tokens:')
    .option('--role <role>', 'node (the default) or seed for machines; admin, deliver, read or live for users of the API')
    .option('--name <name>', 'the name of the machine that may join with it, or of the user who gives orders')
    .option('--ttl <time>', 'let it expire after 15m, 24h (the default), 7d')
    .optionsGroup('Tokens for machines:')
    .option('--uses <n>', 'admit this many machines; any number by default')
    .option('--group [name]', 'let its machines take the names of those of the group that have left or are dead')
    .option('--tag <key=value>', 'give its machines a tag that they cannot change; may be repeated', collect)
    .option('--limited', 'its machines only receive: no gossip key, no events, and nothing of other sites')
    .option('--reset-rights', 'with --name: drop the limits and fixed tags that the name had; it keeps them otherwise')
    .option(
      '--allow <service>',
      'with --limited: images or cache; seeds ask registries or upstreams for its machines; may be repeated',
      collect,
    )
    .optionsGroup('Limits of the role deliver:')
    .option('--to <selector>', `with --role deliver: only to these members: ${SELECTOR_HELP}`)
    .option('--dest <dir>', 'with --role deliver: only below this directory; may be repeated', collect)
    .option('--owner <account>', 'with --to or --dest: it may give files to this user or group; may be repeated', collect)
    .option(
      '--content <name>',
      'with --to or --dest: it may also deliver this name of the catalog, such as app:*; may be repeated',
      collect,
    )
    .optionsGroup('Topics and streams, for the role live or with --limited:')
    .option('--publish <pattern>', 'it may publish on these topics, such as metrics/**; may be repeated', collect)
    .option('--subscribe <pattern>', 'it may read these topics; may be repeated', collect)
    .option('--send-stream <name>', 'it may send this stream, such as cam1 or cam*; may be repeated', collect)
    .option('--play-stream <name>', 'it may play this stream; may be repeated', collect)
    .action(withAgent(async () => (await import('./trust-commands.ts')).createToken))
  apiCommand(token, 'ls', 'list the tokens of all seeds, with their limits and last use').action(
    withAgent(async () => (await import('./token-list.ts')).listTokens),
  )
  apiCommand(token, 'rm <id...>', 'invalidate tokens; machines that have joined with them stay').action(
    withAgent(async () => (await import('./trust-commands.ts')).removeTokens),
  )
}

const KEY_FILE = 'the key comes from a file, or from standard input: never from the command line, which others can see'

function addKeys(program: Command): void {
  const keys = program.command('keys').description('manage the encryption keys of gossip on all members')
  apiCommand(keys, 'list', 'show which keys the members have, by their fingerprints')
    .option('--reveal', 'show the keys themselves')
    .action(withAgent(async () => (await import('./key-commands.ts')).listKeys))
  const texts = {
    install: 'make a key known to all members, so that they can decrypt with it',
    use: 'encrypt with a key from now on; all members must have it',
    remove: 'make all members forget a key that is not in use',
  }
  for (const operation of ['install', 'use', 'remove'] as const) {
    const known = operation === 'install' ? '' : ', or is named by its fingerprint'
    const change = withAgent(async () => (await import('./key-commands.ts')).changeKeys)
    apiCommand(keys, `${operation} [file]`, `${texts[operation]}; ${KEY_FILE}${known}`).action((...args) => change(operation, ...args))
  }
  program
    .command('keygen')
    .description('print a new encryption key for gossip')
    .option('--json', 'print JSON')
    .action(standalone(async () => (await import('./key-commands.ts')).keygen))
}
