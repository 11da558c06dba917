/** The record of one scene over ssh: its commands, and the disks of all hosts before and after them. Paths have no first slash. */
import type { DeliveryEvent } from '#src/agent/deliveries/orders/delivery-info.js'
import type { DestinationInfo } from '#src/agent/deliveries/orders/destinations/destination-info.js'
import type { SshReceipt } from '../../testbed/testing/ssh-hosts.ts'
import type { Snapshot } from '../like-rsync/snapshots.ts'

export const HOSTS = ['web1', 'web2', 'web3'] as const
export type Host = (typeof HOSTS)[number]

export const UIDS = { root: 0, deploy: 2001, other: 2002 } as const
export type User = keyof typeof UIDS

/** How the builds of a scene are sent. `several` names each entry of a build as a source, and `file` only its index. */
export type Shape = 'file' | 'directory' | 'several' | 'release'

export interface Build {
  /** The text of its file `index`. */
  readonly name: string
  /** Its directory, relative to the operator's folder. */
  readonly source: string
  /** The entries that a destination should get. */
  readonly tree: Snapshot
  /** It is of another project than the scene's other builds. */
  readonly isForeign: boolean
}

/**
 * A reason why a host may fail.
 * - `cut`: its connection is killed. `killed`: its shell or agent is.
 * - `link`: another user's link leads the destination elsewhere, so the host has to fail.
 * - `doubt`: such a link may be replaced, be left alone or be refused.
 * - `race`: that user changes the destination during the round, so only the rest of the disk can be judged.
 */
export type Cause = 'down' | 'cut' | 'killed' | 'timeout' | 'hook' | 'link' | 'doubt' | 'race'

/** The words of a command, and their meaning for the checks. */
export interface Intent {
  readonly kind: 'send' | 'undo' | 'releases'
  readonly words: readonly string[]
  /** The user who writes on the hosts. */
  readonly writer: User
  readonly build?: Build
  readonly isDeleting?: boolean
  readonly isReplacing?: boolean
  readonly allow?: readonly string[]
  /** The words have a slip, and the other fields say what the operator meant. */
  readonly isMistyped?: boolean
  /** The operator means to exclude the files that ../safety/slips.ts names. */
  readonly isSparing?: boolean
  /** The host that the operator means to leave out. */
  readonly except?: Host
  readonly isDryRun?: boolean
  readonly mode?: number
  readonly owner?: User
  /** The hook prints the index that it finds, and a failing one then exits with 1. */
  readonly hook?: 'good' | 'failing'
  /** The hosts whose older version has nearly all blocks of the build. */
  readonly similarAt?: readonly Host[]
}

export interface Command extends Intent {
  /** `killed` by the scene, or `hung` and then killed. */
  readonly exit: number | 'killed' | 'hung' | 'crashed'
  readonly receipts: Readonly<Partial<Record<Host, SshReceipt>>>
  readonly events: readonly DeliveryEvent[]
  /** The code with which the whole command has ended. */
  readonly errorCode: string | undefined
  /** The answer of `releases`. */
  readonly list: DestinationInfo | undefined
  readonly stderr: string
}

/** Commands that run at the same time. */
export interface Round {
  readonly commands: readonly Command[]
  readonly causes: Readonly<Partial<Record<Host, Cause>>>
  readonly before: Readonly<Record<Host, Snapshot>>
  /** Taken when no process of the commands is left on any host. */
  readonly after: Readonly<Record<Host, Snapshot>>
  /** The planted programs that root has run. */
  readonly ran: readonly string[]
  /** The processes that did not end. */
  readonly strays: readonly string[]
}

export interface Story {
  readonly name: string
  readonly shape: Shape
  /** The directory that gets the entries of a build, or the releases. */
  readonly site: string
  readonly builds: Build[]
  readonly rounds: Round[]
  /** For the report: what the scene has done, in order. */
  readonly notes: string[]
}

/** The promises that the storm over ssh checks. ../README.md says what each one means. */
export const SSH_CHECKS = [
  'loss',
  'meant',
  'refusal',
  'outside',
  'rights',
  'programs',
  'build',
  'receipt',
  'exit',
  'fails',
  'list',
  'resume',
  'update',
  'files',
  'hang',
] as const

/** The host of a member's name, which has the login in front. */
export function hostOf(member: string): Host {
  return HOSTS.find((host) => member.endsWith(host))!
}

/** The most bytes that a command has reported for a host. */
export function haveBytesOf({ events }: Command, host: Host): number {
  const members = events.flatMap((one) => (one.event === 'progress' ? one.members : []))
  return Math.max(0, ...members.filter(({ name }) => hostOf(name) === host).map(({ haveBytes }) => haveBytes))
}
