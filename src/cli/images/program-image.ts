/** The commands about container images: names, flags, help. */
import { Option, type Command } from 'commander'
import type { ImageAction } from '../../agent/images/distribution/image-info.ts'
import { BATCH_HELP, MAX_FAILED_HELP } from '../deliveries/program-deliveries.ts'
import { addSshFlags, hookTimeoutFlag } from '../ssh/program-ssh.ts'
import type { ImageSendOptions } from './image-send.ts'
import {
  collect,
  examples,
  NO_HERE_HELP,
  NO_REQUIRE_ALL_HELP,
  REQUIRE_ALL_HELP,
  SELECTOR_HELP,
  verbose,
  apiCommand,
  priorityFlag,
} from '../arguments/shared-flags.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { standalone, withAgent } from '../arguments/actions.ts'

const ENGINES = 'which engine: auto (all that are here), containerd, docker, podman, crio, k3s (RKE2 too)'

/** `polycast image …`. */
export function addImages(program: Command): void {
  const image = program.command('image').description('pull and send container images through the cluster')
  addSetup(image)
  addPulls(image)
  addSend(image)
  addChanges(image)
}

/** `setup`, `check`. */
function addSetup(image: Command): void {
  engineOptions(
    image.command('setup').description("make the container engines of this machine ask the agent's mirror first, then the registry itself"),
  )
    .option(
      '--registry <host>',
      'only for images of this registry, such as ghcr.io; may be repeated, and adds to the earlier ones',
      collect,
    )
    .option('--user <name>', 'also serve sent and private images to this user, for rootless podman or docker; may be repeated', collect)
    .option('--dry-run', 'show what would change, and change nothing')
    .option('--undo', "remove all changes that setup has made to the engines' files")
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      '\nWrites as root to the files that each engine really reads, shows each change, and says which engine has to be restarted; it restarts none.' +
        '\nA second run changes nothing. While the agent is stopped, engines pull from the registries as before.',
    )
    .action(standalone(async () => (await import('./image-setup.ts')).imageSetup))
  engineOptions(apiCommand(image, 'check [image]', 'tell whether each engine asks the mirror, and if not, why and how to fix it'))
    .addHelpText(
      'after',
      '\nWith an image, each engine here pulls it, and the command reports whether the mirror served it. The image stays on the machine; no tag is moved.' +
        '\nExit code: 0 this agent has the port, the engines are set to ask it, and the image came through it; 3 otherwise.',
    )
    .action(withAgent(async () => (await import('./image-check.ts')).imageCheck))
}

const RECEIVER_HAZARDS = ['absent-members', 'selector-unmatched'] as const

/** `pull`, `ls`, `show`, `why`. */
function addPulls(image: Command): void {
  verbose(apiCommand(image, 'pull <image>', 'preload an image on members before their engines pull it, with a receipt from each'))
    .requiredOption('--to <selector>', `the receivers: all, ${SELECTOR_HELP}`)
    .addOption(allowFlag(RECEIVER_HAZARDS))
    .option('--platform <platform>', "linux/arm64, or all; may be repeated; by default each machine's own", collect)
    .option('--timeout <time>', 'give up after 90s, 5m, 1h')
    .addOption(priorityFlag())
    .option('--authfile <file>', 'where the login for a private image is saved; by default where docker login and podman login save it')
    .addHelpText(
      'after',
      '\nThis machine is included if the selector matches it. Exit code: 0 all have it, 3 some or none, 1 the registry failed. Ctrl-C cancels the pull.',
    )
    .action(withAgent(async () => (await import('./image-pull.ts')).pullImage, 'handle'))
  apiCommand(image, 'ls', 'list the images that were pulled through this machine, or sent to it').action(
    withAgent(async () => (await import('./image-ls.ts')).listImages),
  )
  apiCommand(image, 'show <image>', 'show an image, by its name or digest').action(
    withAgent(async () => (await import('./image-ls.ts')).showImage),
  )
  apiCommand(image, 'why <image>', 'tell where the bytes of an image, or of one layer by its digest, came from, and how fast').action(
    withAgent(async () => (await import('./image-ls.ts')).explainImage),
  )
}

function addSend(image: Command): void {
  const engineFlag = (flag: string, help: string): Option =>
    new Option(`${flag} <engine>`, help).choices(['docker', 'podman', 'containerd', 'k3s'])
  const command = verbose(
    apiCommand(image, 'send <source>', "deliver an archive, an OCI layout or an image of this machine's engine, with no registry"),
  )
    .addHelpText(
      'before',
      examples(
        'polycast image send app:1.4 --to role=web',
        'polycast image send app:1.4 --ssh hosts.txt',
        'docker save app db | polycast image send - --to all --load',
        'polycast image send build/oci --as registry.example.com/team/app:1.4 --to all --standing',
      ),
    )
    .optionsGroup('Receivers:')
    .option('--to <selector>', `the receivers: all, ${SELECTOR_HELP}`)
    // Without its positive form, Commander would set the flag by default, also over ssh.
    .addOption(new Option('--here').hideHelp())
    .option('--no-here', NO_HERE_HELP)
    .option('--require-all', REQUIRE_ALL_HELP)
    .option('--no-require-all', NO_REQUIRE_ALL_HELP)
    .option('--standing', 'also deliver to members that join later, until it is cancelled, replaced or removed')
    .option('--no-standing', 'end the standing order for these images, instead of inheriting it')
    .optionsGroup('The image:')
    .option('--as <name>', 'send the image under this name instead of its own')
    .option('--load', "also put it into each machine's engine, which then needs no image setup; with --ssh, the default")
    .addOption(engineFlag('--engine', 'load it into this engine; by default the one that each machine runs'))
    .addOption(engineFlag('--from', 'the source is an image of this engine; by default the first that has it'))
    .optionsGroup('The delivery:')
    .option('--timeout <time>', 'give up after 90s, 5m, 1h')
    .addOption(priorityFlag())
    .option('--id <id>', 'your own id for the delivery; repeating it joins that delivery')
    .option('--detach', 'print the id of the delivery and leave it running')
    .option('--upload', 'upload the archive to the agent; the default with --id, and where the agent cannot read it')
    .option('--then <hook>', "run this hook from each member's configuration once it has the image; with --ssh, a command")
    .option('--batch <sizes>', BATCH_HELP)
    .option('--max-failed <count>', MAX_FAILED_HELP)
    .addOption(allowFlag([...RECEIVER_HAZARDS, 'source-open', 'image-unreachable', 'image-unfit']))
    .addHelpText(
      'after',
      '\nThe source is a file or directory, - for standard input, or else the name of an image. This machine is included if the selector matches it.' +
        '\nExit code: 0 all have it, 3 some or none, 1 the source failed. Ctrl-C cancels the delivery.',
    )
    .action(async (source: string, flags: ImageSendOptions) => {
      if (flags.to === undefined && flags.ssh === undefined)
        command.error("error: required option '--to <selector>' not specified; for machines without an agent, give --ssh")
      process.exitCode = await (await import('./image-send.ts')).sendImage(source, flags)
    })
  addSshFlags(command, hookTimeoutFlag())
}

/** `rm`, `pin`, `unpin`. */
function addChanges(image: Command): void {
  const add = (name: string, action: ImageAction, description: string): Command =>
    apiCommand(image, `${name} <image>`, description)
      .option('--to <selector>', `the members, instead of this machine alone: all, ${SELECTOR_HELP}`)
      .addOption(allowFlag(RECEIVER_HAZARDS))
      .addHelpText(
        'after',
        '\nExit code: 0 done, 3 a selected member has failed or did not answer, 1 this machine has failed, or no member has the image.',
      )
      .action(withAgent(async () => (await import('./image-change.ts')).changeImage(action)))
  add('rm', 'remove', "remove an image from the agents' stores; layers of other images stay").option(
    '--force',
    'also remove a pinned image',
  )
  add('pin', 'pin', 'keep a pulled image from being evicted, and serve it however long its registry is down')
  add('unpin', 'unpin', 'let a pinned image be evicted again')
}

function engineOptions(command: Command): Command {
  return command
    .option('--runtime <engine>', ENGINES, 'auto')
    .option('--config <file>', 'the configuration file of that engine, if it is not the default')
    .option('--root <dir>', "where this machine's file system is mounted, as that of a Kubernetes node in a container", '/')
    .option('--mirror <address:port>', "where the agent's mirror listens (127.0.0.1:501, or the address that setup was given before)")
}
