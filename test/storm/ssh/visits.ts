/** Describes the sends of a round in the terms of ../safety, whose checks the comparison with rsync shares. */
import { HAZARD_CODES } from '#src/core/lib/hazards/hazard-table.js'
import { isAlike, isAtOrBelow, partOf, type Entry, type Snapshot } from '../like-rsync/snapshots.ts'
import { SAFETY_CHECKS, type SafetyCheck } from '../safety/safety-checks.ts'
import { hazardsIn } from '../safety/scene-hazards.ts'
import { isMeantToBeSpared, SLIP_REFUSALS } from '../safety/slips.ts'
import type { Author, Outcome, Visit } from '../safety/visit.ts'
import { SHIFTING } from './builds.ts'
import { HIDDEN, isRaced, topIn, type Turn } from './disk-checks.ts'
import type { Command, Story } from './story.ts'

/** Where several commands run at once, the disk shows only their sum. A file may then be lost if any of them may remove it. */
export function checkSafety(check: SafetyCheck, turn: Turn): Iterable<string> {
  const { round, host } = turn
  const sends = round.commands.filter(({ kind, isDryRun }) => kind === 'send' && isDryRun !== true)
  if (sends.length === 0 || isRaced(round, host) || (round.commands.length > 1 && check !== 'loss')) return []
  return SAFETY_CHECKS[check](visitOf(turn, sends.find(({ isDeleting }) => isDeleting) ?? sends[0]!))
}

/** Whether a host's error is a refusal, and not the effect of a fault or of a planted link. */
export function isRefusal({ round, host }: Turn, code: string | undefined): boolean {
  if (code === 'dest-not-writable') return round.causes[host] === undefined || round.causes[host] === 'hook'
  return code === 'usage' || HAZARD_CODES.some((hazard) => hazard === code)
}

/** The refusals for which the commands are a cause. Each user has a list of delivered files, and cannot read those of the others. */
export function causesOf({ story, round, earlier, host }: Turn, command: Command): string[] {
  const others = [...earlier, round].flatMap(({ commands }) => commands).filter(({ isDryRun }) => isDryRun !== true)
  const hasLists = story.shape === 'directory' || story.shape === 'several'
  const meetsOtherList = hasLists && command.isDeleting !== true && others.some(({ writer }) => writer !== command.writer)
  // A directory that only another user's list has counts as the machine's, so it does not give way to a file or link.
  const kinds = [round.before[host].get(`${story.site}/${SHIFTING}`), ...round.commands.map(({ build }) => build?.tree.get(SHIFTING))]
  const meetsDirectory = command.build?.tree.get(SHIFTING)?.kind !== 'directory' && kinds.some((entry) => entry?.kind === 'directory')
  const ofOtherList = ['old-files-stay', ...(meetsDirectory ? ['dest-not-writable'] : [])]
  return [...(command.isMistyped === true ? SLIP_REFUSALS : []), ...(meetsOtherList ? ofOtherList : [])]
}

function visitOf(turn: Turn, command: Command): Visit {
  const { story, round, earlier, host } = turn
  const build = command.build!
  const [before, after] = [sitesIn(round.before[host]), sitesIn(round.after[host])]
  const last = earlier.at(-1)?.commands[0]
  // A release has to share what the running one shares.
  const shared = story.shape === 'release' ? before.get(`${topIn(story, before)}/uploads`) : undefined
  const visit: Visit = {
    ...outcomeOf(turn, command),
    before,
    after,
    rescued: new Map([...round.after[host]].filter(([path]) => /\/(?:polycast-)?rescued(?:-\d+)?\//.test(path))),
    authorOf: (path, entry) => authorOf(story, command, path, entry),
    top: topIn(story, after),
    tree: shared?.kind === 'link' ? new Map([...build.tree, ['uploads', shared]]) : build.tree,
    isCovered: (path) => isCovered(story, command, path),
    isDeleting: command.isDeleting === true,
    isReplacing: command.isReplacing === true,
    allow: command.allow ?? [],
    isMeant: host !== command.except,
    dryRun: last?.isDryRun === true && last.build === build ? outcomeOf(turn, last) : undefined,
    causes: causesOf(turn, command),
  }
  if (story.shape !== 'several') return visit
  // Each directory among several sources is judged as if it were sent alone.
  const alone = [...visit.tree]
    .filter(([name, { kind }]) => kind === 'directory' && !name.includes('/'))
    .flatMap(([name]) => hazardsIn({ ...visit, top: `${visit.top}/${name}`, tree: partOf(visit.tree, name) }))
  return { ...visit, causes: [...visit.causes, ...alone] }
}

/** The checks of `outside` and `files` judge the rest of the disk. */
function sitesIn(disk: Snapshot): Snapshot {
  return new Map([...disk].filter(([path]) => path.startsWith('srv/') && !HIDDEN.test(path)))
}

function outcomeOf(turn: Turn, { exit, receipts, errorCode }: Command): Outcome {
  const code = Object.keys(receipts).length === 0 ? errorCode : receipts[turn.host]?.error?.code
  return { exitCode: typeof exit === 'number' ? exit : -1, refusal: isRefusal(turn, code) ? code : undefined }
}

/** The hosts' own files never have the bytes of a build. */
function authorOf({ site, shape, builds }: Story, { build }: Command, path: string, entry: Entry): Author {
  if (!isAtOrBelow(path, site)) return 'machine'
  // A directory does not show who has made it.
  if (entry.kind === 'directory') return 'polycast'
  const name = path.slice(site.length + 1).replace(/^releases\/[^/]+\//, '')
  if (shape === 'release' && entry.kind === 'link' && (name === 'current' || name === 'uploads')) return 'polycast'
  const origin = builds.find(({ tree }) => isAlike(tree.get(name), entry))
  return origin === undefined ? 'machine' : origin.isForeign === build!.isForeign ? 'source' : 'other source'
}

function isCovered({ site, shape }: Story, { build, isSparing }: Command, path: string): boolean {
  const name = path.slice(site.length + 1)
  if (!isAtOrBelow(path, site) || (isSparing === true && isMeantToBeSpared(name))) return false
  return shape === 'directory' || shape === 'release' || build!.tree.has(name.split('/')[0]!)
}
