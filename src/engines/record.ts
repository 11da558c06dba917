/**
 * The record of what setup has changed on a machine, so that it can be taken back to the byte. It is written before the files are: whatever a crash
 * leaves, each file is either as it was or as the record says, and both can be told from its digest.
 *
 * It holds the places that were changed and no more of a file, for there may be secrets in the rest; and it belongs to root alone, since whoever
 * could write it would have root write files of his choice.
 */
import { createHash } from 'node:crypto'
import { apply, lineEnd, revert, takeOut, type Edit } from './edit.ts'
import { Json } from './json.ts'

/** Where the record of a machine is; that of a user without root is below $XDG_STATE_HOME. */
export const RECORD_DIRECTORY = '/var/lib/polycast-engines'

/** What setup made of one file. */
export interface FileRecord {
  readonly path: string
  /** The engines that it was changed for. */
  readonly engines: readonly string[]
  /** SHA-256 of the file before; empty where setup made it. */
  readonly before: string
  readonly after: string
  readonly edits: readonly Edit[]
  /** Directories that were made for it, the outermost first. */
  readonly directories: readonly string[]
}

/** What an engine was set up with: the next setup goes on from there. */
export interface EngineRecord {
  readonly name: string
  readonly mirror: string
  readonly registries: readonly string[]
  /** Its configuration file, where that was named. */
  readonly config?: string
}

/** All that is remembered. Of files that are just being changed there are two records, the newer one first. */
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

/** A file's bytes as a text of one character each, without the mark that some editors put before it. */
export function toText(bytes: Uint8Array): { mark: string; text: string } {
  const all = Buffer.from(bytes).toString('latin1')
  return all.startsWith(BOM) ? { mark: BOM, text: all.slice(BOM.length) } : { mark: '', text: all }
}

export function toBytes(mark: string, text: string): Buffer {
  return Buffer.from(mark + text, 'latin1')
}

/** A file without what setup put there. */
export interface Former {
  /** Undefined: there was none. */
  readonly bytes: Buffer | undefined
  /**
   * `same`: these are the bytes of before setup; `kept`: somebody has changed the file since, and that stays; `lost`: what setup had put there is not
   * there any more in a form that it knows, so nothing was taken out.
   */
  readonly how: 'same' | 'kept' | 'lost'
}

/** What a file would be without setup, by the records of it, the newest first. */
export function formerOf(bytes: Buffer | undefined, records: readonly FileRecord[]): Former {
  const now = digestOf(bytes)
  for (const { before, after, edits } of records) {
    // It was not changed yet, or somebody has put it back, or removed it.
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

/** Programs that write JSON anew change its form, but not its lists: what was added is found there. */
function withoutItems(text: string, path: string, edits: readonly Edit[]): string | undefined {
  if (!path.endsWith('.json')) return undefined
  const [, key, item] = /(?:"([^"]+)": \[)?"(https?:[^"]+)"/.exec(edits[0]?.added ?? '') ?? []
  if (item === undefined) return undefined
  const edit = new Json(path, text).without('registry-mirrors', item, key !== undefined)
  return edit === undefined ? undefined : apply(text, [edit])
}

/** The edits in the line ends of a text. */
export function inLineEndsOf(text: string, edits: readonly Edit[]): Edit[] {
  const end = lineEnd(text)
  return edits.map((edit) => ({ ...edit, added: edit.added.replace(/\r?\n/g, end) }))
}
