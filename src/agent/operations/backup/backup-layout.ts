/**
 * The layout of a backup: a tar.gz of regular files, named as in the data directory (docs/operating/cluster.md#back-up).
 *
 *     backup = "backup.json" state* placed* values* "journal" ("contents/ID/manifest" "contents/ID/data" ["contents/ID/have"])*
 *
 * The names are a closed list (data-files.ts), for writing and for reading. So no name in an archive can lead out of the target.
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
  node: z.optional(z.string().max(256)),
})
