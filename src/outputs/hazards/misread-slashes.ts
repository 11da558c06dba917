/**
 * Finds the commands that rsync would read otherwise, where the destination's files suggest that its reading was meant. rsync looks at the
 * final slash of the source, and Polycast at that of the destination. So they differ if both have one, or neither has.
 */
import { dirname, join } from 'node:path/posix'
import { shellWord } from '../../core/lib/escaped-text.ts'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import type { PlanFacts } from './plan-facts.ts'
import { continuesDelivery, isSameSource } from './source-lineage.ts'

/** So many names of the source are looked for. */
const MAX_NAMES = 1000

export async function findMisreadSlashes(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  const { path, placing, entries } = facts
  if (placing.typedName === undefined || entries.kindAt(0) !== 'directory') return undefined
  const hasSlashes = placing.typedName.endsWith('/')
  const name = hasSlashes ? placing.typedName.slice(0, -1) : placing.typedName
  if (!(await (hasSlashes ? belongsAbove(facts) : belongsInside(facts, name)))) return undefined
  const [outer, inner] = hasSlashes ? [dirname(path), path] : [path, join(path, name)]
  const command = (source: string, dest: string): string => `polycast send ${typed(source)} --dest ${typed(dest)}`
  const commands = { toOuter: command(`${name}/`, outer), toInner: command(name, join(outer, '/')) }
  return { code: 'dest-ambiguous', params: { path, meant: hasSlashes ? outer : inner, outer, inner, ...commands } }
}

/** `dist/` goes to `DEST/`, so to DEST/dist. No delivery has written that, and DEST itself has one, or entries of the source's names. */
async function belongsAbove(facts: PlanFacts): Promise<boolean> {
  const { path, before, isListDamaged, otherUsers, machine } = facts
  if (before !== undefined || isListDamaged || otherUsers.length > 0) return false
  const beside = namesOf(facts).map((name) => join(dirname(path), name))
  return (await machine.isParentDelivered()) || (await machine.existing(beside.filter((one) => one !== path))).size > 0
}

/** `shop` goes to `DEST`, which has a directory `shop` and is not the source's own. A project may have a folder of its own name. */
async function belongsInside(facts: PlanFacts, name: string): Promise<boolean> {
  const { path, entries, machine } = facts
  if (isSameSource(facts, '') || continuesDelivery(facts, 0) || !(await machine.isDirectory(join(path, name)))) return false
  if (entries.find(name) === undefined) return true
  const others = namesOf(facts).filter((one) => one !== name)
  const found = await machine.existing(others.flatMap((one) => [join(path, one), join(path, name, one)]))
  return others.filter((one) => found.has(join(path, name, one))).length > others.filter((one) => found.has(join(path, one))).length
}

function namesOf({ entries }: PlanFacts): string[] {
  const tops = entries.childrenOf(0).slice(0, MAX_NAMES)
  return tops.map((index) => entries.pathAt(index))
}

function typed(word: string): string {
  return /^[\w./@+-]+$/.test(word) ? word : shellWord(word)
}
