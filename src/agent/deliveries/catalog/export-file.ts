/**
 * The file of an export: JSON, one object on each line, in ASCII, so no editor's encoding changes it.
 *
 *     file   = head record* end
 *     head   = {"format":"polycast-catalog","version":1,"createdAt":MS,"by":NODE}
 *     record = {"subject":"KIND/NAME","key":…,"value":…,"by":NODE,"term":N,"stamp":N,"writtenAt":MS}
 *     end    = {"records":N,"exported":{…},"running":N}
 *
 * The end counts the records, so a file that was cut is noticed. A reader takes any line ends, blank lines, a byte-order mark and UTF-16.
 */
import { z } from 'zod'
import { formatBytes } from '../../../core/lib/quantities.ts'
import { parseJson } from '../../../core/lib/unknown-values.ts'
import { bytes, nodeName, time } from '../../cluster/calls/call-fields.ts'
import { fail } from '../../../system/errors.ts'
import { asUtf8 } from '../../../system/files/text-file.ts'
import { MAX_NAME_CHARACTERS, MAX_RECORD_BYTES } from '../../cluster/records/record-messages.ts'
import { bytesInCall } from '../../cluster/records/record-pages.ts'
import { isNewer } from '../../cluster/records/record.ts'
import type { VersionedRecord } from '../../cluster/records/record.ts'
import type { ExportEnd, KindCounts } from './catalog-api.ts'
import { contentOf, isName, NAME_KEY, NAME_SUBJECTS } from './name-record.ts'

export type ExportedKind = keyof KindCounts

/** Tokens are no part of an export: they belong to the authority of one cluster. */
export const EXPORTED_KINDS: readonly ExportedKind[] = ['name', 'source', 'delivery']

export interface FileRecord extends Omit<VersionedRecord, 'isPinned'> {
  /** Milliseconds since 1970. */
  readonly writtenAt: number
}

/** The records of a file, by subject and key. */
export type FileSubjects = Map<string, Map<string, FileRecord>>

const FORMAT = 'polycast-catalog'
const VERSION = 1
/** A file is checked whole, in memory, before anything is taken. */
const MAX_FILE_CHARACTERS = 512 * 1024 * 1024
const MAX_FILE_RECORDS = 2_000_000
/** Escapes make a record up to three times as long. */
const MAX_LINE_CHARACTERS = 4 * MAX_RECORD_BYTES
const FOREIGN = 'it does not begin as a file of polycast catalog export does'

const head = z.object({ format: z.literal(FORMAT), version: bytes })
const end = z.object({ records: bytes })
const record = z.object({
  subject: z.string().max(MAX_NAME_CHARACTERS),
  key: z.string().max(MAX_NAME_CHARACTERS),
  value: z.string(),
  by: nodeName,
  term: bytes,
  stamp: bytes,
  writtenAt: time,
})

export function headLine(createdAt: number, by: string): string {
  return lineOf({ format: FORMAT, version: VERSION, createdAt, by })
}

export function recordLine(subject: string, { key, value, by, term, stamp, writtenAt }: FileRecord): string {
  return lineOf({ subject, key, value, by, term, stamp, writtenAt })
}

export function endLine(told: ExportEnd): string {
  return lineOf(told)
}

/** The reason why a file of this size is too large for an import; undefined if it is not. */
export function excessOf(characters: number, records: number): string | undefined {
  if (characters <= MAX_FILE_CHARACTERS && records <= MAX_FILE_RECORDS) return undefined
  return `an export has at most ${formatBytes(MAX_FILE_CHARACTERS)} and ${MAX_FILE_RECORDS} records`
}

/** Reads a file to its end. Errors: catalog-file-invalid, and those of `pieces`. */
export async function readExport(pieces: AsyncIterable<Uint8Array>): Promise<FileSubjects> {
  const reader = new Reader()
  const decoder = new TextDecoder()
  for await (const piece of asUtf8(pieces)) reader.push(decoder.decode(piece, { stream: true }))
  reader.push(decoder.decode())
  return reader.finish()
}

function lineOf(value: object): string {
  return `${JSON.stringify(value).replace(/[^\x20-\x7e]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`
}

class Reader {
  readonly #subjects: FileSubjects = new Map()
  #state: 'head' | 'records' | 'ended' = 'head'
  /** The number of the line that is being read, and its text so far. */
  #line = 1
  #begun = ''
  #endedWithCr = false
  #characters = 0
  #records = 0

  push(text: string): void {
    if (text === '') return
    this.#characters += text.length
    const excess = excessOf(this.#characters, this.#records)
    if (excess !== undefined) throw this.#refusal(excess)
    const parts = (this.#endedWithCr ? text.replace(/^\n/, '') : text).split(/\r\n?|\n/)
    this.#endedWithCr = text.endsWith('\r')
    for (const [index, part] of parts.entries()) {
      this.#begun += part
      if (this.#begun.length > MAX_LINE_CHARACTERS) throw this.#refusal(this.#state === 'head' ? FOREIGN : 'it is too long for a record')
      if (index === parts.length - 1) return
      this.#take('it is no JSON')
      this.#line++
    }
  }

  finish(): FileSubjects {
    this.#take('the file ends in the middle of it: it was cut')
    if (this.#state === 'ended') return this.#subjects
    throw this.#refusal(this.#state === 'head' ? 'the file is empty' : 'the last line is missing: the file was cut')
  }

  #take(ifNoJson: string): void {
    const text = this.#begun.trim()
    this.#begun = ''
    if (text === '') return
    if (this.#state === 'ended') throw this.#refusal('it comes after the last line of an export')
    // The parser's message is not shown: it would quote the line, which may hold a signed URL.
    const json = parseJson(text)
    if (json === undefined) throw this.#refusal(this.#state === 'head' ? FOREIGN : ifNoJson)
    if (text.includes('\ufffd')) throw this.#refusal('it is not UTF-8')
    if (this.#state === 'head') this.#takeHead(json)
    else if (typeof json === 'object' && json !== null && 'records' in json) this.#takeEnd(json)
    else this.#takeRecord(json)
  }

  #takeHead(json: unknown): void {
    const version = head.safeParse(json).data?.version
    if (version === undefined) throw this.#refusal(FOREIGN)
    if (version !== VERSION) throw this.#refusal(`the file is of version ${version}, and this agent reads version ${VERSION}`)
    this.#state = 'records'
  }

  #takeEnd(json: unknown): void {
    const counted = end.safeParse(json).data?.records
    if (counted !== this.#records) throw this.#refusal(`it counts ${counted ?? 'no'} records, and the file has ${this.#records}`)
    this.#state = 'ended'
  }

  #takeRecord(json: unknown): void {
    const parsed = record.safeParse(json)
    if (!parsed.success) throw this.#refusal(`it is not a record (${parsed.error.issues[0]?.path.join('.') || 'no object'})`)
    const { subject, ...one } = parsed.data
    if (!EXPORTED_KINDS.some((kind) => subject.startsWith(`${kind}/`)))
      throw this.#refusal(`its kind is none of ${EXPORTED_KINDS.join(', ')}`)
    if (bytesInCall(one) > MAX_RECORD_BYTES) throw this.#refusal('it is too long for a record')
    if (subject.startsWith(NAME_SUBJECTS) && !isOfName(subject, one)) throw this.#refusal('it is not a name with a content id')
    const records = this.#subjects.get(subject) ?? new Map<string, FileRecord>()
    const before = records.get(one.key)
    if (before === undefined || isNewer(one, before)) this.#subjects.set(subject, records.set(one.key, one))
    this.#records++
  }

  #refusal(reason: string): Error {
    return fail('catalog-file-invalid', { line: this.#line, reason })
  }
}

function isOfName(subject: string, one: FileRecord): boolean {
  const hasValue = one.value === '' || contentOf(one) !== undefined
  return isName(subject.slice(NAME_SUBJECTS.length)) && one.key === NAME_KEY && one.term === 0 && hasValue
}
