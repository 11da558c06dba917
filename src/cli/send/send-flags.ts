/**
 * The table of `send`'s flags: what each one does with agents, on the relayed way and on the direct way. `flag-rules.ts` makes the
 * refusals and the choice of the way from it, and `npm run docs` makes docs/reference/send-flags.md.
 */
import type { SshFlags } from '../ssh/ssh-flags.ts'
import type { SendOptions } from './send.ts'

/** A flag, by the name of its value. The omitted options are set by the code, and `rules` gathers the three flags of patterns. */
export type FlagName =
  | Exclude<keyof (SendOptions & SshFlags), 'rules' | 'gathered' | 'asProgram' | 'asImage'>
  | 'exclude'
  | 'include'
  | 'excludeFrom'

/** The effect of a flag on one way. A `reason` is worded to follow "because". */
export type FlagEffect =
  | { readonly kind: 'works'; readonly how?: string }
  | { readonly kind: 'refused'; readonly reason: string; readonly next: string }

/**
 * The direct way has two more effects, which `values` may limit. With `relays`, all hosts take the relayed way. With `prefers`, a host that
 * cannot run the program stays on the direct way, where the flag has less effect.
 */
export type DirectEffect =
  | Exclude<FlagEffect, { kind: 'refused' }>
  | { readonly kind: 'relays' | 'prefers'; readonly reason: string; readonly values?: readonly string[] }

/** The way is chosen while the command runs, so both ways over ssh refuse a flag, or neither does. */
export type FlagRow = { readonly agents: FlagEffect } & (
  | { readonly relayed: Exclude<FlagEffect, { kind: 'refused' }>; readonly direct: DirectEffect }
  | { readonly relayed: Extract<FlagEffect, { kind: 'refused' }>; readonly direct: Extract<FlagEffect, { kind: 'refused' }> }
) & {
    /** The value whose promise holds even where the flag is refused, so that it passes. By default that is false, the negation. */
    readonly holds?: boolean
    /** The flag is refused without one of these. */
    readonly needs?: { readonly oneOf: readonly FlagName[]; readonly reason: string }
    /** The flags that it cannot be combined with, each with the reason and the next step. */
    readonly excludes?: { readonly [Other in FlagName]?: string }
  }

const WORKS = { kind: 'works' } as const
const EVERYWHERE = { agents: WORKS, relayed: WORKS, direct: WORKS } as const
const INSTALL = 'Install agents with polycast up --ssh, and send with --to.'
const CONTRADICTS = 'they contradict each other. Leave out one of the two.'
const LEAVE_OUT = 'Leave the flag out.'

const NEEDS_LOGIN = sshOnly('only hosts are logged in to')
const NEEDS_SUDO = sshOnly('an agent works as its own user')
const NEEDS_LIST = sshOnly('it chooses among the listed hosts')
const NEEDS_PROGRAM = sshOnly('an installed agent has its own program and data directory')
const NAMES_AGENT = agentsOnly('the command then talks to no installed agent', 'Leave out one of the two.')
const NAMES_ONLY = works('only a name; a repeat sends again, or is refused for a release')
const HOOK = { agents: works("a hook's name"), relayed: works('a command'), direct: works('a command') } as const
const RELEASING = relayedOnly('a shell keeps no releases')
const OF_RELEASE = { ...RELEASING, needs: { oneOf: ['release'], reason: 'it applies only to a release' } } as const
const OF_URL = relayedOnly('only an agent reads a URL')
const OF_EARLIER_READ = agentsOnly('only installed agents remember what a URL gave before', LEAVE_OUT)
const BATCHING = relayedOnly('only agents take turns')

export const SEND_FLAGS: Readonly<Record<FlagName, FlagRow>> = {
  to: agentsOnly('it chooses among the members of a cluster', 'Choose among hosts with --ssh-group or --ssh-except.'),
  here: agentsOnly('only the listed hosts receive', 'Add this machine to the list.'),
  requireAll: { ...agentsOnly('every listed host counts', 'Leave out hosts with --ssh-except.'), holds: true },
  requireInventory: agentsOnly('only a lasting cluster knows the machines that are off', 'Leave the flag out: every listed host counts.'),
  standing: agentsOnly('no agent stays behind to serve machines that come later', INSTALL),
  dest: {
    agents: works('below `dest-roots`'),
    relayed: works('anywhere; relative to the home'),
    direct: works('anywhere; relative to the home'),
  },
  mkdir: EVERYWHERE,

  dryRun: EVERYWHERE,
  allow: EVERYWHERE,
  timeout: EVERYWHERE,
  rate: { ...EVERYWHERE, direct: works('for all hosts together') },
  priority: { ...EVERYWHERE, direct: { kind: 'relays', values: ['low', 'high'], reason: 'a shell does not see the other traffic' } },
  compress: EVERYWHERE,
  differences: { ...EVERYWHERE, direct: { kind: 'prefers', values: ['always'], reason: 'a shell takes only whole blocks' } },
  id: { agents: works('a repeat joins the delivery'), relayed: NAMES_ONLY, direct: NAMES_ONLY },
  detach: agentsOnly('the work ends with the command', 'Run the command in the background, or install agents with polycast up --ssh.'),
  watch: {
    ...agentsOnly('no agent stays behind to take the next change', INSTALL),
    excludes: {
      dryRun: 'a dry run ends after one look. Try the delivery without --watch first.',
      detach: 'it keeps running to see changes. Run the command in the background.',
      id: 'it orders a new delivery for each change. Leave out --id.',
      requireAll: 'it serves each member when that is back. Leave out --require-all.',
      requireInventory: 'it serves each member when that is back. Leave out --require-inventory.',
    },
  },
  pause: { ...agentsOnly('it belongs to --watch', INSTALL), needs: { oneOf: ['watch'], reason: 'it is the wait after a change' } },

  exclude: EVERYWHERE,
  include: EVERYWHERE,
  excludeFrom: EVERYWHERE,
  copyLinks: EVERYWHERE,
  allowEmpty: EVERYWHERE,

  delete: EVERYWHERE,
  replace: relayedOnly('a shell cannot swap two directories in one step'),
  maxDelete: { ...EVERYWHERE, excludes: { release: 'a release is written to a new folder. Leave out --max-delete.' } },
  mode: EVERYWHERE,
  owner: EVERYWHERE,
  group: EVERYWHERE,
  times: EVERYWHERE,

  release: RELEASING,
  keep: OF_RELEASE,
  shared: OF_RELEASE,
  before: { ...OF_RELEASE, ...HOOK, direct: RELEASING.direct },
  // oxlint-disable-next-line unicorn/no-thenable -- it is the flag --then, and its row is no function
  then: HOOK,
  once: {
    ...OF_RELEASE,
    ...HOOK,
    direct: RELEASING.direct,
  },
  check: { ...HOOK, excludes: { release: 'it tests a single file. Test a release with --before.' } },
  noShared: OF_RELEASE,
  noBefore: { ...EVERYWHERE, excludes: { before: CONTRADICTS } },
  noThen: { ...EVERYWHERE, excludes: { then: CONTRADICTS } }, // oxlint-disable-line unicorn/no-thenable -- it is the flag --then
  noCheck: { ...EVERYWHERE, excludes: { check: CONTRADICTS } },
  hookOutput: EVERYWHERE,
  batch: BATCHING,
  maxFailed: { ...BATCHING, needs: { oneOf: ['batch', 'once'], reason: 'without batches all members switch at once' } },
  skipAbsent: {
    ...agentsOnly('no agent stays behind to serve a host that returns', 'Allow for hosts that are down with --max-failed.'),
    needs: { oneOf: ['batch'], reason: 'without batches no member waits for another' },
  },
  window: agentsOnly('no agent stays behind to wait for those hours', INSTALL),
  force: EVERYWHERE,

  upload: {
    ...agentsOnly('the source is always read on this machine', LEAVE_OUT),
    excludes: { agentPath: 'they name different machines for the source. Leave out one of the two.' },
  },
  agentPath: agentsOnly('the source is always read on this machine', "Run the command on the agent's machine, without the flag."),
  name: EVERYWHERE,
  fresh: { ...EVERYWHERE, direct: works('it always reads the whole source') },
  header: OF_URL,
  sourceKey: OF_EARLIER_READ,
  staleIfError: OF_EARLIER_READ,
  s3Endpoint: OF_URL,
  s3Region: OF_URL,
  s3PathStyle: OF_URL,
  s3Profile: OF_URL,
  s3Anonymous: OF_URL,

  ssh: { ...EVERYWHERE, agents: works('`--to` takes its place') },
  sshGroup: NEEDS_LIST,
  sshExcept: NEEDS_LIST,
  sudo: NEEDS_SUDO,
  sudoUser: NEEDS_SUDO,
  askPassword: NEEDS_LOGIN,
  passwordFile: NEEDS_LOGIN,
  sudoPasswordFile: NEEDS_SUDO,
  sshCommand: NEEDS_LOGIN,
  sshTimeout: NEEDS_LOGIN,
  relayPort: sshOnly('an installed agent has its own ports'),
  sshCache: NEEDS_PROGRAM,
  sshProgram: NEEDS_PROGRAM,
  sshClean: NEEDS_PROGRAM,
  sshWay: sshOnly('members always pass the bytes on'),
  hookTimeout: sshOnly('each agent has its own limit', 'Set the option hook-timeout on the members.'),

  api: NAMES_AGENT,
  tokenFile: NAMES_AGENT,
  json: EVERYWHERE,
  verbose: EVERYWHERE,
}

const UNDO_HOOK = sshOnly('members run the hooks that the release has named', LEAVE_OUT)
const OWN_FILES = agentsOnly('it describes the agent of this machine, and each host has its own', 'Run polycast up with it on that host.')

/** The other commands with `--ssh` follow the table too. These are their further flags, and those that mean something else there. */
export const OTHER_FLAGS: Readonly<Record<string, Readonly<Record<string, FlagRow>>>> = {
  // oxlint-disable-next-line unicorn/no-thenable -- it is the flag --then, and its row is no function
  undo: { before: UNDO_HOOK, then: UNDO_HOOK, dest: sshOnly('a cluster finds a release by its id alone', LEAVE_OUT) },
  releases: { all: SEND_FLAGS.requireInventory },
  up: { name: OWN_FILES, data: OWN_FILES, config: OWN_FILES },
}

function works(how: string): Extract<FlagEffect, { kind: 'works' }> {
  return { kind: 'works', how }
}

function agentsOnly(reason: string, next: string): FlagRow {
  const refused = { kind: 'refused', reason, next } as const
  return { agents: WORKS, relayed: refused, direct: refused }
}

function sshOnly(reason: string, next = 'Name the hosts with --ssh, or leave the flag out.'): FlagRow {
  return { ...EVERYWHERE, agents: { kind: 'refused', reason, next } }
}

function relayedOnly(reason: string): { agents: typeof WORKS; relayed: typeof WORKS; direct: DirectEffect } {
  return { ...EVERYWHERE, direct: { kind: 'relays', reason } }
}
