/** A name as a record: the subject is `name/NAME`, and its one record holds the content id. A removed name leaves a removed record. */
import { fail } from '../../../system/errors.ts'
import { valueOf } from '../../cluster/records/record.ts'
import type { VersionedRecord } from '../../cluster/records/record.ts'

export const NAME_KEY = 'content'
export const NAME_SUBJECTS = 'name/'
/** The prefix that marks an order's source as a name. */
export const NAME_SOURCE = 'name:'

const NAME = /^[A-Za-z0-9][\w.:/@+-]{0,254}$/

export function isName(text: string): boolean {
  return NAME.test(text) && !text.startsWith(NAME_SOURCE)
}

/** The name, which may be written as a source. Errors: name-invalid. */
export function checkedName(text: string): string {
  const name = text.startsWith(NAME_SOURCE) ? text.slice(NAME_SOURCE.length) : text
  if (!isName(name)) throw fail('name-invalid', { name: name.slice(0, 300) })
  return name
}

/** Undefined for a name that was removed, or never set. */
export function contentOf(record: VersionedRecord | undefined): string | undefined {
  const value = valueOf(record)
  return typeof value === 'string' && /^[0-9a-f]{64}$/.test(value) ? value : undefined
}

/** A name that stands for a content is pinned: it must never be dropped for lack of room. */
export function nameRecord(contentId: string | undefined, by: string, stamp: number): VersionedRecord {
  const record = { key: NAME_KEY, by, term: 0, stamp }
  return contentId === undefined ? { ...record, value: '' } : { ...record, value: JSON.stringify(contentId), isPinned: true }
}
