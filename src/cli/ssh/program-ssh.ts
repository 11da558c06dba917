/** The flags of the commands that work over ssh. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { collect } from '../arguments/shared-flags.ts'

const GROUP = 'Over ssh:'

/** The hazards of every command that reads a list of hosts. */
export const LIST_HAZARDS: readonly Hazard[] = ['exception-unmatched', 'inventory-ignored']

export const SSH_WAYS = ['auto', 'direct', 'relay'] as const

export function sshWayFlag(): Option {
  const about = 'direct: through each login, with no binary there; relay: peer-to-peer; by default auto, or POLYCAST_SSH_WAY'
  return new Option('--ssh-way <way>', about).choices(SSH_WAYS)
}

export function hookTimeoutFlag(): Option {
  return new Option('--hook-timeout <time>', 'the time that a hook may take (60s)')
}

/** Adds `--ssh` and the flags that depend on it, including `further`. The table of `send`'s flags says which ones each way refuses. */
export function addSshFlags(command: Command, ...further: Option[]): Command {
  const hosts = new Option('--ssh <hosts>', 'agentless: reach these machines by ssh: web[01-40],deploy@db1:2222, a list or inventory, or -')
  const dependent = [
    new Option('--ssh-group <group>', 'take only this group of an Ansible inventory; repeatable').argParser(collect),
    new Option('--ssh-except <hosts>', 'leave out these machines, or this group; repeatable').argParser(collect),
    new Option('--sudo', 'write, and run commands, as root'),
    new Option('--sudo-user <user>', 'as --sudo, but as this user'),
    new Option('--ask-password', 'ask once for the password of the logins').conflicts('passwordFile'),
    new Option('--password-file <file>', 'read that password from a file'),
    new Option('--sudo-password-file <file>', "read the password for sudo from a file; by default it is the login's, or is asked for"),
    new Option('--ssh-command <command>', 'run this in place of ssh, such as "ssh -i deploy.key -J bastion"'),
    new Option('--ssh-timeout <time>', 'the time that a login may take (20s)'),
    new Option('--relay-port <port>', 'the TCP port that the machines open for each other; by default any free one').argParser(portOf),
    new Option('--ssh-cache <dir>', 'the folder in which the machines keep the binary and their state'),
    new Option('--ssh-program <file>', "Polycast's binary for machines with its processor, in place of a download; repeatable").argParser(
      collect,
    ),
    new Option('--ssh-clean', 'remove the binary and the state from the machines afterwards'),
    ...further,
  ]
  for (const option of [hosts.argParser(collect), ...dependent]) command.addOption(option.helpGroup(GROUP))
  if (!command.options.some(({ long }) => long === '--allow')) command.addOption(allowFlag(LIST_HAZARDS))
  return command.hook('preAction', async () => {
    const { refuseByWay } = await import('../send/flag-rules.ts')
    await refuseByWay(command.name(), command.opts())
  })
}

function portOf(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw new InvalidArgumentError('A port is a number up to 65535.')
}
