/**
 * Keeps the history of each destination in the cluster's records, where it outlives the records of deliveries.
 * docs/specs/18-releases.md §3.
 *
 * The replicas of a delivery write it, and not its coordinator, because in a secured cluster only seeds may write there. That also covers
 * the releases of early versions. Each replica writes all entries that it knows under its own name, so no writer overwrites another.
 *
 * An undo deploys what the history names, and any member can write a delivery's record. So a secured cluster archives only the orders whose
 * signer was allowed to give them.
 */
import { posix } from 'node:path'
import { historyOf } from '../../../../core/delivery/destination/release-history.ts'
import { isWithin } from '../../../../system/files/directory.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { TokenShown } from '../../../cluster/calls/call-fields.ts'
import { isLive } from '../../../cluster/calls/member-calls.ts'
import type { Calls, ServiceLog } from '../../../cluster/calls/member-calls.ts'
import { isReceiver, parseSelector } from '../../../cluster/membership/selector.ts'
import { MAX_RECORD_BYTES } from '../../../cluster/records/record-messages.ts'
import { bytesInCall } from '../../../cluster/records/record-pages.ts'
import { valueOf } from '../../../cluster/records/record.ts'
import type { Subject } from '../../../cluster/records/record.ts'
import type { Reach, Records } from '../../../cluster/records/records.ts'
import { signedSelector } from '../../../security/access/signed-order.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { inheritedRights } from '../failover/inherited-rights.ts'
import { headOf, idOf, orderOf } from '../failover/order-records.ts'
import type { LedOrder } from '../failover/order-records.ts'
import { wordsOf } from '../order-words.ts'
import { archivedOf, archivedRelease, destOf, isRelease, laterOf } from './archived-release.ts'
import type { ArchivedRelease } from './archived-release.ts'

interface Parts {
  readonly calls: Calls
  readonly records: Records
  readonly log: ServiceLog
  readonly closing: AbortSignal
  readonly destRoot: string
  readonly guard?: OrderGuard
  /** Further entries, which are kept outside the records. */
  readonly earlier?: () => readonly ArchivedRelease[]
}

/** Running releases whose last archived stage is remembered. */
const MAX_STAGES = 2_000
/** The longest that a new release waits for the history. After that, its rank comes from the clock of orders alone. */
const QUICK_READ_MS = 500

export class ReleaseArchive {
  readonly #parts: Parts
  /** The deliveries whose copy here has changed since they were archived. */
  readonly #due = new Set<string>()
  readonly #stages = new Map<string, string>()
  #isWriting = false
  #unwatch: (() => void) | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** To be called once the members are known. */
  start(): void {
    const { records, closing } = this.#parts
    if (closing.aborted) return
    this.#unwatch = records.onChange((subject) => this.#changed(subject))
    for (const subject of records.subjects('delivery')) this.#changed(subject)
  }

  /** Does not wait for a running write, whose replicas may be silent. The next start archives everything again. */
  close(): void {
    this.#unwatch?.()
  }

  /** The entries of all destinations. Never rejects. */
  async all(shown: TokenShown): Promise<ArchivedRelease[]> {
    const { subjects } = await this.#parts.records.list('destination', shown)
    return [...subjects.values()].flatMap((subject) => entriesIn(subject)).concat(this.#parts.earlier?.() ?? [])
  }

  /** The entries of one destination, from the first replica that answers. Never rejects. */
  async quickly(dest: string, shown: TokenShown, withinMs: number = QUICK_READ_MS): Promise<ArchivedRelease[]> {
    const { records } = this.#parts
    const subject = subjectOf(dest)
    const reach: Reach = { isEnough: (names) => names.some((name) => records.replicas.isReplica(name, subject)), withinMs }
    const earlier = this.#parts.earlier?.().filter((entry) => entry.dest === dest) ?? []
    return entriesIn((await records.read(subject, reach, shown)).records).concat(earlier)
  }

  #changed(subject: string): void {
    const { calls, records } = this.#parts
    const head = idOf(subject) === undefined ? undefined : headOf(records.held(subject))
    if (head === undefined || !isRelease(head) || !records.replicas.isReplica(calls.selfName, subject)) return
    // Receipts arrive by the thousand while a release runs, and do not change its entry's place in the history.
    const stage = `${head.standing} ${head.contentId}`
    if (head.ended === undefined && this.#stages.get(subject) === stage) return
    remember(this.#stages, subject, stage, MAX_STAGES)
    this.#due.add(subject)
    if (this.#isWriting) return
    this.#isWriting = true
    void this.#writeDue().finally(() => (this.#isWriting = false))
  }

  async #writeDue(): Promise<void> {
    const { records, log, closing, guard } = this.#parts
    // This runs from the change callback of a write that is still under way, so let that write finish first.
    await Promise.resolve()
    while (this.#due.size > 0 && !closing.aborted) {
      const entries = [...this.#due].flatMap((subject) => {
        const held = records.held(subject)
        const order = orderOf(held)
        return order !== undefined && this.#wasAllowed(order) ? archivedOf({ ...order, ...inheritedRights(guard, order, held) }) : []
      })
      this.#due.clear()
      for (const dest of new Set(entries.map((entry) => entry.dest))) {
        await this.#write(dest, entries).catch((error: unknown) => {
          const fields = { logCode: 'release-not-archived', dest, reason: asPolycastError(error).message } as const
          if (!closing.aborted) log.warn(fields, 'the history of a destination could not be written')
        })
      }
    }
  }

  #wasAllowed(order: LedOrder): boolean {
    const { calls, guard, destRoot } = this.#parts
    const { signed, selector, lead } = order
    if (guard === undefined) return true
    if (signed?.selector !== signedSelector(selector) || !isSelector(selector)) return false
    const isBelow = (place: string): boolean => isWithin(posix.resolve(destRoot, place), posix.resolve(destRoot, destOf(order)))
    const meant = parseSelector(selector)
    const members = [calls.self, ...calls.others()].filter(
      (member) => isLive(member) && isReceiver(meant, member, lead.origin, signed.here),
    )
    return guard.wasAllowed(wordsOf(order, lead.origin), signed, members, isBelow)
  }

  async #write(dest: string, entries: readonly ArchivedRelease[]): Promise<void> {
    const { calls, closing, records } = this.#parts
    const subject = subjectOf(dest)
    const { records: found } = await records.read(subject)
    if (closing.aborted) return
    const known = entriesIn(found)
    const merged = historyOf(merge([...known, ...entries.filter((entry) => entry.dest === dest)]))
    if (JSON.stringify(merged.map((entry) => archivedRelease.parse(entry))) === JSON.stringify(historyOf(known))) return
    // A selector may list thousands of names, so the oldest entries are dropped until the record fits.
    while (merged.length > 1 && bytesInCall(JSON.stringify(merged)) > MAX_RECORD_BYTES / 2) merged.shift()
    const writers = new Set([calls.selfName, ...records.replicas.all().map(({ name }) => name)])
    const former = [...found.values()].filter(({ key, value }) => value !== '' && !writers.has(key))
    await records.write(subject, [{ key: calls.selfName, value: merged }, ...former.map(({ key }) => ({ key, value: undefined }))])
  }
}

function isSelector(text: string): boolean {
  try {
    return parseSelector(text) !== undefined
  } catch {
    return false // A broken writer has made the record.
  }
}

function subjectOf(dest: string): string {
  return `destination/${dest.slice(-900)}`
}

function entriesIn(subject: Subject): ArchivedRelease[] {
  const values = [...subject.values()].flatMap((record) => [valueOf(record)].flat())
  return merge(values.flatMap((value) => archivedRelease.safeParse(value).data ?? []))
}

function merge(entries: readonly ArchivedRelease[]): ArchivedRelease[] {
  const byId = new Map<string, ArchivedRelease>()
  for (const entry of entries) byId.set(entry.id, laterOf(byId.get(entry.id) ?? entry, entry))
  return [...byId.values()]
}
