/**
 * Tells whether a delivery comes from the source of the last one. Only then may it remove that one's files without `delete`.
 *
 * An order carries an id of its source's path or URL, and the list of delivered files remembers it. The same id is the same source,
 * whatever its files are called. With another id, as from another checkout, the files have to show that it continues the last delivery.
 */
import { hash } from 'node:crypto'
import { basename, join } from 'node:path/posix'
import { allows, type HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import { appendTo } from '../../core/lib/multimaps.ts'
import { isOfSource, type Delivered, type SourceIds } from '../delivered.ts'
import { topOf } from '../job.ts'
import type { Unnamed } from '../spared.ts'
import { andMore, filesOf, wholeSources, type PlanFacts } from './plan-facts.ts'

type Lineage = Pick<PlanFacts, 'placing' | 'attributes' | 'before' | 'entries'>

/** The first line of a list has to stay short. The oldest ids are forgotten first. */
const MAX_SOURCE_IDS = 128
/** Unrelated projects have files of these names too. */
const COMMON_NAME =
  /^(?:\..*|(?:index|favicon|logo|robots|sitemap|manifest|readme|license|changelog|package|package-lock|404|style|styles|__init__)(?:\..*)?)$/i

/** The id of a path or a URL. It is made name by name, so the id of a directory gives those of its entries. */
export function sourceIdOf(place: string): string {
  return place.split('/').filter(Boolean).reduce(innerId, '-')
}

/** The id of the source that has written an entry at the top of the destination, or with '' all of it. */
export function recordedId(ids: SourceIds | undefined, name: string): string | undefined {
  const find = (wanted: string): string | undefined => ids?.findLast(([one]) => one === wanted)?.[1]
  const whole = find('')
  return find(name) ?? (whole && innerId(whole, name))
}

/** The ids for the list of a delivery. Several sources leave those of the destination's other entries as they are. */
export function idsAfter(terms: Lineage): SourceIds | undefined {
  const { placing, before, entries } = terms
  if (placing.sourceId === undefined || entries.kindAt(0) !== 'directory') return undefined
  if (terms.attributes?.hasSeveralSources !== true) return [['', placing.sourceId]]
  const names = wholeSources(terms).flatMap((index) => (entries.kindAt(index) === 'directory' ? entries.pathAt(index) : []))
  const others = before?.sourceIds?.filter(([name]) => !names.includes(name)) ?? []
  return [...others, ...names.map((name) => [name, innerId(placing.sourceId!, name)] as const)].slice(-MAX_SOURCE_IDS)
}

/** Whether the list lacks the id of one of the order's sources. */
export function hasNewIds(terms: Lineage): boolean {
  return idsAfter(terms)?.some(([name, id]) => recordedId(terms.before?.sourceIds, name) !== id) === true
}

/** Whether the list says that the order's source has written an entry at the top of the destination, or with '' all of it. */
export function isSameSource({ placing: { sourceId }, before }: Pick<PlanFacts, 'placing' | 'before'>, name: string): boolean {
  return sourceId !== undefined && recordedId(before?.sourceIds, name) === innerId(sourceId, name)
}

/** Whether a whole source, given by its index, keeps more of the delivered files than it removes. */
export function continuesDelivery(facts: PlanFacts, source: number): boolean {
  let needed = facts.removed.below(facts.entries.pathAt(source)).count + 1
  for (const index of filesOf(facts.entries, source))
    if (facts.isRecorded(index) && isTelling(facts.entries, index) && --needed === 0) return true
  return false
}

/** Marks the excluded files of another source. They stay in a list that has the order's source, which must not take them for its own. */
export function markForeign(terms: Lineage, unnamed: Unnamed): Unnamed {
  const { placing, before, entries } = terms
  const { dropped, excluded } = unnamed
  if (placing.sourceId === undefined || excluded.size === 0) return unnamed
  const lackingBySource = new Map<string, string[]>()
  for (const path of [...dropped.keys(), ...excluded.keys()])
    appendTo(lackingBySource, terms.attributes?.hasSeveralSources === true ? topOf(path) : '', path)
  const marked = new Map(excluded)
  for (const source of wholeSources(terms)) {
    const lacking = lackingBySource.get(entries.pathAt(source))
    if (lacking === undefined || isSameSource(terms, entries.pathAt(source))) continue
    const files = lacking.filter((path) => before!.entries.get(path)!.some(({ kind, isForeign }) => kind !== 'directory' && !isForeign))
    if (countTelling(listedIn(terms), source).kept > files.length) continue
    for (const path of lacking.filter((one) => excluded.has(one) && !isSameSource(terms, topOf(one))))
      marked.set(
        path,
        excluded.get(path)!.map((entry) => ({ ...entry, isForeign: true })),
      )
  }
  return { dropped, excluded: marked }
}

/**
 * The list of the files that need no rescue. A directory from another place may remove nothing, and still replace another project's
 * `index.html`. That could also be a small site which grows, so it is not refused, and the replaced files are rescued.
 */
export function replaceableOf(terms: Lineage): Delivered | undefined {
  const { placing, attributes, before, entries } = terms
  const isWhole = entries.kindAt(0) === 'directory' && attributes?.hasSeveralSources !== true
  const isMoved = placing.sourceId !== undefined && recordedId(before?.sourceIds, '') !== undefined && !isSameSource(terms, '')
  if (!isWhole || !isMoved || placing.replace === true || allows(placing, 'other-source')) return before
  const { all, kept } = countTelling(listedIn(terms), 0)
  return all > 0 && kept === 0 ? undefined : before
}

export function findOtherSource(facts: PlanFacts): HazardRefusal | undefined {
  const { path, placing, entries, removed, before, isRelease } = facts
  // An order of 0.6.0 names no source.
  if (placing.sourceId === undefined || placing.delete === true || placing.replace === true || isRelease || !before) return undefined
  for (const source of wholeSources(facts)) {
    const name = entries.pathAt(source)
    const { count, first } = removed.below(name)
    const tops = source === 0 ? removed.topNames() : [name]
    if (first === undefined || tops.every((top) => isSameSource(facts, top))) continue
    if (continuesDelivery(facts, source) || (source > 0 && followsSiblings(facts, source, count))) continue
    const isOfFile = before.entries.get('')?.some(({ kind }) => kind === 'file') === true
    return { code: 'other-source', params: { path: join(path, name), files: andMore(isOfFile ? path : join(path, first), count) } }
  }
  return undefined
}

/** A folder of hashed names is new in each build, but the sources beside it are not. A folder with a few fixed files is much smaller. */
function followsSiblings(facts: PlanFacts, source: number, removed: number): boolean {
  const siblings = wholeSources(facts).flatMap((one) => (one === source ? [] : countTelling(facts, one)))
  const [kept, all] = [siblings.reduce((sum, one) => sum + one.kept, 0), siblings.reduce((sum, one) => sum + one.all, 0)]
  const added = [...filesOf(facts.entries, source)].filter((index) => !facts.isRecorded(index)).length
  // An interrupted delivery leaves the files of two builds.
  const builds = facts.before?.isBegun === true ? 2 : 1
  return 2 * kept > all && 2 * builds * added >= removed
}

/** Counts the files of a source whose names tell a project, and those of them that were delivered before. */
function countTelling(facts: Pick<PlanFacts, 'entries' | 'isRecorded'>, source: number): { all: number; kept: number } {
  const telling = [...filesOf(facts.entries, source)].filter((index) => isTelling(facts.entries, index))
  return { all: telling.length, kept: telling.filter((index) => facts.isRecorded(index)).length }
}

function isTelling(entries: PlanFacts['entries'], index: number): boolean {
  return !COMMON_NAME.test(basename(entries.pathAt(index)))
}

function listedIn({ before, entries }: Lineage): Pick<PlanFacts, 'entries' | 'isRecorded'> {
  return { entries, isRecorded: (index) => entries.isUnchanged(index) || isOfSource(before, entries.pathAt(index)) }
}

function innerId(id: string, name: string): string {
  return name === '' ? id : hash('sha256', `${id}/${name}`, 'base64url').slice(0, 16)
}
