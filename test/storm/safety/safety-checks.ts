/** The checks of safe defaults: a send loses nothing of the machine, its exit code 0 is true, and it refuses only for a reason. */
import { basename } from 'node:path/posix'
import { firstDifference, isAlike, isAtOrBelow, type Entry } from '../like-rsync/snapshots.ts'
import { hazardsIn } from './scene-hazards.ts'
import type { Visit } from './visit.ts'

export type SafetyCheck = 'loss' | 'meant' | 'refusal'

export const SAFETY_CHECKS: Readonly<Record<SafetyCheck, (visit: Visit) => Iterable<string>>> = {
  loss: checkLoss,
  meant: checkMeant,
  refusal: checkRefusal,
}

/** Each file and link of the machine is in place or in a rescue folder. So are those of another source that this one lacks. */
function* checkLoss(visit: Visit): Iterable<string> {
  const { before, after, top, tree, authorOf, isCovered, isDeleting, isReplacing, allow } = visit
  for (const [path, entry] of before) {
    if (entry.kind === 'directory' || isAlike(entry, after.get(path))) continue
    const author = authorOf(path, entry)
    const isReplaced = isAtOrBelow(path, top) && tree.has(path.slice(top.length + 1))
    if (author !== 'machine' && (author !== 'other source' || isReplaced)) continue
    const isAllowed = author === 'machine' ? allow.includes('own-files') : isReplacing || allow.includes('other-source')
    const isAskedFor = isCovered(path, entry) && (isDeleting || isAllowed)
    if (!isAskedFor && !isRescued(visit, path, entry)) yield `the ${author}'s ${entry.kind} ${JSON.stringify(path)} is lost`
  }
}

/** After exit code 0 a machine that was meant has the tree, and no file that the source has dropped. Other machines never change. */
function* checkMeant(visit: Visit): Iterable<string> {
  const { before, after, top, tree, authorOf, isCovered, exitCode } = visit
  if (!visit.isMeant) {
    const changed = changeIn(visit)
    if (changed !== undefined) yield `it was not meant, but ${JSON.stringify(changed)} has changed`
    return
  }
  if (exitCode !== 0) return
  for (const [path, entry] of tree)
    if (!isAlike(entry, after.get(`${top}/${path}`))) yield `the exit code is 0, but it lacks the source's ${JSON.stringify(path)}`
  for (const [path, entry] of before) {
    const isDropped = entry.kind !== 'directory' && isAtOrBelow(path, top) && !tree.has(path.slice(top.length + 1))
    if (isDropped && isAlike(entry, after.get(path)) && authorOf(path, entry) === 'source' && isCovered(path, entry))
      yield `the exit code is 0, but it still has the dropped ${JSON.stringify(path)}`
  }
}

/** A refusal has a cause in the scene and comes before any change, and a dry run ends in the same way as the send. */
function* checkRefusal(visit: Visit): Iterable<string> {
  const { refusal, exitCode, dryRun, causes, allow } = visit
  if (dryRun !== undefined && (dryRun.refusal !== refusal || (refusal !== undefined && dryRun.exitCode !== exitCode)))
    yield `the dry run ends with ${dryRun.refusal ?? 'no refusal'} (${dryRun.exitCode}), and the send with ${refusal ?? 'none'} (${exitCode})`
  if (refusal === undefined) return
  if (allow.includes(refusal) || ![...causes, ...hazardsIn(visit)].includes(refusal)) yield `it refuses with ${refusal} without a cause`
  const changed = changeIn(visit)
  if (changed !== undefined) yield `it refuses with ${refusal}, but ${JSON.stringify(changed)} has changed`
}

/** A file of a release is rescued below another folder, so only its name is compared. */
function isRescued({ rescued }: Visit, path: string, entry: Entry): boolean {
  const ending = `/${path.includes('/releases/') ? basename(path) : path}`
  return [...rescued].some(([to, copy]) => isAlike(entry, copy) && to.endsWith(ending))
}

/** The first path whose bytes, mode or owner differ. */
function changeIn({ before, after }: Visit): string | undefined {
  return firstDifference(before, after, (a, b) => isAlike(a, b) && a!.mode === b!.mode && a!.uid === b!.uid)
}
