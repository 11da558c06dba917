/** The commands about deliveries that were ordered: `polycast deliveries`, `undo` and `why`. */
import { Option, type Command } from 'commander'
import { common, verbose } from './command.ts'
import type { Exit } from './command.ts'

const WHICH = 'its id, the name of its content, or the last one'
const WHICH_RUNNING = 'by its id or name'
const DETACH_HELP = 'do not wait for its end'

export const BATCH_HELP = 'members switch in batches of these sizes, such as 1,10%,100%; the last size repeats'
export const MAX_FAILED_HELP = 'pause when more members than this have failed or are silent: 2, 5%; 0 by default'

export function addDeliveries(program: Command, exit: Exit): void {
  const deliveries = program.command('deliveries').alias('delivery').description('the deliveries of the cluster, the same at every node')
  common(deliveries.command('ls').description('list them, and all that is being transferred on this machine'))
    .option('--here', 'only those that were ordered at this node')
    .action(async (options: object) => {
      const { listDeliveries } = await import('./delivery.ts')
      exit(await listDeliveries(options))
    })
  verbose(common(deliveries.command('show [delivery]').description(`show one with its receipts: ${WHICH}`))).action(
    async (id: string | undefined, options: object) => {
      const { showDelivery } = await import('./delivery.ts')
      exit(await showDelivery(id, options))
    },
  )
  verbose(common(deliveries.command('follow [delivery]').description(`watch one to its end: ${WHICH}`))).action(
    async (id: string | undefined, options: object) => {
      const { followDelivery } = await import('./delivery.ts')
      exit(await followDelivery(id, options))
    },
  )
  verbose(common(deliveries.command('cancel <delivery>').description(`end one, ${WHICH_RUNNING}; members that have it keep it`))).action(
    async (id: string, options: object) => {
      const { cancelDelivery } = await import('./steering.ts')
      exit(await cancelDelivery(id, options))
    },
  )
  verbose(common(deliveries.command('pause <delivery>').description(`begin no further batch of one, ${WHICH_RUNNING}`))).action(
    async (id: string, options: object) => {
      const { pauseDelivery } = await import('./steering.ts')
      exit(await pauseDelivery(id, options))
    },
  )
  verbose(common(deliveries.command('resume <delivery>').description(`go on with one that has paused or has no driver, ${WHICH_RUNNING}`)))
    .option('--force', 'also where more than half of the nodes that decide on it are gone; be sure that they are not only cut off')
    .option('--detach', DETACH_HELP)
    .action(async (id: string, options: object) => {
      const { resumeDelivery } = await import('./steering.ts')
      exit(await resumeDelivery(id, options))
    })
  addUndo(deliveries, exit)
  addUndo(program, exit)
  addWhy(program, exit)
}

function addWhy(program: Command, exit: Exit): void {
  common(program.command('why [subject]').description('tell what limited a delivery, a member or an image, and what to change'))
    .addOption(new Option('--kind <kind>', 'the kind of the subject, where its name fits several').choices(['delivery', 'member', 'image']))
    .addHelpText('after', "\nThe subject is a delivery's id or name, a member or an image. Without one, the last delivery is meant.")
    .action(async (subject: string | undefined, options: object) => {
      exit(await (await import('./why-command.ts')).why(subject, options))
    })
}

function addUndo(parent: Command, exit: Exit): void {
  verbose(common(parent.command('undo <delivery>').description('take a release back, by its id or name; no content is sent')))
    .option('--batch <sizes>', BATCH_HELP)
    .option('--max-failed <count>', MAX_FAILED_HELP)
    .option('--timeout <time>', 'give up after 90s, 5m, 1h')
    .option('--detach', DETACH_HELP)
    .action(async (id: string, options: object) => {
      const { undo } = await import('./steering.ts')
      exit(await undo(id, options))
    })
}
