/** The flags and help of `polycast send`. */
import { type Command, type Option } from 'commander'
import {
  collect,
  examples,
  NO_HERE_HELP,
  NO_REQUIRE_ALL_HELP,
  REQUIRE_ALL_HELP,
  SELECTOR_HELP,
  verbose,
  apiCommand,
  differencesFlag,
  priorityFlag,
} from '../arguments/shared-flags.ts'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { negationFlag } from '../arguments/negation-flag.ts'
import { BATCH_HELP, MAX_FAILED_HELP, WINDOW_HELP } from '../deliveries/program-deliveries.ts'
import { addS3Flags, FRESH_HELP, HEADER_HELP, KEY_HELP, NO_STALE_HELP, STALE_HELP } from '../arguments/program-source.ts'
import type { RuleFlag } from '../arguments/rule-flags.ts'
import { addShortHelp } from '../arguments/short-help.ts'
import { addSshFlags, hookTimeoutFlag, sshWayFlag } from '../ssh/program-ssh.ts'
import type { SshFlags } from '../ssh/ssh-flags.ts'
import { refuseCombinations } from './flag-rules.ts'
import type { FlagName } from './send-flags.ts'
import type { SendOptions } from './send.ts'

type Flags = Omit<SendOptions, 'to'> & SshFlags & { readonly to?: string }

type Dashed<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `-${Lowercase<First>}`}${Dashed<Rest>}`
  : ''
type Spelling = `${'' | '-n, '}--${'' | 'no-'}${Dashed<FlagName>}${'' | ` <${string}>`}`

/** The part of a command that declares flags. It takes only those that have a row in `send-flags.ts`. */
interface FlagList {
  optionsGroup(heading: string): FlagList
  addOption(option: Option): FlagList
  option(flags: Spelling, help: string): FlagList
  option<Value>(flags: Spelling, help: string, parse: (text: string, before: Value) => Value): FlagList
}

/** The flags that `-h` shows. */
const COMMON_FLAGS = ['ssh', 'to', 'dest', 'sudo', 'dry-run', 'exclude', 'delete', 'release', 'once', 'then', 'batch', 'json']

const NO_RECEIVERS =
  "error: required option '--to <selector>' not specified; without agents, give --ssh, or end with HOST:PATH. Polycast fetches no files from other machines."

export function addSend(program: Command): void {
  const rules: RuleFlag[] = []
  const command = verbose(apiCommand(program, 'send <source...>', 'deliver paths, a URL, a content id or name:NAME to machines'))
    .addHelpText(
      'before',
      examples(
        'polycast send app.tar web1,web2:/srv/',
        'polycast send dist/* --ssh hosts.txt --dest /var/www/ --sudo',
        'polycast send app.tar --to all',
        'polycast send ./site --to role=web --dest /srv/site --exclude .git --delete',
        'polycast send ./build --to role=web --dest /srv/app --release --batch 1,25%',
      ),
    )
    .addHelpText(
      'after',
      '\nExit code: 0 all have it, 3 some or none, or it has paused, 1 the source failed. Ctrl-C cancels the delivery.' +
        '\nMachines that are off count, unless the order stands.' +
        '\nSockets, pipes, devices, and files that are deleted while a directory is read are skipped and listed; this is not a failure.',
    )
    .hook('preAction', takeScpTarget)
    .action(async (sources: string[], given: Flags) => {
      const flags = {
        ...given,
        ...(allows(given, 'source-empty') && { allowEmpty: true }),
        ...(allows(given, 'dest-has-releases') && given.release !== true && { force: true }),
      }
      if (flags.ssh === undefined && flags.to === undefined) command.error(NO_RECEIVERS)
      await refuseCombinations(flags)
      process.exitCode = await run(sources, rules.length === 0 ? flags : { ...flags, rules })
    })
  addOwnFlags(command)
  addShortHelp(command, COMMON_FLAGS)
  for (const flag of ['exclude', 'include', 'exclude-from'] as const)
    command.on(`option:${flag}`, (value: string) => rules.push({ flag, value }))
  addSshFlags(command, sshWayFlag(), hookTimeoutFlag())
  addS3Flags(command)
}

/** Without `--to` and `--ssh`, a last argument of the form HOST:PATH stands for `--ssh`, as with scp. */
async function takeScpTarget(command: Command): Promise<void> {
  const { to, ssh } = command.opts<Flags>()
  const sources = command.processedArgs[0] as string[]
  if (to !== undefined || ssh !== undefined || sources.length < 2) return
  const { scpArgumentOf } = await import('../ssh/listed-hosts.ts')
  const target = await scpArgumentOf(sources.at(-1)!)
  if (target === undefined) return
  sources.pop()
  command.setOptionValueWithSource('ssh', [target], 'cli')
}

function addOwnFlags(command: FlagList): void {
  command
    .optionsGroup('Receivers:')
    .option('--to <selector>', `the receivers: all, ${SELECTOR_HELP}`)
    .option('--here', 'with --to all, also deliver to this machine; the default with --dest, and for its tag or name')
    .option('--no-here', NO_HERE_HELP)
    .option('--require-all', REQUIRE_ALL_HELP)
    .option('--no-require-all', NO_REQUIRE_ALL_HELP)
    .option('--require-inventory', 'as --require-all, and fail unless the cluster is secured, and so knows machines that are long gone')
    .option('--standing', 'also deliver to members that join later, until it is cancelled; later deliveries inherit this')
    .option('--no-standing', 'end the standing order for this destination, instead of inheriting it')
    .option('--dest <path>', 'where it is written, by default under its name; end a directory with a slash')
    .option('--mkdir', 'create directories of --dest that are missing')
    .optionsGroup('The delivery:')
    .option('-n, --dry-run', 'print what each member would write, replace and remove, and change nothing')
    .addOption(allowFlag())
    .option('--timeout <time>', 'give up after 90s, 5m, 1h')
    .option('--rate <rate>', "limit each machine's upload for this delivery: 20mbit, 5MB/s")
    .addOption(priorityFlag())
    .option('--no-compress', 'send every byte as it is; by default text is compressed on links where that saves time')
    .addOption(differencesFlag())
    .option(
      '--id <id>',
      'your own id for the delivery; the same order again joins that delivery or shows its result, and another build is refused; with --ssh, only a name',
    )
    .option('--detach', 'print the id of the delivery and leave it running')
    .option('--watch', 'keep running, and deliver the path again after each change')
    .option('--pause <time>', 'with --watch: how long the path must stay unchanged before it is delivered (2s)')
    .optionsGroup('Choosing files:')
    .option(
      '--exclude <pattern>',
      'leave out paths that match, by the rules of .gitignore, or of hf download for hf://; members keep theirs',
    )
    .option('--include <pattern>', 'make an exception to --exclude and to the .polycastignore of the source; for hf://, take only these')
    .option('--exclude-from <file>', 'read patterns from a file; the .gitignore of the source brings those of its subdirectories')
    .option('--copy-links', 'deliver the targets of symlinks in place of the symlinks')
    .option('--allow-empty', 'the same as --allow source-empty')
    .optionsGroup('Writing files:')
    .option('--delete', 'remove every file that is not in the source, not only those from earlier deliveries')
    .option(
      '--replace',
      "replace an existing directory whole, atomically where the system can; the machine's own files are rescued, unless you add --delete",
    )
    .option('--max-delete <count>', 'fail on a member, without changes, if more files than this would be removed: 100, 10%')
    .option('--mode <bits>', "permission bits of the written files, such as 0640, instead of the source's")
    .option('--owner <user>', 'the owner of the written files: a user name or number of the receiving machines')
    .option('--group <group>', 'the group of the written files: a name or number')
    .option('--times', 'keep the modification times of the source')
    .optionsGroup('Releases and hooks:')
    .option('--release', 'members write it to a folder below DEST/releases, and atomically switch the symlink DEST/current to it')
    .option('--keep <count>', 'number of releases to keep on each member; 3 by default')
    .option('--shared <path>', 'symlink this path of a release to DEST/shared; end a directory with a slash; may be repeated', collect)
    .option(
      '--before <hook>',
      'run this hook in the folder of a release before the switch; if it fails, the member does not switch; with --ssh, a command',
    )
    .option('--then <hook>', "run this hook from each member's configuration once the content is in place; with --ssh, a command")
    .option('--once <hook>', 'run this hook in the folder of a release on one member, before any switches, as for a migration')
    .option('--check <hook>', 'test a new file with this hook before it replaces the old one; its path is in $POLYCAST_PATH')
    .addOption(negationFlag('--no-shared <path>', 'stop sharing a path that earlier releases have shared').argParser(collect))
    .addOption(negationFlag('--no-before', 'run no hook before the switch, although the last release had one'))
    .addOption(negationFlag('--no-then', 'run no hook afterwards, although the last release or the standing order had one'))
    .addOption(negationFlag('--no-check', 'test no file, although the standing order did'))
    .option('--hook-output', 'show the output of hooks while they run; the default with --ssh')
    .option('--no-hook-output', 'show it only for hooks that fail')
    .option('--batch <sizes>', BATCH_HELP)
    .option('--max-failed <count>', MAX_FAILED_HELP)
    .option('--skip-absent', 'with --batch: go on without members that are off; they do not count as failed')
    .option('--window <hours>', WINDOW_HELP)
    .option('--force', 'the same as --allow dest-has-releases')
    .optionsGroup('The source:')
    .option('--upload', 'upload the path from this machine to the agent; the default for a deliver token on another machine')
    .option('--agent-path', "send the path of the agent's machine, whatever this machine has there")
    .option('--name <name>', 'the name of the content')
    .option('--fresh', FRESH_HELP)
    .option('--header <header>', HEADER_HELP, collect)
    .option('--source-key <key>', KEY_HELP)
    .option('--stale-if-error', STALE_HELP)
    .option('--no-stale-if-error', NO_STALE_HELP)
}

async function run(sources: readonly string[], given: Flags): Promise<number> {
  // With --watch, each delivery has the whole timeout.
  const own = given.agentPath === true || given.watch === true ? [] : sources
  const timed = { ...given, ...(await (await import('./hung-sources.ts')).waitForSources(own, given.timeout)) }
  const flags = given.ssh === undefined ? timed : await (await import('../ssh/listed-hosts.ts')).withScpDest(timed)
  const sendOne = async (source: string, { to, ...options }: Flags): Promise<number> =>
    to === undefined
      ? (await import('../ssh/ssh-send.ts')).sendOverSsh(source, options)
      : (await import('./send.ts')).send(source, { ...options, to })
  // A pattern may name a path of the agent's machine, or be the query of a URL.
  const isOne = sources.length === 1 && (!/[*?][^/]*$/.test(sources[0]!) || /^name:|:\/\//.test(sources[0]!) || flags.agentPath === true)
  if (isOne && flags.shared !== undefined && flags.agentPath !== true)
    await (await import('./misread-shares.ts')).refuseMisreadShares(sources[0]!, flags.shared)
  return isOne ? sendOne(sources[0]!, flags) : (await import('./several-sources.ts')).asOneSource(sources, flags, sendOne)
}
