/** The checks that need only the disks and the flags of a round: what has changed, with which rights, and whether it is one build. */
import { basename } from 'node:path'
import { isAlike, isAtOrBelow, isUntouched, partOf, type Entry, type Snapshot } from '../like-rsync/snapshots.ts'
import { OWN_FOLDER } from './ssh-world.ts'
import { UIDS, type Build, type Command, type Host, type Round, type Story } from './story.ts'

/** One round, as one host has seen it. */
export interface Turn {
  readonly story: Story
  readonly round: Round
  /** The rounds before this one. */
  readonly earlier: readonly Round[]
  readonly host: Host
}

export const HIDDEN: RegExp = /(?:^|\/)\.polycast-/
/** The files of a destination of releases that are meant to stay. */
const HISTORY = /\/\.polycast-(?:orders|releases)[^/]*\.json$/
/** The folders that take rescued files, and those that Polycast makes on the way to them. */
const RESCUE_FOLDER = /^(?:(?:home\/)?\w+\/\.local(?:\/state(?:\/polycast(?:\/rescued)?)?)?|var\/tmp\/polycast-rescued-\d+)$/
const RESCUED = /^(?:.*\/polycast\/rescued|var\/tmp\/polycast-rescued-\d+)(?=\/)/
const WRITABLE_BY_OTHERS = 0o022

export function* checkOutside({ story, round, host }: Turn): Iterable<string> {
  const { site, shape } = story
  const writers = round.commands.filter(({ kind, isDryRun }) => kind !== 'releases' && isDryRun !== true)
  const names = writers.flatMap(({ build }) => [...(build?.tree.keys() ?? [])]).map((name) => `${site}/${name}`)
  const destinations = writers.length === 0 ? [] : shape === 'directory' || shape === 'release' || isRaced(round, host) ? [site] : names
  for (const path of changedPaths(round, host)) {
    const now = round.after[host].get(path)
    if (isPolycasts(path, round.before[host].get(path), now)) continue
    if (isRescuing(round.after[host], path, writers)) continue
    // The checks of rights and of leftovers judge these.
    if (writers.length > 0 && (path === site || (HIDDEN.test(path) && isAtOrBelow(path, site.replace(/\/site$/, ''))))) continue
    if (isRaced(round, host) && path.startsWith(`${site}.aside`)) continue
    if (!destinations.some((one) => isAtOrBelow(path, one)))
      yield `/${path} was ${describe(round.before[host].get(path))}, and is ${describe(now)}`
  }
}

/** An entry may have the bits that it had, those of its source, and those that were asked for. The same holds for its owner. */
export function* checkRights({ story, round, earlier, host }: Turn): Iterable<string> {
  if (isRaced(round, host)) return
  const { site, shape } = story
  // An undo repeats the wishes of an earlier release, and a delivery finishes one that was cut short.
  const commands = [...(shape === 'release' || isCutShort(earlier, host) ? earlier : []), round].flatMap((one) => one.commands)
  for (const path of changedPaths(round, host)) {
    const [old, now] = [round.before[host].get(path), round.after[host].get(path)]
    if (now === undefined || now.kind === 'link' || !isAtOrBelow(path, site) || HIDDEN.test(path)) continue
    // A rescued file has only been moved.
    if (now.kind === 'file' && isAtOrBelow(path, `${site}/rescued`)) continue
    const isKept = path === site && (shape === 'file' || shape === 'several')
    const inBuild = path.slice(site.length + 1).replace(/^releases\/[^/]+\//, '')
    const granted = isKept ? [] : commands.map((command) => grantedBits(command, inBuild, now))
    const bits = granted.reduce((all, one) => all | one, old?.kind === now.kind ? old.mode : 0)
    const owners = isKept ? [] : commands.map(({ owner, writer }) => UIDS[owner ?? writer])
    // The folders that hold releases are the writer's.
    if (shape === 'release') owners.push(...commands.map(({ writer }) => UIDS[writer]))
    if ((now.mode & ~bits) !== 0 || (isKept && now.mode !== old?.mode) || ![old?.uid, ...owners].includes(now.uid))
      yield `/${path} was ${describe(old)}, and is ${describe(now)}`
  }
}

export function* checkBuild(turn: Turn): Iterable<string> {
  const { story, round, earlier, host } = turn
  const tree = treeIn(story, round.after[host])
  const hasSucceeded = round.commands.some((command) => hasWritten(command, host))
  if (isRaced(round, host) || (!hasSucceeded && (isSameTree(turn) || isCutShort([...earlier, round], host)))) return
  // The writer that was killed may have come second.
  if (round.causes[host] === 'killed' && !hasWritten(round.commands.at(-1)!, host)) return
  const build = story.builds.find((one) => one.tree.size > 0 && holds(tree, one))
  if (build === undefined) return yield `it has no whole build: ${mixOf(story, tree)}`
  const isFilled = (directory: string): boolean => [...tree.keys()].some((path) => path.startsWith(`${directory}/`))
  // Of several sources, each replaces only the entry of its own name.
  const isCovered = (path: string): boolean => story.shape !== 'several' || build.tree.has(path.split('/')[0]!)
  for (const [path, entry] of tree) {
    if (build.tree.has(path) || !isCovered(path) || isFilled(path) || (entry.kind === 'directory' && isUnlisted(turn, path))) continue
    if (story.builds.some((one) => isAlike(one.tree.get(path), entry))) yield `it has ${build.name}, and also ${path}`
  }
}

/** Whether the machine or another user has made a directory. It then stays when a source drops it, also if it is empty. */
function isUnlisted({ story, round, earlier, host }: Turn, name: string): boolean {
  const [rounds, path] = [[...earlier, round], `${story.site}/${name}`]
  return rounds.some(({ before, after, commands }, index) => {
    const isOfMachine = before[host].has(path) && rounds[index - 1]?.after[host].has(path) !== true
    const isOfOther = commands.some(({ writer }) => writer !== round.commands.at(-1)!.writer)
    return isOfMachine || (isOfOther && !before[host].has(path) && after[host].has(path))
  })
}

/**
 * After a delivery that has succeeded, no stage, lock or partial file is left. The stage of a killed writer waits for that user's next
 * delivery, and that of a killed agent for a relayed one (docs/operating/ssh.md#what-stays-on-a-machine).
 */
export function* checkFiles({ round, earlier, host }: Turn): Iterable<string> {
  if (round.causes[host] !== undefined || !round.commands.every((command) => hasWritten(command, host))) return
  const isRelayed = ({ receipts }: Command): boolean => receipts[host]?.sshWay === 'relay'
  const isClearedUp = (dead: Command): boolean =>
    round.commands.some((one) => one.writer === dead.writer && (isRelayed(one) || !isRelayed(dead)))
  const killed = earlier.flatMap(({ causes, commands }) => (causes[host] === 'killed' ? commands[0]! : []))
  const absent: number[] = killed.filter((dead) => !isClearedUp(dead)).map(({ writer }) => UIDS[writer])
  // A file in a stage may already have the ordered owner, so the stage tells whose it is.
  const writerOf = (path: string): number => round.after[host].get(/^.*?\/\.polycast-[\da-f]{8}(?=\/)/.exec(path)?.[0] ?? path)!.uid
  for (const path of round.after[host].keys())
    if (HIDDEN.test(basename(path)) && !HISTORY.test(path) && (path.includes('-lock-') || !absent.includes(writerOf(path))))
      yield `/${path} is left`
}

/** Whether the command says that the host has its content. */
export function hasWritten({ receipts, isDryRun }: Command, host: Host): boolean {
  return receipts[host]?.status === 'done' && isDryRun !== true
}

export function isRaced({ causes }: Round, host: Host): boolean {
  return causes[host] === 'race'
}

/** The directory that the application runs from. Of releases, that is the current one. */
export function topIn({ site, shape }: Story, disk: Snapshot): string {
  return shape === 'release' ? `${site}/${disk.get(`${site}/current`)?.data}` : site
}

/** The entries that the application sees. */
export function treeIn(story: Story, disk: Snapshot): Snapshot {
  return new Map([...partOf(disk, topIn(story, disk))].filter(([path]) => !HIDDEN.test(path)))
}

export function holds(tree: Snapshot, build: Build): boolean {
  return [...build.tree].every(([path, entry]) => isAlike(tree.get(path), entry))
}

/** Whether the round has left the application's files as they were. */
export function isSameTree({ story, round, host }: Turn): boolean {
  const [old, now] = [treeIn(story, round.before[host]), treeIn(story, round.after[host])]
  return old.size === now.size && [...old].every(([path, entry]) => isAlike(entry, now.get(path)))
}

/** Whether a kill on the host may have cut a commit short, and no delivery has succeeded there since. */
function isCutShort(rounds: readonly Round[], host: Host): boolean {
  const last = rounds.findLast((one) => one.causes[host] === 'killed' || one.commands.some((command) => hasWritten(command, host)))
  return last?.causes[host] === 'killed'
}

/** The time of a directory is left out, since each new entry changes it. */
export function isUnchanged(old: Entry | undefined, now: Entry | undefined): boolean {
  if (old === undefined || now === undefined || old.uid !== now.uid || old.gid !== now.gid) return false
  return old.kind === 'directory' && now.kind === 'directory' ? old.mode === now.mode : isUntouched(old, now)
}

function changedPaths({ before, after }: Round, host: Host): string[] {
  const paths = new Set([...before[host].keys(), ...after[host].keys()])
  return [...paths].filter((path) => !isUnchanged(before[host].get(path), after[host].get(path)))
}

/** Whether a change is the making or the removal of a private folder of Polycast's, or of the cache folder that holds one. */
function isPolycasts(path: string, old: Entry | undefined, now: Entry | undefined): boolean {
  const entry = (old ?? now)!
  const home = /^(?:home\/)?(\w+)\/\.cache$/.exec(path)?.[1] as keyof typeof UIDS | undefined
  const uid = home === undefined ? Number(OWN_FOLDER.exec(path.split('/').at(-1)!)?.[1]) : UIDS[home]
  return (
    (old === undefined || now === undefined) && entry.kind === 'directory' && entry.uid === uid && (entry.mode & WRITABLE_BY_OTHERS) === 0
  )
}

/** Whether a path is a writer's folder for rescued files, or lies in one that no other user can enter. */
function isRescuing(disk: Snapshot, path: string, writers: readonly Command[]): boolean {
  const root = RESCUED.exec(path)?.[0]
  const folder = disk.get(root ?? path)
  if (folder?.kind !== 'directory' || !writers.some(({ writer }) => UIDS[writer] === folder.uid)) return false
  return root === undefined ? RESCUE_FOLDER.test(path) && (folder.mode & WRITABLE_BY_OTHERS) === 0 : folder.mode === 0o700
}

function grantedBits({ build, mode }: Command, path: string, { kind }: Entry): number {
  // The top of a build, and the folders that hold releases, have the usual bits.
  const ofSource = build?.tree.get(path)?.mode ?? (kind === 'directory' ? 0o755 : 0)
  if (mode === undefined) return ofSource
  return kind === 'directory' ? ofSource | mode | ((mode & 0o444) >> 2) : mode
}

function describe(entry: Entry | undefined): string {
  if (entry === undefined) return 'missing'
  return `${entry.kind} ${entry.mode.toString(8)} ${entry.uid}:${entry.gid} ${entry.data.slice(0, entry.kind === 'link' ? undefined : 8)}`.trim()
}

function mixOf({ builds }: Story, tree: Snapshot): string {
  const countOf = (build: Build): number => [...build.tree].filter(([path, entry]) => isAlike(tree.get(path), entry)).length
  return builds.map((build) => `${countOf(build)} of the ${build.tree.size} entries of ${build.name}`).join(', ')
}
