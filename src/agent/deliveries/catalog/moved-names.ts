/** Moved names: a name such as `app:latest` stands for a content id. They lie in records, or in etcd. docs/operating/sources.md. */
import { isContentId } from '../contents/source-name.ts'
import { fail } from '../../../system/errors.ts'
import type { TokenShown } from '../../cluster/calls/call-fields.ts'
import type { VersionedRecord } from '../../cluster/records/record.ts'
import type { NameChange, NameInfo, NameOrder } from './catalog-api.ts'
import { listWhole, mustBeSeed, mustHaveAnswered } from './catalog-parts.ts'
import type { CatalogParts } from './catalog-parts.ts'
import { changeInEtcd, listInEtcd, readInEtcd } from './etcd-names.ts'
import { underLock } from './name-lock.ts'
import { checkedName, contentOf, NAME_KEY, NAME_SOURCE, NAME_SUBJECTS, nameRecord } from './name-record.ts'

/** As a condition: the name does not exist. */
const NONE = 'none'
const CANNOT_DECIDE = 'a condition needs more than half of them'
const NOT_CONFIRMED = 'too few of them have confirmed the change, which may or may not last; see polycast name ls'

/** Errors of all methods: name-invalid, keepers-unreachable, those of `Decisions`. */
export class Names {
  readonly #parts: CatalogParts
  readonly #shown: TokenShown

  /** Without a token, a member that is no seed does not find the names of contents that went only to others. */
  constructor(parts: CatalogParts, shown: TokenShown = {}) {
    this.#parts = parts
    this.#shown = shown
  }

  /** Errors: name-not-found. */
  async show(given: string): Promise<NameInfo> {
    const name = checkedName(given)
    const info = infoOf(name, await this.#read(name))
    if (info === undefined) throw fail('name-not-found', { name })
    return info
  }

  /** In the order of the names. */
  async list(): Promise<NameInfo[]> {
    const names = [...(await this.records())].flatMap(([name, record]) => infoOf(name, record) ?? [])
    return names.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** The record of each name, the removed ones too. */
  async records(): Promise<Map<string, VersionedRecord>> {
    if (this.#parts.decisions !== undefined) return listInEtcd(this.#parts.decisions)
    const names = new Map<string, VersionedRecord>()
    for (const [subject, records] of await listWhole(this.#parts, 'name', this.#shown)) {
      const record = records.get(NAME_KEY)
      if (record !== undefined) names.set(subject.slice(NAME_SUBJECTS.length), record)
    }
    return names
  }

  /** Errors: seed-needed, usage, content-not-found, content-ambiguous, name-not-found, name-moved. */
  async set(given: string, order: NameOrder, signal: AbortSignal): Promise<NameChange> {
    const name = checkedName(given)
    mustBeSeed(this.#parts, 'change names')
    const expected = checkedCondition(order.if)
    const id = await this.resolve(order.content)
    if (!isContentId(id)) throw fail('usage', { reason: `"${id.slice(0, 100)}" is neither a content id nor name:NAME.` })
    const { known } = await this.#parts.node.pins.findWhole(id.toLowerCase(), signal)
    return this.#change(name, known.contentId, expected)
  }

  /** Errors: seed-needed, usage, name-not-found, name-moved. */
  async remove(given: string, condition: string | undefined): Promise<NameChange> {
    const name = checkedName(given)
    mustBeSeed(this.#parts, 'change names')
    return this.#change(name, undefined, checkedCondition(condition))
  }

  /**
   * The content id for a source `name:NAME`; any other source stays as it is. `earlier` gives the source of an order with the same id:
   * that order keeps its content, wherever the name has moved since. Errors: name-not-found.
   */
  async resolve(source: string, earlier?: () => Promise<string | undefined> | string | undefined): Promise<string> {
    if (!source.startsWith(NAME_SOURCE)) return source
    const kept = await earlier?.()
    return kept !== undefined && isContentId(kept) ? kept : (await this.show(source)).contentId
  }

  async #read(name: string): Promise<VersionedRecord | undefined> {
    const { decisions, node } = this.#parts
    if (decisions !== undefined) return readInEtcd(decisions, name)
    const { records, from } = await node.records.read(NAME_SUBJECTS + name, {}, this.#shown)
    mustHaveAnswered(node.records.replicas.of(NAME_SUBJECTS + name), from)
    return records.get(NAME_KEY)
  }

  async #change(name: string, contentId: string | undefined, expected: string | undefined): Promise<NameChange> {
    const { decisions, clock, node } = this.#parts
    const check = (before: VersionedRecord | undefined): void => {
      const actual = contentOf(before)
      if (actual === undefined && contentId === undefined) throw fail('name-not-found', { name })
      if (expected === undefined || (actual ?? NONE).startsWith(expected)) return
      throw fail('name-moved', { name, actual: actual ?? 'nothing', wanted: expected === NONE ? 'nothing' : expected })
    }
    const told = (before: VersionedRecord | undefined): NameChange => {
      const earlier = contentOf(before)
      return { name, contentId, before: earlier }
    }
    if (decisions !== undefined) {
      const next = (before: VersionedRecord | undefined): VersionedRecord => {
        check(before)
        return nameRecord(contentId, node.calls.selfName, Math.max(Math.floor(clock.now()), (before?.stamp ?? 0) + 1))
      }
      return told(await changeInEtcd(decisions, name, next))
    }
    const subject = NAME_SUBJECTS + name
    const areMost = (names: readonly string[]): boolean => node.records.replicas.areMost(names, subject)
    // A change without a condition takes the lock too, or a condition could be checked before it and written after it.
    return underLock(this.#parts, subject, async (doubt) => {
      const { records, from } = await node.records.read(subject)
      mustHaveAnswered(node.records.replicas.of(subject), from)
      const reason = doubt() ?? (areMost(from) ? undefined : 'too few of them answer')
      if (expected !== undefined && reason !== undefined) throw fail('keepers-unreachable', { reason: `${CANNOT_DECIDE}; ${reason}` })
      const before = records.get(NAME_KEY)
      check(before)
      const change = { key: NAME_KEY, value: contentId, isPinned: contentId !== undefined }
      const { by } = await node.records.write(subject, [change], { isEnough: (names) => names.length >= 2 && areMost(names) })
      if (expected !== undefined && !areMost(by)) throw fail('keepers-unreachable', { reason: NOT_CONFIRMED })
      return { ...told(before), keptBy: [...by] }
    })
  }
}

function checkedCondition(given: string | undefined): string | undefined {
  if (given === undefined || given.toLowerCase() === NONE || isContentId(given)) return given?.toLowerCase()
  throw fail('usage', { reason: `The condition "${given.slice(0, 100)}" is neither a content id nor ${NONE}.` })
}

function infoOf(name: string, record: VersionedRecord | undefined): NameInfo | undefined {
  const contentId = contentOf(record)
  return record === undefined || contentId === undefined ? undefined : { name, contentId, setAt: record.stamp, setBy: record.by }
}
