/** Answers the calls about records, and holds callers to what they may do (kinds.ts). docs/specs/17-records.md §4. */
import type { Calls } from '../contents/calls.ts'
import type { SteadyTime } from '../contents/steady-time.ts'
import type { Caller } from '../data-plane/data-plane.ts'
import { fail } from '../errors.ts'
import { kindNamed, kindNameOf, OWNER_KEY } from './kinds.ts'
import type { Mending } from './mending.ts'
import { compareParams, copyParams, readParams, sumsParams, writeParams } from './record-messages.ts'
import type { ReadParams, ReadResult, SentSubject, WriteResult } from './record-messages.ts'
import { arrived, pagesOf } from './record-pages.ts'
import type { RecordStore } from './record-store.ts'
import { ballotOf, compareBallots, valueOf } from './record.ts'
import type { HeldRecord, VersionedRecord } from './record.ts'

interface Parts {
  readonly calls: Calls
  readonly time: SteadyTime
  readonly store: RecordStore
  readonly mending: Mending
  readonly isSecured: boolean
  /** Puts records of other nodes into the store. */
  readonly take: (subject: string, records: readonly HeldRecord[]) => Promise<void>
}

export function serveRecords(parts: Parts): void {
  const { calls, store, mending, time, take } = parts
  calls.handle('records.write', writeParams, (params, from) => write(parts, params, from))
  calls.handle('records.read', readParams, (params, from) => Promise.resolve(read(parts, params, from)))
  calls.handle('records.copy', copyParams, async ({ subjects }, from) => {
    for (const { subject, records } of subjects) mustBeAllowed(parts, from, subject, records)
    await Promise.all(subjects.map(({ subject, records }) => take(subject, arrived(records, time.now()))))
    await store.sync()
    return {}
  })
  calls.handle('records.sums', sumsParams, ({ subjects }) => Promise.resolve(subjects.map((subject) => store.sumOf(subject))))
  calls.handle('records.compare', compareParams, (params, from) => {
    mustBeAllowed(parts, from, '')
    return mending.compared(from.name, params)
  })
}

async function write(parts: Parts, { subject, records }: SentSubject, from: Caller): Promise<WriteResult> {
  const { store, time, take } = parts
  mustBeAllowed(parts, from, subject, records)
  const highest = ballotOf(store.get(subject))
  if (records.some((record) => compareBallots(record, highest) < 0)) return { overruledBy: highest }
  await take(subject, arrived(records, time.now()))
  await store.sync()
  return { sum: store.sumOf(subject) }
}

function read(parts: Parts, params: ReadParams, from: Caller): ReadResult {
  const { store, time } = parts
  mustBeAllowed(parts, from, 'subject' in params ? params.subject : `${params.kind}/`)
  const [lastSubject, lastKey] = params.after ?? ['', '']
  const names = 'subject' in params ? [params.subject] : [...store.subjects(params.kind)].filter((name) => name >= lastSubject).toSorted()
  function* inOrder(): Generator<[string, HeldRecord[]]> {
    for (const name of names) {
      const records = [...(store.get(name)?.values() ?? [])].filter(({ key }) => name !== lastSubject || key > lastKey)
      yield [name, records.toSorted((a, b) => (a.key < b.key ? -1 : 1))]
    }
  }
  const [subjects = [], next] = pagesOf(inOrder(), time.now())
  return { subjects, hasMore: next !== undefined }
}

/** Refuses to let a caller read a subject, or write these records to it. Errors: not-a-seed. */
function mustBeAllowed({ store, isSecured }: Parts, from: Caller, subject: string, written?: readonly VersionedRecord[]): void {
  if (!isSecured || from.hasSeedRole === true) return
  const { forMembers } = kindNamed(kindNameOf(subject))
  if (forMembers === 'read' && written === undefined) return
  const held = store.get(subject)
  if (forMembers === 'own' && held === undefined && written === undefined && !subject.endsWith('/')) return
  const owners = [held?.get(OWNER_KEY), ...(written ?? []).filter(({ key }) => key === OWNER_KEY)].filter((record) => record !== undefined)
  const isOwner = owners.length > 0 && owners.every((record) => valueOf(record) === from.name)
  if (forMembers !== 'own' || !isOwner) throw fail('not-a-seed', { name: from.name })
}
