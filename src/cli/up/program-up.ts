/** The flags and help of `polycast up`, `status`, `down` and `restart`. */
import { Option, type Command } from 'commander'
import { allowFlag } from '../arguments/allow-flag.ts'
import {
  apiCommand,
  collect,
  dataFlags,
  differencesFlag,
  examples,
  ownFiles,
  priorityFlag,
  SELECTOR_HELP,
  verbose,
} from '../arguments/shared-flags.ts'
import { orOverSsh, standalone, withAgent } from '../arguments/actions.ts'
import { addSshFlags } from '../ssh/program-ssh.ts'
import { WINDOW_HELP } from '../deliveries/program-deliveries.ts'

export function addUp(program: Command): void {
  const up = ownFiles(program.command('up').description('start the agent: create a secured cluster, or join one'))
    .option('--json', 'print JSON, and ask no questions')
    .addHelpText(
      'before',
      examples('polycast up', 'polycast up --join 10.0.0.1:7947 --token - --tag role=web < token.txt', 'polycast up --ssh hosts.txt'),
    )
    .optionsGroup('Joining a cluster:')
    .option(
      '--token <token>',
      'join with this token from polycast up or token create; - reads it from standard input, which hides it from ps',
    )
    .option('--join <addresses>', 'join through these seeds instead of searching the network: HOST[:PORT], comma-separated')
    .option('--tag <key=value>', 'give this machine a tag, which lasts over restarts; may be repeated', collect)
    .optionsGroup('Creating a cluster:')
    .addOption(new Option('--new', 'create a cluster, even if the network already has one').conflicts(['token', 'join']))
    .addOption(
      new Option('--address <host>', 'the address that other machines use to join a new cluster: HOST or HOST:PORT').conflicts([
        'token',
        'join',
      ]),
    )
    .optionsGroup('Running the agent:')
    .addOption(
      new Option('--outbound', 'only connect outwards, as behind NAT; the default where no member can dial this machine').conflicts('new'),
    )
    .option('--no-outbound', 'be a member that others dial, and fail if they cannot')
    .option('--allow-upgrades', 'let an admin replace this agent with polycast upgrade')
    .option('--no-allow-upgrades', 'take that consent back')
    .option('--service', 'install the systemd service if it is missing, and enable it; needs root')
    .option('--no-service', 'run the agent in the background, until the next boot')
  addSshFlags(up)
    .addHelpText(
      'after',
      '\nOn a terminal it asks for a token if it finds a cluster, and offers to install the service.' +
        '\nWithout a terminal it fails if it needs a token, and installs no service.' +
        '\nWith --token and another --name, a clone becomes a machine of its own.' +
        '\nExit code: 0 the machine can get deliveries; 3 an agent runs, but no member has reached it.' +
        '\nWith --ssh it installs, joins, repairs and upgrades the machines, as services where it can. Exit code: 3 a machine is not ready.',
    )
    .action(
      orOverSsh(
        standalone(async () => (await import('./up.ts')).up),
        async () => (await import('./up-over-ssh.ts')).upOverSsh,
      ),
    )
}

export function addAgentControl(program: Command): void {
  dataFlags(apiCommand(program, 'status', 'show this agent, its cluster, and what is wrong'))
    .addHelpText(
      'after',
      '\nExit code: 0 all is well or there are only warnings, 3 there is a problem, 4 the agent is down or does not answer.',
    )
    .action(standalone(async () => (await import('./status.ts')).status))
  dataFlags(apiCommand(program, 'down', 'stop the agent; the other members still expect it'))
    .addHelpText(
      'after',
      '\nIt stops the service or any other agent of this machine, and waits for its end. To retire the machine, use polycast leave.' +
        '\nExit code: 0 no agent runs any more.',
    )
    .action(withAgent(async () => (await import('./down.ts')).down, 'handle'))
  dataFlags(apiCommand(program, 'restart', 'stop the agent, and start it again'))
    .addHelpText(
      'after',
      '\nAn agent other than the service runs in the background afterwards, with the flags and variables that it had.' +
        '\nIt first waits up to 5 minutes for running hooks and switches.' +
        '\nAn invalid configuration leaves the agent running. Exit code: 0 the new agent is ready.',
    )
    .action(withAgent(async () => (await import('./down.ts')).restart, 'handle'))
  addUpgrade(program)
}

function addUpgrade(program: Command): void {
  verbose(apiCommand(program, 'upgrade <executable...>', 'bring a new version to the agents of members'))
    .addHelpText(
      'before',
      examples(
        'polycast upgrade polycast-0.7.0-linux-x64 --to all',
        'polycast upgrade polycast-0.7.0-linux-* --to role=till --window 02:00-05:00 --detach',
      ),
    )
    .optionsGroup('The rollout:')
    .requiredOption('--to <selector>', `the members: all, ${SELECTOR_HELP}`)
    .option('--batch <sizes>', 'members restart in batches of these sizes; seeds come last, one at a time', '1,10%,100%')
    .option('--max-failed <count>', 'pause when the new agent has failed on more members than this: 2, 5%; 0 by default')
    .option('--window <hours>', WINDOW_HELP)
    .option('--trial <time>', 'a new agent must reach a seed in this time and keep it for as long; by default 30s')
    .addOption(allowFlag(['selector-unmatched']))
    .option('--downgrade', 'also replace agents with a higher version')
    .optionsGroup('The delivery:')
    .option('--rate <rate>', "limit each machine's upload for this delivery: 20mbit, 5MB/s")
    .addOption(priorityFlag())
    .addOption(differencesFlag())
    .option('--detach', 'print the id of each delivery and leave it running')
    .addHelpText(
      'after',
      '\nGive one executable for each processor. Members that are off, or join later, are upgraded when they come.' +
        '\nIt needs a seed or an admin token, and on each member: polycast up --allow-upgrades' +
        '\nExit code: 0 all that are on run the new version, 3 some do not, or it has paused. Ctrl-C cancels the upgrade.',
    )
    .action(withAgent(async () => (await import('./upgrade-command.ts')).upgrade, 'handle'))
}
