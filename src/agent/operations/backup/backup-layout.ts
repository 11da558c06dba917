/**
 * The layout of a backup: a tar.gz of regular files, named as in the data directory (docs/operating/cluster.md#back-up).
 *
 *     backup = "backup.json" state* placed* values* "journal" ("contents/ID/manifest" "contents/ID/data" ["contents/ID/have"])*
 *
 * The names are a closed list, for writing and for reading. So no name in an archive can lead out of the target.
 */
import { z } from 'zod'

/** Raised when an earlier version could no longer restore a backup correctly. */
export const BACKUP_FORMAT = 1
export const HEAD_FILE = 'backup.json'

/** Which contents a backup holds. `essential` means the pinned ones, which include the history of topics, and those that have a name. */
export const CONTENT_CHOICES = ['essential', 'all', 'none'] as const
export type ContentChoice = (typeof CONTENT_CHOICES)[number]

/** The first file of a backup. */
export interface BackupHead {
  readonly format: number
  /** The format of the data directory. */
  readonly storeFormat: number
  /** The version of Polycast that made the backup. */
  readonly version: string
  /** Ms since 1970. */
  readonly createdAt: number
  /** The node's name, where the directory tells it. */
  readonly node?: string
}

export const backupHead: z.ZodType<BackupHead> = z.object({
  format: z.int().min(1),
  storeFormat: z.int().min(1),
  version: z.string().max(100),
  createdAt: z.int().min(0).max(8e15),
  node: z.exactOptional(z.string().max(256)),
})

/**
 * The files that describe the node and must fit together. `api-token` and `trust/tokens` are left out on purpose: a restore would bring
 * back tokens that were withdrawn since.
 */
export const STATE_FILES: readonly string[] = [
  ...['authorities.pem', 'node.pem', 'node.key', 'gossip-keys', 'revoked', 'changed', 'seeds', 'authority.key', 'names', 'hosts'].map(
    (name) => `trust/${name}`,
  ),
  ...['owner', 'tags', 'snapshot', 'generation'].map((name) => `gossip/${name}`),
  'catalog',
  'records',
  'chains/own',
  'chains/clears',
  'chains/subscriptions',
  'chains/closed',
  'chains/workers',
  'chains/sightings',
  'chains/drops',
]

/** The name of a record in `placed`. */
export const PLACED_NAME: RegExp = /^[0-9a-f]{40}$/

/** The name of a file in `chains/values`, which has the values of a topic's keys. */
export const VALUES_NAME: RegExp = /^[0-9a-f]{12}$/

/** Whether a backup may have a file of this name after its head. */
export function isBackedUp(name: string): boolean {
  if (name.startsWith('placed/')) return PLACED_NAME.test(name.slice('placed/'.length))
  if (name.startsWith('chains/values/')) return VALUES_NAME.test(name.slice('chains/values/'.length))
  return STATE_FILES.includes(name) || name === 'journal' || /^contents\/[0-9a-f]{64}\/(?:manifest|data|have)$/.test(name)
}
