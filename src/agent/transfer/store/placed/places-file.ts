/**
 * The side file with a content's placements.
 *
 *   places   record*     (system/files/file-framing.ts)
 *   record   JSON {"at": number of the placement, "files": [[offset, bytes, path, size, inode, mtimeNs], …]}
 *            or JSON {"at", "files": [], "count": files of the whole placement, "columns": some of them, as `Encoded`}
 *
 * Thousands of files are written as columns, which is ten times as fast. An agent that knows only rows finds no placement in them, and
 * takes the content for a partial one.
 */
import * as fs from 'node:fs'
import { FileList, type FileColumns } from '../../../../outputs/disk/file-list.ts'
import { fileStampOf } from '../../../../outputs/disk/looks.ts'
import { encodeRecord } from '../../../../system/files/file-framing.ts'
import { replaceFile } from '../disk/files.ts'
import { isWhole, Placement } from './placement.ts'
import { readSideFile } from '../disk/side-file.ts'

/** `inode` and `mtimeNs` are decimal, because they are too large for a number. */
type Row = [offset: number, bytes: number, path: string, size: number, inode: string, mtimeNs: string]

/** `FileColumns`, with the bytes of each array in base64. */
type Encoded = Pick<FileColumns, 'paths'> & Record<'offsets' | 'lengths' | 'looks', string>

interface PlacesRecord {
  readonly at: number
  readonly files: readonly Row[]
  readonly count?: number
  readonly columns?: Encoded
}

const MAX_ROWS = 4096

/** Reads the complete placements in a side file. Empty if the file does not exist. Throws errno errors. */
export function readPlacements(path: string, totalBytes: number): Placement[] {
  return decodePlacements(readSideFile(path).bodies, totalBytes)
}

/** As `readPlacements`, from the bodies of the file's records. */
export function decodePlacements(bodies: readonly Uint8Array[], totalBytes: number): Placement[] {
  const lists: FileList[] = []
  for (const body of bodies) {
    const record = JSON.parse(bufferOf(body).toString('utf8')) as PlacesRecord
    const files = (lists[record.at] ??= new FileList(record.count))
    if (record.columns !== undefined) files.append(decodeColumns(record.columns))
    for (const [offset, bytes, path, size, inode, mtimeNs] of record.files)
      files.looks.setFile(files.add(path, offset, bytes), fileStampOf({ bytes: size, inode, mtimeNs, ctimeNs: '0' }))
  }
  return lists.filter((files) => isWhole(files, totalBytes)).map((files) => new Placement(files))
}

/**
 * Replaces the side file, or removes it if there are no placements. It is not synced: if a power cut takes it, the store only lacks those
 * chunks. Rejects with errno errors.
 */
export async function savePlacements(path: string, placements: readonly Placement[]): Promise<void> {
  if (placements.length === 0) return fs.promises.rm(path, { force: true })
  await replaceFile(path, recordsOf(placements), { isDurable: false })
}

function* recordsOf(placements: readonly Placement[]): Generator<Uint8Array, void> {
  const encode = (record: PlacesRecord): Uint8Array => encodeRecord(Buffer.from(JSON.stringify(record)))
  for (const [at, { files }] of placements.entries()) {
    const { count } = files
    if (count <= MAX_ROWS) yield encode({ at, files: Array.from({ length: count }, (_, index) => rowOf(files, index)) })
    else for (const part of files.parts()) yield encode({ at, files: [], count, columns: encodeColumns(part) })
  }
}

function rowOf(files: FileList, index: number): Row {
  const { path, offset, bytes, stamp } = files.at(index)
  return [offset, bytes, path, Number(stamp.size), String(stamp.ino), String(stamp.mtimeNs)]
}

function encodeColumns({ paths, offsets, lengths, looks }: FileColumns): Encoded {
  const textOf = (column: ArrayBufferView): string => bufferOf(column).toString('base64')
  return { paths, offsets: textOf(offsets), lengths: textOf(lengths), looks: textOf(looks) }
}

function decodeColumns({ paths, offsets, lengths, looks }: Encoded): FileColumns {
  // The bytes are copied, because typed arrays need aligned memory, and a buffer from Node's pool may not be aligned.
  const bytesOf = (text: string): ArrayBuffer => new Uint8Array(Buffer.from(text, 'base64')).buffer
  return {
    paths,
    offsets: new Float64Array(bytesOf(offsets)),
    lengths: new Float64Array(bytesOf(lengths)),
    looks: new Int32Array(bytesOf(looks)),
  }
}

function bufferOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}
