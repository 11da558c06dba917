/** Answers the calls about records, and checks the callers' rights (record-kinds.ts). docs/specs/17-records.md §4. */
import { compareBallots } from '../../../core/lib/ballot.ts'
import type { TokenShown } from '../calls/call-fields.ts'
import type { Calls } from '../calls/member-calls.ts'
import type { SteadyTime } from '../../../system/time/steady-time.ts'
import type { Caller } from '../../transfer/data-plane/data-plane.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import type { Replicas } from './replicas.ts'
import { kindNamed, kindNameOf, OWNER_KEY, SEED_KEY } from './record-kinds.ts'
import type { RecordRepair } from './record-repair.ts'
import { RECORDS_COMPARE, RECORDS_COPY, RECORDS_READ, RECORDS_SUMS, RECORDS_WRITE } from './record-messages.ts'
import type { CopyParams, CopyResult, ReadParams, ReadResult, SentSubject, WriteResult } from './record-messages.ts'
import { arrived, pagesOf } from './record-pages.ts'
import type { RecordStore } from './record-store.ts'
import { ballotOf, valueOf } from './record.ts'
import type { HeldRecord, VersionedRecord } from './record.ts'

/** Makes the function that leaves a caller those records of a subject that it may see. Errors: token-refused. */
export type Narrowing = (from: Caller, shown: TokenShown) => (subject: string, records: HeldRecord[]) => HeldRecord[]

interface Parts {
  readonly calls: Calls
  readonly time: SteadyTime
  readonly store: RecordStore
  readonly replicas: Replicas
  readonly repair: RecordRepair
  readonly isSecured: boolean
  readonly narrowing: Narrowing
  /** Puts records of other nodes into the store. */
  readonly take: (subject: string, records: readonly HeldRecord[]) => Promise<void>
}

export function serveRecords(parts: Parts): void {
  const { calls, store, repair } = parts
  calls.handle(RECORDS_WRITE, (params, from) => write(parts, params, from))
  calls.handle(RECORDS_READ, (params, from) => Promise.resolve(read(parts, params, from)))
  calls.handle(RECORDS_COPY, (params, from) => copy(parts, params, from))
  calls.handle(RECORDS_SUMS, async ({ subjects }, from) => {
    const sums = subjects.map((subject) => (isTrusted(parts, from) || isOwnOrNew(parts, from, subject) ? store.sumOf(subject) : 0))
    // The caller may drop its own copy once it has this answer, so the records must be on disk first.
    await store.sync()
    return sums
  })
  calls.handle(RECORDS_COMPARE, (params, from) => {
    if (!isTrusted(parts, from)) throw refusal(from)
    return repair.compared(from.name, params)
  })
}

async function write(parts: Parts, { subject, records }: SentSubject, from: Caller): Promise<WriteResult> {
  const { store, time, take } = parts
  if (!mayWrite(parts, from, subject, records)) throw refusal(from)
  const highest = ballotOf(store.get(subject))
  if (records.some((record) => compareBallots(record, highest) < 0)) return { overruledBy: highest }
  await take(subject, arrived(records, time.now()))
  const sum = store.sumOf(subject)
  if (store.get(subject) === undefined && records.length > 0) return { floor: store.floorOf(subject) }
  await store.sync()
  return { sum }
}

/** Stores a page of copied subjects. If one subject is refused, the others are still stored. */
async function copy(parts: Parts, { subjects }: CopyParams, from: Caller): Promise<CopyResult> {
  const { store, time, take } = parts
  const refused: string[] = []
  await Promise.all(
    subjects.map(async ({ subject, records }) => {
      try {
        if (mayWrite(parts, from, subject, records)) await take(subject, arrived(records, time.now()))
        else refused.push(subject)
      } catch (error) {
        if (!isPolycastError(error, 'overloaded')) throw error
        refused.push(subject)
      }
    }),
  )
  await store.sync()
  return refused.length === 0 ? {} : { refused }
}

function read(parts: Parts, params: ReadParams, from: Caller): ReadResult {
  const { store, time } = parts
  const isAllowed =
    'subject' in params ? mayRead(parts, from, params.subject) : isTrusted(parts, from) || kindNamed(params.kind).forMembers === 'read'
  if (!isAllowed) throw refusal(from)
  if ('subject' in params && store.get(params.subject) === undefined && store.floorOf(params.subject) > 0)
    return { subjects: [], hasMore: false, floor: store.floorOf(params.subject) }
  const [lastSubject, lastKey] = params.after ?? ['', '']
  const names = 'subject' in params ? [params.subject] : [...store.subjects(params.kind)].filter((name) => name >= lastSubject).toSorted()
  const narrowed = parts.narrowing(from, params)
  function* inOrder(): Generator<[string, HeldRecord[]]> {
    for (const name of names) {
      const rest = [...(store.get(name)?.values() ?? [])].filter(({ key }) => name !== lastSubject || key > lastKey)
      const records = narrowed(name, rest)
      if (records.length > 0) yield [name, records.toSorted((a, b) => (a.key < b.key ? -1 : 1))]
    }
  }
  const [subjects = [], next] = pagesOf(inOrder(), time.now())
  return { subjects, hasMore: next !== undefined }
}

function isTrusted({ isSecured }: Parts, from: Caller): boolean {
  return !isSecured || from.hasSeedRole === true
}

function mayRead(parts: Parts, from: Caller, subject: string): boolean {
  return isTrusted(parts, from) || kindNamed(kindNameOf(subject)).forMembers === 'read' || isOwnOrNew(parts, from, subject)
}

function isOwnOrNew({ store }: Parts, from: Caller, subject: string): boolean {
  const held = store.get(subject)
  return kindNamed(kindNameOf(subject)).forMembers === 'own' && (held === undefined || valueOf(held.get(OWNER_KEY)) === from.name)
}

function mayWrite(parts: Parts, from: Caller, subject: string, written: readonly VersionedRecord[]): boolean {
  if (isTrusted(parts, from)) return true
  const { calls, store, replicas } = parts
  if (kindNamed(kindNameOf(subject)).forMembers !== 'own') return false
  const owners = written.filter(({ key }) => key === OWNER_KEY)
  if (owners.some((record) => valueOf(record) !== from.name)) return false
  const held = store.get(subject)
  if (held?.has(SEED_KEY) !== true && written.some(({ key }) => key === SEED_KEY)) return false
  if (held !== undefined) return valueOf(held.get(OWNER_KEY)) === from.name
  // A member may claim a new subject only at a replica, because only a replica knows that the subject is new. Any other node would pass a
  // false claim on to the replicas, with the rights of a seed.
  return owners.length > 0 && replicas.isReplica(calls.selfName, subject)
}

function refusal({ name }: Caller): Error {
  return fail('not-a-seed', { name, variant: 'call' })
}
