/**
 * The record of setup's changes on a machine, by which they can be undone to the byte. It is written before the files. So after any crash
 * each file is either unchanged or as the record says, and its digest tells which.
 *
 * The record holds only the changed parts of a file, because the rest may hold secrets. Only root may write it: a user who could write it
 * could make root write any file.
 */
import { createHash } from 'node:crypto'
import { apply, lineEnd, revert, takeOut, type Edit } from './edit.ts'
import { Json } from './json.ts'

/** The directory of a machine's record. The record of a user without root is below $XDG_STATE_HOME. */
export const RECORD_DIRECTORY = '/var/lib/polycast-engines'

/** Setup's changes to one file. */
export interface FileRecord {
  readonly path: string
  /** The engines that it was changed for. */
  readonly engines: readonly string[]
  /** SHA-256 of the file before the change; empty if setup created it. */
  readonly before: string
  readonly after: string
  readonly edits: readonly Edit[]
  /** The file was handed to the agent. It is wholly setup's, and has no edits. */
  readonly isHandedOver?: true
  /** Directories that were made for it, the outermost first. */
  readonly directories: readonly string[]
}

/** The settings with which an engine was set up. The next setup starts from them. */
export interface EngineRecord {
  readonly name: string
  readonly mirror: string
  /** The operator has named `mirror`. */
  readonly isMirrorNamed?: true
  readonly registries: readonly string[]
  /** The ids of the users who run it without root. The mirror serves them as it serves root. */
  readonly users?: readonly number[]
  /** Its configuration file, if the user named one. */
  readonly config?: string
  /** The reason for each registry that did not get the mirror. */
  readonly leftOut?: Readonly<Record<string, string>>
}

/** The whole record. A file that is just being changed has two entries, the newer one first. */
export interface SetupRecord {
  readonly version: 1
  readonly engines: readonly EngineRecord[]
  readonly files: readonly FileRecord[]
}

export const NO_RECORD: SetupRecord = { version: 1, engines: [], files: [] }

/** SHA-256 of a file's bytes; empty for none. */
export function digestOf(bytes: Uint8Array | undefined): string {
  return bytes === undefined ? '' : createHash('sha256').update(bytes).digest('hex')
}

const BOM = '\u00ef\u00bb\u00bf'

/** A file's bytes as a text with one character per byte, and its byte-order mark apart. */
export function toText(bytes: Uint8Array): { mark: string; text: string } {
  const all = Buffer.from(bytes).toString('latin1')
  return all.startsWith(BOM) ? { mark: BOM, text: all.slice(BOM.length) } : { mark: '', text: all }
}

export function toBytes(mark: string, text: string): Buffer {
  return Buffer.from(mark + text, 'latin1')
}

/** A file without setup's entries. */
export interface Former {
  /** Undefined if there was no file. */
  readonly bytes: Buffer | undefined
  /**
   * `same`: these are the bytes from before setup. `kept`: the file was edited since, and those edits stay. `lost`: setup's entries can no
   * longer be recognised, so nothing was taken out.
   */
  readonly how: 'same' | 'kept' | 'lost'
}

/** Computes a file without setup's entries from its records, the newest first. */
export function formerOf(bytes: Buffer | undefined, records: readonly FileRecord[]): Former {
  if (records.some(({ isHandedOver }) => isHandedOver)) return { bytes: undefined, how: 'same' }
  const now = digestOf(bytes)
  for (const { before, after, edits } of records) {
    // The file was not changed yet, or has been restored or removed.
    if (now === before || bytes === undefined) return { bytes, how: 'same' }
    if (now !== after) continue
    if (before === '') return { bytes: undefined, how: 'same' }
    const { mark, text } = toText(bytes)
    return { bytes: toBytes(mark, revert(text, edits)), how: 'same' }
  }
  if (bytes === undefined || records.length === 0) return { bytes, how: 'same' }
  const { mark, text } = toText(bytes)
  for (const { path, before, edits } of records) {
    const rest = takeOut(text, edits) ?? withoutItems(text, path, edits)
    if (rest === undefined) continue
    const isEmpty = rest.trim() === '' || (path.endsWith('.json') && /^\s*\{\s*\}\s*$/.test(rest))
    return { bytes: before === '' && isEmpty ? undefined : toBytes(mark, rest), how: 'kept' }
  }
  return { bytes, how: 'lost' }
}

/** A program that rewrites JSON changes its layout but not its lists, so the added item is searched for in the list. */
function withoutItems(text: string, path: string, edits: readonly Edit[]): string | undefined {
  if (!path.endsWith('.json')) return undefined
  const [, key, item] = /(?:"([^"]+)": \[)?"(https?:[^"]+)"/.exec(edits[0]?.added ?? '') ?? []
  if (item === undefined) return undefined
  const edit = new Json(path, text).without('registry-mirrors', item, key !== undefined)
  return edit === undefined ? undefined : apply(text, [edit])
}

/** Converts edits to the line ends of a text. */
export function inLineEndsOf(text: string, edits: readonly Edit[]): Edit[] {
  const end = lineEnd(text)
  return edits.map((edit) => ({ ...edit, added: edit.added.replace(/\r?\n/g, end) }))
}
