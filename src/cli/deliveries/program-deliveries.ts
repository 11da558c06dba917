/** The flags and help of the commands about deliveries and their contents. */
import { Option, type Command } from 'commander'
import { examples, verbose, apiCommand } from '../arguments/shared-flags.ts'
import { addCatalog, addContent, addNames } from './program-catalog.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { orOverSsh, withAgent } from '../arguments/actions.ts'
import { addSshFlags, hookTimeoutFlag } from '../ssh/program-ssh.ts'

const WHICH = 'by id or name; the latest by default'
const WHICH_RUNNING = 'by id or name'
const DETACH_HELP = 'do not wait for it to finish'

export const BATCH_HELP = 'members switch in batches of these sizes, such as 1,10%,100%; the last size repeats'
export const MAX_FAILED_HELP = 'pause when more members than this have failed or are silent: 2, 5%; 0 by default'

export const WINDOW_HELP =
  'a maintenance window: members fetch at once, and switch only in these hours of their local time: 02:00-05:00, "Mon-Fri 22:00-06:00"'

/** `deliveries`, `releases`, `undo`, `content`, `name`, `catalog`. */
export function addDeliveries(program: Command): void {
  const deliveries = program.command('deliveries').alias('delivery').description('list, follow, pause, resume and cancel deliveries')
  apiCommand(deliveries, 'ls', 'list the deliveries of the cluster, and the transfers on this machine')
    .option('--here', 'only those that were ordered at this machine')
    .action(withAgent(async () => (await import('./delivery-commands.ts')).listDeliveries, 'handle'))
  verbose(apiCommand(deliveries, 'show [delivery]', `show a delivery and its receipts, ${WHICH}`)).action(
    withAgent(async () => (await import('./delivery-commands.ts')).showDelivery, 'handle'),
  )
  verbose(apiCommand(deliveries, 'follow [delivery]', `watch a delivery until it ends, ${WHICH}`)).action(
    withAgent(async () => (await import('./delivery-commands.ts')).followDelivery, 'handle'),
  )
  verbose(apiCommand(deliveries, 'cancel <delivery>', `cancel a delivery, ${WHICH_RUNNING}; members that have it keep it`)).action(
    withAgent(async () => (await import('./steering-commands.ts')).cancelDelivery, 'handle'),
  )
  verbose(apiCommand(deliveries, 'pause <delivery>', `pause a delivery after its current batch, ${WHICH_RUNNING}`)).action(
    withAgent(async () => (await import('./steering-commands.ts')).pauseDelivery, 'handle'),
  )
  verbose(apiCommand(deliveries, 'resume <delivery>', `resume a delivery that is paused or has no coordinator, ${WHICH_RUNNING}`))
    .option('--force', 'resume even without a majority of its voters; make sure that they are down, not just partitioned')
    .option('--detach', DETACH_HELP)
    .action(withAgent(async () => (await import('./steering-commands.ts')).resumeDelivery, 'handle'))
  addUndo(deliveries)
  const releases = apiCommand(program, 'releases [dest]', 'show the releases at a destination, and the one that each member runs')
  releases.addHelpText('before', examples('polycast releases /srv/app', 'polycast releases /srv/app --ssh hosts.txt'))
  releases.option('--all', 'include every machine of the inventory, also those that are off, and say since when one lacks its release')
  addSshFlags(releases).action(
    orReleaseOverSsh(
      withAgent(async () => (await import('./release-commands.ts')).showReleases),
      async () => (await import('../ssh/ssh-commands.ts')).releasesOverSsh,
    ),
  )
  addUndo(program)
  addContent(program)
  addNames(program)
  addCatalog(program)
}

/** As `orOverSsh`. A user who has sent the release over ssh and now forgets that flag needs no agent, so the command says so. */
function orReleaseOverSsh(...actions: Parameters<typeof orOverSsh>): ReturnType<typeof orOverSsh> {
  return (...args) =>
    orOverSsh(...actions)(...args).catch(async (error: unknown) => {
      const { Failure } = await import('../client/failure.ts')
      if (!(error instanceof Failure) || error.body.code !== 'api-unreachable') throw error
      const example = `polycast ${(args.at(-1) as Command).name()} /srv/app --ssh web1,web2`
      throw new Failure({ ...error.body, advice: `${error.body.advice} A release that was sent over ssh needs no agent: ${example}` })
    })
}

function addUndo(parent: Command): void {
  const command = verbose(apiCommand(parent, 'undo <delivery>', 'roll back a release, by id, destination or name; also called rollback'))
    .alias('rollback')
    .addHelpText(
      'before',
      examples('polycast undo /srv/app', 'polycast undo /srv/app --ssh hosts.txt', 'polycast undo /srv/app --to-release v1 --batch 100%'),
    )
    .optionsGroup('The release:')
    .option('--to-release <id>', 'return to this release, by its id or its content id; by default the last good one')
    .option('--to <selector>', 'the members, where several groups use the destination; by default those of the release')
    .optionsGroup('The rollback:')
    .addOption(allowFlag(['absent-members', 'selector-unmatched']))
    .option('--batch <sizes>', `${BATCH_HELP}; by default those of the release`)
    .option('--max-failed <count>', 'pause when more members than this have failed: 2, 5%; by default as for the release')
    .option('--timeout <time>', 'give up after 90s, 5m, 1h')
    .option('--detach', DETACH_HELP)
  const dest = new Option('--dest <path>', 'the destination, if the release is given by its id')
  const before = new Option('--before <command>', "run this before the switch, in place of the release's command")
  const then = new Option('--then <command>', "run this after the switch, in place of the release's command")
  addSshFlags(command, before, then, hookTimeoutFlag(), dest).action(
    orReleaseOverSsh(
      withAgent(async () => (await import('./steering-commands.ts')).undo, 'handle'),
      async () => (await import('../ssh/ssh-commands.ts')).undoOverSsh,
    ),
  )
}
