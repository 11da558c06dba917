/** Finds an exclusion that matches nothing at the destination, although the patterns that it seems to mean would keep files there. */
import { dirname, join, relative } from 'node:path/posix'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import { misreadingsOf, refusalOf, type Misreading } from '../../core/lib/hazards/misread-rules.ts'
import type { ExclusionWatch } from '../path-tally.ts'
import type { Terms } from '../phases/step-rules.ts'
import { Selection } from '../selection.ts'
import type { PlanFacts } from './plan-facts.ts'

/** Watches the removals of a plan. Ordinary rules cost nothing for each file. */
export class MisreadExclusions implements ExclusionWatch {
  readonly found: Map<Misreading, string> = new Map()
  readonly #suspects: (readonly [Misreading, Selection])[]
  readonly #before: Terms['before']

  /** `path` is the destination. */
  constructor({ placing: { spare = [], delete: deletes, replace }, before }: Pick<Terms, 'placing' | 'before'>, path: string) {
    this.#suspects = misreadingsOf(deletes === true || replace === true ? spare : [], [path]).map((one) => [one, new Selection(one.meant)])
    this.#before = before
  }

  add(path: string): void {
    for (const [misreading, meant] of this.#suspects) {
      // One word of a name such as `Screenshot *.png` easily matches an old file of the build.
      const isChance = ['words', 'faint'].includes(misreading.doubt) && this.#before?.entries.has(path) === true
      if (!isChance && !this.found.has(misreading) && meant.excludes(path, false)) this.found.set(misreading, path)
    }
  }
}

export async function findMisreadExclusion({ path, entries, removed, machine }: PlanFacts): Promise<HazardRefusal | undefined> {
  const found = [...removed.exclusions.found]
  if (found.length === 0) return undefined
  const directories = new Set(found.map(([, file]) => dirname(join(path, file))))
  for (let index = 0; index < entries.count; index++)
    if (entries.kindAt(index) === 'directory') directories.add(join(path, entries.pathAt(index)))
  const present = await machine.inside([...directories])
  for (const [misreading, file] of found) {
    const whole = new Selection(misreading.asName)
    if (!present.some((one) => whole.excludes(relative(path, one.path), one.isDirectory)))
      return { code: 'exclusion-misread', params: refusalOf(misreading, `${join(path, file)}, which would be removed`) }
  }
  return undefined
}
