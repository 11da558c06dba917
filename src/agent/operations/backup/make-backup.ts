/** Makes the backup of a data directory. It only reads, and needs no agent: one may run there, hang, or be of an earlier version. */
import { closeSync, existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileOf, packArchive } from '../../../system/tar/tar-gzip.ts'
import type { ArchivedFile } from '../../../system/tar/tar-gzip.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { RecordLog } from '../../../system/files/record-log.ts'
import { contentOf, NAME_SUBJECTS } from '../../deliveries/catalog/name-record.ts'
import { certifiedName } from '../../credentials/certificates/certified-name.ts'
import type { RecordLine } from '../../cluster/records/record-store.ts'
import { lastOwner } from '../startup/copied-directory.ts'
import { refuseUnfinishedRestore } from '../startup/restore-mark.ts'
import { CONTENT_NAME } from '../../transfer/store/space/garbage.ts'
import { encodeJournal, readJournal, STORE_VERSION } from '../../transfer/store/journal.ts'
import type { ContentRecord, JournalRecord } from '../../transfer/store/journal.ts'
import { BACKUP_FORMAT, HEAD_FILE } from './backup-layout.ts'
import type { BackupHead, ContentChoice } from './backup-layout.ts'
import { copyContent } from './content-copy.ts'
import { backedUpPaths, dataFileRow } from '../../transfer/store/disk/data-files.ts'
import { archivedFile, cutState, holdFile } from './state-cut.ts'

export interface BackupOrder {
  readonly directory: string
  readonly contents: ContentChoice
  /** The package's version. */
  readonly version: string
}

/** A description of a backup. It is complete once the last byte was read. */
export interface BackupSummary {
  node?: string
  hasNodeKey: boolean
  hasAuthorityKey: boolean
  contents: number
  contentBytes: number
  /** The number of contents of the store that were not chosen. */
  leftOut: number
  /** Contents that the store considers complete, but whose bytes were changed, damaged or removed. */
  incomplete: { id: string; name: string; missingBytes: number }[]
}

/** Yields the bytes of a backup, and calls `onEnd` before the last of them. Errors: data-dir-unusable, restore-unfinished. */
export async function* makeBackup(order: BackupOrder, onEnd: (summary: BackupSummary) => void): AsyncGenerator<Buffer> {
  refuseUnfinishedRestore(order.directory)
  yield* packArchive(filesOf(order, onEnd))
}

async function* filesOf(order: BackupOrder, onEnd: (summary: BackupSummary) => void): AsyncGenerator<ArchivedFile> {
  const { directory, version } = order
  const state = await cutState(directory)
  try {
    if (state.size === 0 && !existsSync(join(directory, 'journal'))) throw fail('backup-empty', { path: directory })
    // The journal is read after the cut, so it knows each content that the state names.
    const journal = readJournal(join(directory, 'journal'))
    const chosen = await choose(order, [...journal.contents.values()])
    const node = certifiedName(directory) ?? (await lastOwner(directory))
    const named = node === undefined ? {} : { node }
    const head: BackupHead = { format: BACKUP_FORMAT, storeFormat: STORE_VERSION, version, createdAt: Date.now(), ...named }
    yield fileOf(HEAD_FILE, `${JSON.stringify(head)}\n`)
    for (const [name, file] of state) yield archivedFile(directory, name, file)
    for (const path of backedUpPaths('single')) yield* singleFiles(directory, dirname(path))
    const versions = [...journal.versions].map(([path, contents]): JournalRecord => ({ t: 'versions', path, contents }))
    yield fileOf('journal', encodeJournal([...chosen.map(unverified), ...versions]))
    const summary: BackupSummary = {
      ...named,
      hasNodeKey: state.has('trust/node.key'),
      hasAuthorityKey: state.has('trust/authority.key'),
      contents: 0,
      contentBytes: 0,
      leftOut: journal.contents.size - chosen.length,
      incomplete: [],
    }
    for (const { id, contentId = id, name, complete, totalBytes = 0 } of chosen) {
      const copied = yield* copyContent(directory, id)
      summary.contents += Number(copied !== undefined)
      summary.contentBytes += copied?.bytes ?? 0
      // A content whose folder is gone was removed meanwhile.
      const missingBytes = copied?.missingBytes ?? (existsSync(join(directory, 'contents', id)) ? totalBytes : 0)
      if (complete !== undefined && missingBytes > 0) summary.incomplete.push({ id: contentId, name, missingBytes })
    }
    onEnd(summary)
  } finally {
    for (const { fd } of state.values()) closeSync(fd)
  }
}

async function choose({ directory, contents }: BackupOrder, all: readonly ContentRecord[]): Promise<ContentRecord[]> {
  if (contents === 'none') return []
  const named = await namedContents(join(directory, 'records'))
  const isEssential = ({ id, contentId = id, isPinned }: ContentRecord): boolean => isPinned || named.has(contentId)
  return all.filter((one) => CONTENT_NAME.test(one.id) && (isEssential(one) || (contents === 'all' && one.complete !== undefined)))
}

/** The contents that names stand for, as far as this node keeps the names. */
async function namedContents(path: string): Promise<Set<string | undefined>> {
  const contents = new Map<string, string | undefined>()
  if (!existsSync(path)) return new Set()
  await RecordLog.look(path, (text) => {
    if (!text.includes(`"subject":"${NAME_SUBJECTS}`)) return
    const line = JSON.parse(text.toString()) as RecordLine
    if (line.t !== 'floor') contents.set(line.subject, line.t === 'put' ? contentOf(line.records.at(-1)) : undefined)
  })
  return new Set(contents.values())
}

/** Each file of these folders is replaced whole and stands alone, so they need no common instant. */
async function* singleFiles(directory: string, folder: string): AsyncGenerator<ArchivedFile> {
  const path = join(directory, folder)
  const names = await readdir(path).catch((error: unknown) => {
    if (errnoOf(error) === 'ENOENT') return []
    throw fromErrno(error, { doing: 'data-dir', path })
  })
  for (const name of names.filter((one) => dataFileRow(`${folder}/${one}`)?.backup === 'single')) {
    const file = holdFile(join(path, name))
    if (file === undefined) continue
    try {
      yield archivedFile(directory, `${folder}/${name}`, file)
    } finally {
      closeSync(file.fd)
    }
  }
}

/** In a backup the bytes are in the data file. Without a stamp, the restored store verifies them before it gives them out. */
function unverified(record: ContentRecord): JournalRecord {
  return { t: 'content', ...record, placedAt: undefined, complete: undefined, takenBytes: undefined }
}
