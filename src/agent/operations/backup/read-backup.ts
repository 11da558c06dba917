/** Reads a backup, and refuses everything that `polycast backup` does not write. */
import { unpackArchive } from '../../../system/tar/tar-gzip.ts'
import type { ArchivedFile, FoundEntry } from '../../../system/tar/tar-gzip.ts'
import { explainError } from '../../../system/errno.ts'
import { isRecord } from '../../../core/lib/unknown-values.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { STORE_VERSION } from '../../transfer/store/journal.ts'
import { BACKUP_FORMAT, backupHead, HEAD_FILE } from './backup-layout.ts'
import type { BackupHead } from './backup-layout.ts'
import { dataFileRow } from '../../transfer/store/disk/data-files.ts'

/** A backup to be read. */
export interface BackupSource {
  /** Its name in messages. */
  readonly file: string
  readonly bytes: AsyncIterable<Uint8Array>
}

const MAX_HEAD_BYTES = 64 * 1024
const NO_BACKUP = 'it is not a Polycast backup'

/**
 * Hands each file to `take`, which must read its body to the end. Resolves only if the whole archive was good. Errors: backup-invalid,
 * backup-newer, and the PolycastErrors of `take` and of the source.
 */
export async function readBackup({ file, bytes }: BackupSource, take: (file: ArchivedFile) => Promise<void>): Promise<BackupHead> {
  const invalid = (reason: string, cause?: unknown): Error => fail('backup-invalid', { file, reason }, cause)
  let head: BackupHead | undefined
  let hasJournal = false
  try {
    for await (const entry of unpackArchive(bytes)) {
      if (head === undefined) {
        head = await headOf(entry, file)
        continue
      }
      if (!entry.isFile || dataFileRow(entry.name)?.backup === undefined)
        throw invalid(`it has the entry ${JSON.stringify(entry.name.slice(0, 200))}, which no backup has`)
      hasJournal ||= entry.name === 'journal'
      await take(entry)
    }
  } catch (error) {
    if (isPolycastError(error)) throw error
    const isCut = /unexpected end|truncated/.test(explainError(error))
    if (isCut) throw invalid('it is cut off', error)
    throw invalid(`${head === undefined ? `${NO_BACKUP}, or ` : ''}it is damaged (${explainError(error)})`, error)
  }
  if (head === undefined || !hasJournal) throw invalid(NO_BACKUP)
  return head
}

/** Reads a backup to its end and writes nothing. Errors: as `readBackup`. */
export function checkBackup(source: BackupSource): Promise<BackupHead> {
  return readBackup(source, async ({ body }) => {
    for await (const piece of body) void piece
  })
}

async function headOf({ name, bytes, body }: FoundEntry, file: string): Promise<BackupHead> {
  if (name !== HEAD_FILE || bytes > MAX_HEAD_BYTES) throw fail('backup-invalid', { file, reason: NO_BACKUP })
  const pieces: Uint8Array[] = []
  for await (const piece of body) pieces.push(piece)
  const value: unknown = JSON.parse(Buffer.concat(pieces).toString())
  // The head of a later format may have a different shape, so its two format numbers are checked before it is parsed.
  if (isRecord(value) && (Number(value['format']) > BACKUP_FORMAT || Number(value['storeFormat']) > STORE_VERSION))
    throw fail('backup-newer', { file, version: String(value['version']).slice(0, 100) })
  const head = backupHead.safeParse(value).data
  if (head === undefined) throw fail('backup-invalid', { file, reason: `its ${HEAD_FILE} is damaged` })
  return head
}
