/** Finds the links that lead out of their source, and to nothing on the receiving machine. */
import { basename, dirname, isAbsolute, join, normalize, relative } from 'node:path/posix'
import type { TreeEntry } from '../../core/content/tree.ts'
import type { HazardRefusal } from '../../core/lib/hazards/hazard-table.ts'
import { topOf } from '../job.ts'
import { andMore, filesOf, type PlanFacts } from './plan-facts.ts'

interface OutwardLink {
  readonly path: string
  readonly target: string
  /** The absolute path that it leads to. It is not normalized, because `..` after a link leads elsewhere than its text says. */
  readonly end: string
}

/** Such a link is harmless in a free place, since its target may come later. A release gets its links' targets from its hooks. */
export async function findDanglingLinks(facts: PlanFacts): Promise<HazardRefusal | undefined> {
  if (facts.isRelease || !facts.hasChanges) return undefined
  const replacing = [...facts.replacing('symlink')].flatMap(({ entry }) => outwardOf(facts, entry) ?? [])
  const existing = await facts.machine.existing(replacing.flatMap(({ path, end }) => [path, end]))
  const harmful = replacing.filter(({ path, end }) => existing.has(path) && !existing.has(end))
  if (harmful.length > 0) return refusalOf(harmful)
  const all = onlyLinks(facts)
  // The directory of a new link may not exist yet.
  const targets = await facts.machine.existing(all.map(({ end }) => normalize(end)))
  return all.length > 1 && targets.size === 0 ? refusalOf(all, 'only') : undefined
}

/** The links of a source that has nothing else, as certbot's `live` and a snapshot in a cache of Hugging Face. Empty for other sources. */
function onlyLinks(facts: PlanFacts): OutwardLink[] {
  const links: OutwardLink[] = []
  for (const index of filesOf(facts.entries, 0)) {
    const { entry } = facts.entries.at(index)
    const link = entry.kind === 'symlink' && !isAbsolute(entry.target!) ? outwardOf(facts, entry) : undefined
    if (link !== undefined) links.push(link)
    else if (basename(entry.path) !== 'README') return []
  }
  return links
}

function outwardOf({ path: dest, entries, attributes }: PlanFacts, { path: below, target = '' }: TreeEntry): OutwardLink | undefined {
  const path = join(dest, below)
  const end = isAbsolute(target) ? target : `${dirname(path)}/${target}`
  const top = topOf(relative(dest, end))
  if (entries.find(top) !== undefined) return undefined
  return isAbsolute(target) || top === '..' || attributes?.hasSeveralSources === true ? { path, target, end } : undefined
}

function refusalOf(links: readonly OutwardLink[], variant?: 'only'): HazardRefusal {
  const { path, target } = links[0]!
  return { code: 'link-dangles', params: { files: andMore(path, links.length), target, variant } }
}
