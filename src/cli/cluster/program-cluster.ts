/** The flags and help of the commands about the cluster's members. */
import type { Command } from 'commander'
import { collect, common, ownFiles, apiCommand } from '../arguments/shared-flags.ts'
import { standalone, withAgent } from '../arguments/actions.ts'

/** `members`, `seed`, `tags`, `rate`, `join`, `leave`, `forget`, `rtt`, `kubernetes`. */
export function addCluster(program: Command): void {
  addMembers(program)
  const seed = program.command('seed').description('add and remove seeds; run it on a seed, or with an admin token')
  apiCommand(seed, 'add <name>', "make a running member a seed, with the authority's key and copies of the records").action(
    withAgent(async () => (await import('./seed-commands.ts')).addSeed),
  )
  apiCommand(seed, 'remove <name>', "make a running seed a plain member, and delete the authority's key there").action(
    withAgent(async () => (await import('./seed-commands.ts')).removeSeed),
  )
  apiCommand(program, 'tags', 'show or change the tags of this machine; changes persist')
    .option('--set <key=value>', 'set a tag; may be repeated', collect)
    .option('--delete <key>', 'remove a tag; may be repeated', collect)
    .option('--member <name>', 'on a seed: change the tags of this limited member instead')
    .action(withAgent(async () => (await import('./cluster-commands.ts')).tags))
  apiCommand(program, 'rate', 'show or change the bandwidth limits of this machine')
    .option('--upload <rate>', 'such as 20mbit, 10MB or the timetable "08:00,10MB 18:00,off"; 0 is no limit')
    .option(
      '--download <rate>',
      'the same for downloads, or pause to hold deliveries back; with a limit the machine receives nothing by multicast',
    )
    .option('--offsite <rate>', 'the same for the traffic to and from other sites')
    .option('--site <rate>', 'the same for all machines of this site together; set it on each of them')
    .action(withAgent(async () => (await import('./rate-command.ts')).rate))
  const join = program
    .command('join <address...>')
    .description('join a cluster through HOST or HOST:PORT')
    .option('--token <token>', 'join a secured cluster with this token, before the agent starts; - reads it from standard input')
  const joinOpenly = withAgent(async () => (await import('./cluster-commands.ts')).join)
  const joinByToken = standalone(async () => (await import('../security/secure-commands.ts')).joinByToken)
  ownFiles(common(join)).action((...args) => (join.getOptionValue('token') === undefined ? joinOpenly : joinByToken)(...args))
  apiCommand(program, 'leave', 'retire this machine: it stays away until polycast up').action(
    withAgent(async () => (await import('./cluster-commands.ts')).leave),
  )
  apiCommand(program, 'forget <name>', 'retire a member that is dead or stopped')
    .option('--prune', 'remove it from the member list immediately')
    .action(withAgent(async () => (await import('./cluster-commands.ts')).forget))
  apiCommand(program, 'rtt <member> [other]', 'estimate the round-trip time to a member, or between two').action(
    withAgent(async () => (await import('./cluster-commands.ts')).rtt),
  )
  addKubernetes(program.command('kubernetes').description('keep the tokens and watch the nodes in Kubernetes; the Helm chart runs this'))
}

function addKubernetes(kubernetes: Command): void {
  kubernetes
    .command('untaint <key>')
    .description("remove a taint from each node once the agent's pod on it is ready")
    .requiredOption('--pods <selector>', "the labels of the agents' pods in this namespace")
    .option('--timeout <time>', 'remove it in any case once the node is this old', '2m')
    .action(standalone(async () => (await import('./kubernetes/node-watch.ts')).untaint))
  apiCommand(kubernetes, 'forget-deleted', 'mark the member of each node that is deleted as having left').action(
    withAgent(async () => (await import('./kubernetes/node-watch.ts')).forgetDeleted, 'end'),
  )
  kubernetes
    .command('claim-founding <secret> <seed>')
    .description('end with 0 if this seed is the one that may create the cluster')
    .action(standalone(async () => (await import('./kubernetes/token-commands.ts')).claim))
  apiCommand(kubernetes, 'keep-tokens', 'on a seed: keep valid join tokens in two secrets')
    .requiredOption('--seeds <secret>', 'the secret for the token of seeds')
    .requiredOption('--nodes <secret>', 'the secret for the token of nodes')
    .action(withAgent(async () => (await import('./kubernetes/token-commands.ts')).keepTokens, 'end'))
}

function addMembers(program: Command): void {
  const list = apiCommand(program, 'members', 'list the members of the cluster')
    .option('--detailed', 'with details from gossip: kind, incarnation, round-trip time, last change')
    .option('--all', 'list the inventory: every machine that is expected, however long it has been off')
    .option('--seeds', 'list only the seeds')
    .option('--certificates', 'show when the certificates expire, the earliest first')
    .option('--revoked', 'list the revoked machines instead')
    .enablePositionalOptions()
    .action(withAgent(async () => (await import('./members.ts')).members))
  apiCommand(list, 'show <name>', "show a member's status, and the evidence if it is not well").action(
    withAgent(async () => (await import('./members.ts')).showMember),
  )
}
