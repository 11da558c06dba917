/** The checks that compare what the commands of a round have said with the disks. */
import { KIB } from '../../testing/cluster.ts'
import type { Snapshot } from '../like-rsync/snapshots.ts'
import { hasWritten, holds, isRaced, isSameTree, isUnchanged, treeIn, type Turn } from './disk-checks.ts'
import { GUARDED } from './ssh-world.ts'
import { haveBytesOf, hostOf, HOSTS, UIDS, type Build, type Cause, type Command, type Story } from './story.ts'
import { causesOf, isRefusal } from './visits.ts'

/** The errors that a cause can give. A cause without a row can give any, except that of a bug. */
const ERRORS: Readonly<Partial<Record<Cause, readonly string[]>>> = {
  down: ['ssh-failed'],
  cut: ['ssh-lost'],
  timeout: ['delivery-timeout', 'ssh-timeout'],
  hook: ['hook-failed'],
}

export function* checkReceipt(turn: Turn): Iterable<string> {
  const { story, round, host } = turn
  if (isRaced(round, host)) return
  const { commands, causes } = round
  const tree = treeIn(story, round.after[host])
  const written = commands.filter((command) => hasWritten(command, host))
  // A command that has lost its host cannot know how far that has come.
  const isUnknown = commands.some(({ exit }) => typeof exit !== 'number') || ['cut', 'killed', 'timeout'].includes(causes[host] ?? '')
  if (written.length === 0) {
    const isKept = causes[host] === 'hook' && story.shape !== 'release'
    if (!isUnknown && !isKept && !isSameTree(turn)) yield 'no receipt says done, but the files have changed'
    return
  }
  if (causes[host] === 'link' || causes[host] === 'down' || causes[host] === 'hook')
    yield `it is done in spite of the cause: ${causes[host]}`
  const possible = (isUnknown ? commands : written).map((command) => buildOf(turn, command))
  if (!possible.some((build) => build !== undefined && holds(tree, build)))
    yield `it is done, but lacks ${possible.map((one) => one?.name).join(' and ')}`
  else if (commands.length === 1) yield* checkDetails(turn, written[0]!, tree)
}

export function* checkExit({ story, round: { commands, after } }: Omit<Turn, 'host'>): Iterable<string> {
  for (const command of commands) yield* checkExitOf(command, commands.length > 1)
  const running = new Set(HOSTS.map((host) => story.builds.find((build) => holds(treeIn(story, after[host]), build))?.name))
  if (commands.length > 1 && commands.every(({ exit }) => exit === 0) && running.size > 1)
    yield `all commands exit with 0, but the hosts have ${[...running].join(' and ')}`
}

export function* checkFails(turn: Turn): Iterable<string> {
  const { story, round, host } = turn
  for (const [index, command] of round.commands.entries()) {
    const { status = 'done', error } = command.receipts[host] ?? {}
    // The check `refusal` judges a command that runs alone.
    if (isRefusal(turn, error?.code) && (round.commands.length === 1 || causesOf(turn, command).includes(error!.code))) continue
    // Only the first command of a round is hit by a kill.
    const cause = index === 0 ? round.causes[host] : undefined
    const isOutranked = story.shape === 'release' && round.commands.length > 1 && error?.code === 'delivery-superseded'
    if (status === 'done' || isOutranked) continue
    const isExplained = cause !== undefined && error !== undefined && (ERRORS[cause]?.includes(error.code) ?? error.code !== 'internal')
    if (!isExplained) yield `${status} with ${error?.code}, and the cause is ${cause ?? 'missing'}: ${error?.message}`
  }
}

/** `releases` names each host's release, and counts only those on the desired one. That is the last one that most hosts have taken. */
export function* checkList(turn: Turn): Iterable<string> {
  const { story, round, earlier, host } = turn
  const { kind, list } = round.commands[0]!
  if (kind !== 'releases') return
  const member = list?.members?.find(({ name }) => hostOf(name) === host)
  const running = story.builds.find((build) => holds(treeIn(story, round.after[host]), build))
  const named = buildWithId(story, member?.contentId)
  if (member === undefined || (named !== undefined && named !== running) || member.contentId === undefined)
    return yield `it runs ${running?.name}, and is listed as ${JSON.stringify(member)}`
  const desired = list!.releases.filter(({ isDesired }) => isDesired)
  if (desired.length !== 1) return yield `${desired.length} releases are desired`
  if ((member.state === 'desired') !== (member.contentId === desired[0]!.contentId))
    yield `it runs ${running?.name} and is listed as ${member.state}, while ${desired[0]!.id} is desired`
  const last = earlier.at(-1)!.commands
  const done = HOSTS.flatMap((one) => (hasWritten(last[0]!, one) ? last[0]!.receipts[one]! : []))
  // The release of a command that was killed before its end is listed as halted, and the one before stays desired.
  const newest = list!.releases.find(({ contentId }) => contentId === done[0]?.contentId)
  if (last[0]!.exit === 'killed' && newest?.state === 'halted') return
  if (last.length === 1 && done.length > HOSTS.length / 2 && done[0]!.contentId !== desired[0]!.contentId)
    yield `${desired[0]!.id} is desired, although most hosts have just taken ${buildWithId(story, done[0]!.contentId)?.name}`
}

/** A try does not send again what the earlier ones have brought. Bytes that were under way at a timeout may be lost. */
export function* checkResume({ round, earlier, host }: Turn): Iterable<string> {
  const [command] = round.commands
  const tries = earlier.flatMap((one) => (one.causes[host] === 'timeout' && one.commands[0]!.build === command!.build ? one.commands : []))
  const arrived = Math.max(0, ...tries.map((one) => haveBytesOf(one, host)))
  const receipt = command!.receipts[host]
  if (receipt?.status === 'done' && arrived >= 256 * KIB && receipt.receivedBytes > receipt.totalBytes - arrived / 2)
    yield `${arrived} bytes had arrived, and it has received ${receipt.receivedBytes} of ${receipt.totalBytes} again`
}

export function* checkUpdate({ round, host }: Turn): Iterable<string> {
  for (const { receipts, similarAt } of round.commands) {
    const { receivedBytes = 0, totalBytes = 0 } = receipts[host] ?? {}
    if (similarAt?.includes(host) === true && receivedBytes > totalBytes / 4)
      yield `it has received ${receivedBytes} of ${totalBytes} bytes`
  }
}

function* checkExitOf({ kind, exit, receipts, events, list, except, isMistyped }: Command, hasRival: boolean): Iterable<string> {
  if (exit === 'killed' || exit === 'hung') return
  if (isMistyped === true && Object.keys(receipts).length === 0 && (exit === 1 || exit === 2)) return
  if (kind === 'releases') {
    const states = list?.members?.map(({ state }) => state) ?? []
    if (exit !== (states.every((state) => state === 'desired') ? 0 : 3)) yield `releases exits with ${exit}, and lists ${states.join()}`
    return
  }
  const last = events.at(-1)
  const members = last?.event === 'done' || last?.event === 'error' ? last.delivery?.members : undefined
  const told = HOSTS.map((host) => members?.find(({ name }) => hostOf(name) === host)?.receipt)
  // A rival may overwrite a host that is done, and the last event then takes its receipt back.
  const statuses = HOSTS.map((host, index) =>
    hasRival && told[index]?.error?.code === 'deploy-overlapped' ? 'failed' : receipts[host]?.status,
  )
  const wanted = HOSTS.every((host, index) => host === except || statuses[index] === 'done') ? 0 : 3
  if (exit !== wanted) yield `${kind} exits with ${exit}, and its receipts say ${statuses.join()}`
  if (last?.event !== (wanted === 0 ? 'done' : 'error')) yield `its receipts say ${statuses.join()}, and the last event is ${last?.event}`
  else if (told.some((receipt, index) => receipt?.status !== statuses[index]))
    yield `the last event has other receipts: ${told.map((receipt) => receipt?.status).join()}`
}

function* checkDetails(turn: Turn, command: Command, tree: Snapshot): Iterable<string> {
  const { story, round, earlier, host } = turn
  const { files, hook } = command.receipts[host]!
  const build = buildOf(turn, command)!
  const old = treeIn(story, round.before[host])
  if (command.hook !== undefined && hook?.output !== `${build.name}\n`) yield `the hook has seen ${JSON.stringify(hook?.output)}`
  if (command.kind === 'undo') {
    const newest = earlier.flatMap(({ commands }) => commands).findLast(({ kind }) => kind === 'send')!.build
    const targets = new Set(Object.values(command.receipts).flatMap(({ status, contentId }) => (status === 'done' ? contentId : [])))
    if (build.name === newest!.name || targets.size > 1) yield `the undo has led to ${build.name}, and to ${targets.size} releases in all`
    return
  }
  const paths = [...build.tree].flatMap(([path, { kind }]) => (kind === 'directory' ? [] : path))
  for (const path of paths.filter((one) => tree.get(one)!.kind === 'file')) {
    const { mode, uid } = tree.get(path)!
    if (mode !== (command.mode ?? mode) || (command.owner !== undefined && uid !== UIDS[command.owner]))
      yield `${path} has the mode ${mode.toString(8)} and the owner ${uid}`
  }
  if (story.shape === 'release' || [...old.values()].some(({ kind, data }) => kind === 'link' && data.startsWith(GUARDED))) return
  const written = paths.filter((path) => !isUnchanged(old.get(path), tree.get(path))).length
  const removed = [...old].filter(
    ([path, { kind }]) => kind !== 'directory' && (tree.get(path)?.kind ?? 'directory') === 'directory',
  ).length
  if (files?.written !== written || files.unchanged !== paths.length - written || files.removed !== removed)
    yield `it has written ${written} of ${paths.length} files and removed ${removed}, and says ${JSON.stringify(files)}`
}

/** The build that a command has brought to a host. Only the receipt of an undo says which that is. */
function buildOf({ story, host }: Turn, command: Command): Build | undefined {
  return command.build ?? buildWithId(story, command.receipts[host]?.contentId)
}

function buildWithId({ builds, rounds }: Story, contentId: string | undefined): Build | undefined {
  const sends = rounds.flatMap(({ commands }) => commands).filter(({ kind }) => kind === 'send')
  const sender = sends.find(({ events }) => events.some((one) => 'delivery' in one && one.delivery?.contentId === contentId))
  return contentId === undefined ? undefined : builds.find(({ name }) => name === sender?.build!.name)
}
