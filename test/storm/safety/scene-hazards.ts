/** Finds the hazards of a situation from the disk alone. A send that has none of them is an everyday job, and must not be refused. */
import { dirname, isAbsolute, join } from 'node:path/posix'
import { isAlike, isAtOrBelow, isOpen } from '../like-rsync/snapshots.ts'
import type { Situation } from './visit.ts'

/** The codes with which the send may be refused. */
export function hazardsIn(situation: Situation): string[] {
  const { before, top, tree, authorOf, isCovered, isDeleting, isReplacing } = situation
  const files = [...before]
    .filter(([path, entry]) => entry.kind !== 'directory' && isAtOrBelow(path, top))
    .map(([path, entry]) => ({
      author: authorOf(path, entry),
      isCovered: isCovered(path, entry),
      isInTheWay: tree.get(path.slice(top.length + 1))?.kind === 'directory',
      isSent: (tree.get(path.slice(top.length + 1))?.kind ?? 'directory') !== 'directory',
    }))
  const covered = files.filter((file) => file.isCovered)
  const doomed = covered.filter(({ isSent, author }) => !isSent && (isDeleting || isReplacing || author !== 'machine'))
  const isKnown = files.some(({ author }) => author === 'source')
  const found = {
    'source-empty':
      (doomed.length > 0 || covered.some(({ isInTheWay }) => isInTheWay)) && [...tree.values()].every(({ kind }) => kind === 'directory'),
    'delete-removes-most': (isDeleting || isReplacing) && !isKnown && 2 * doomed.length > covered.length,
    'other-source': !isDeleting && doomed.some(({ author }) => author === 'other source'),
    'dest-not-writable': obstaclesIn(situation).length > 0,
    'more-readable': [...tree.keys()].some((path) => isClosedOnlyAtSource(situation, path)),
    'link-dangles': [...tree.keys()].some((path) => isReplacedByDeadLink(situation, path)),
  }
  return Object.entries(found).flatMap(([code, isFound]) => (isFound ? code : []))
}

/**
 * The paths below `top` at which a change of kind may be refused. An excluded entry must stay, and so must a directory that the machine has
 * made.
 */
export function obstaclesIn({ before, top, tree, authorOf, isCovered, isDeleting, isReplacing }: Situation): string[] {
  return [...tree].flatMap(([name, { kind }]) => {
    const path = `${top}/${name}`
    const found = before.get(path)
    if (found === undefined || (found.kind === 'directory') === (kind === 'directory')) return []
    const all = [...before].filter(([inner]) => isAtOrBelow(inner, path))
    const isExcluded = all.some((one) => !isCovered(...one))
    const isFilledByMachine = authorOf(path, found) !== 'source' && all.some((one) => authorOf(...one) === 'machine')
    const isInUse = found.kind === 'directory' && isFilledByMachine && !isDeleting && !isReplacing
    return isExcluded || isInUse ? name : []
  })
}

/**
 * The paths below `top` of the read-only directories that the machine has made, and in which the send has to change a name. A writer other
 * than root leaves them protected.
 */
export function protectedIn({ before, top, tree, authorOf }: Situation): string[] {
  const names = new Set([
    ...tree.keys(),
    ...[...before.keys()].flatMap((path) => (isAtOrBelow(path, top) ? path.slice(top.length + 1) : [])),
  ])
  const changing = [...names].filter((name) => !isAlike(tree.get(name), before.get(`${top}/${name}`)))
  return [...new Set(changing.map((name) => dirname(name)))].filter((name) => {
    const found = before.get(`${top}/${name}`)
    const isOpenAtSource = ((tree.get(name)?.mode ?? 0) & 0o200) !== 0
    return found?.kind === 'directory' && (found.mode & 0o200) === 0 && isOpenAtSource && authorOf(`${top}/${name}`, found) === 'machine'
  })
}

function isClosedOnlyAtSource({ before, top, tree }: Situation, path: string): boolean {
  const [source, found] = [tree.get(path)!, before.get(`${top}/${path}`)]
  return source.kind === 'directory' && found?.kind === 'directory' && !isOpen(source) && isOpen(found)
}

function isReplacedByDeadLink({ before, top, tree }: Situation, path: string): boolean {
  const { kind, data } = tree.get(path)!
  if (kind !== 'link' || (before.get(`${top}/${path}`)?.kind ?? 'link') === 'link') return false
  const target = join(top, dirname(path), data)
  return isAbsolute(data) || (!isAtOrBelow(target, top) && !before.has(target))
}
