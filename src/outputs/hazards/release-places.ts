/** Finds a plain delivery that would change or remove a release, or that was meant to be one. */
import { basename, dirname, join } from 'node:path/posix'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import { CURRENT } from '../release-links.ts'
import type { PlanFacts } from './plan-facts.ts'

const code = 'dest-has-releases'

export async function findReleaseConflict(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  const { path, isRelease, isGet, hasChanges, removed, entries, attributes, before, machine } = facts
  if (isRelease || isGet === true || !hasChanges) return undefined
  if (removed.releases !== undefined) return { code, params: { path: join(path, removed.releases), variant: 'below' } }
  const dest = await machine.releasesAbove()
  if (dest !== undefined) return { code, params: { path, dest, variant: 'inside' } }
  const isSeveral = attributes?.hasSeveralSources === true
  if (isSeveral && entries.find(CURRENT) !== undefined && (await machine.hasHistory(path)))
    return { code, params: { path: join(path, CURRENT), dest: path, variant: 'inside' } }
  const home = isSeveral ? path : dirname(path)
  return before === undefined && (await machine.hasHistory(home)) && (await isLikeRunning(facts, home))
    ? { code, params: { path: home } }
    : undefined
}

/**
 * `--dest /srv/app/` names the place of a release, but without `--release` the source would land beside `current`. Other files may go
 * there, so the source counts as a release only if it and the running one share most of their names.
 */
async function isLikeRunning({ path, entries, machine }: PlanFacts, home: string): Promise<boolean> {
  const has = (name: string): boolean => (entries.kindAt(0) === 'directory' ? entries.find(name) !== undefined : name === basename(path))
  const running = await machine.inside([join(home, CURRENT)])
  const common = running.filter((one) => has(basename(one.path))).length
  const own = entries.kindAt(0) === 'directory' ? entries.childrenOf(0).length : 1
  return basename(path) !== 'shared' && 2 * common > own && 2 * common >= running.length
}
