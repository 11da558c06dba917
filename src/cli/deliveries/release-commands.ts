/** `polycast releases`: the history of a destination, and the release that each member runs. */
import type { DestinationInfo, MemberRelease, ReleaseInfo } from '../../agent/deliveries/orders/destinations/destination-info.ts'
import type { Context } from '../client/context.ts'
import { count, formatTable, formatTime, printable, shortId, shortSelector } from '../terminal/formatting.ts'
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import { namesText } from '../terminal/outcome-view.ts'

/** The timeout for the request. It allows for the 5 s that the agent waits for a silent member. */
const ASKING_MS = 7_000
/** The exit code of a delivery that not all members have. */
export const SOME_DIFFER = 3

/** Returns the exit code: 3 if a member runs another release than it should, or has not said which. */
export async function showReleases(context: Context, dest: string | undefined, { all = false }: { all?: boolean } = {}): Promise<number> {
  const list = await context.api.json('GET /v1/releases', { query: { dest, all: all || undefined } })
  context.report(list, () => (dest === undefined && !all ? overview(list.destinations) : list.destinations.map(details).join('\n')))
  if (list.notice !== undefined && !context.isJson) context.note(`polycast: ${printable(list.notice)}\n`)
  return list.destinations.some(({ members = [] }) => members.some(({ state }) => state !== 'desired')) ? SOME_DIFFER : 0
}

/** After a release was broken off, the receipts do not tell which release a member runs. So the members are asked. Never rejects. */
export async function tellWhoRunsWhat(context: Context, { id, isRelease, isDryRun, members }: DeliveryInfo): Promise<void> {
  if (context.isJson || isRelease !== true || isDryRun === true) return
  const asking = context.api.json('GET /v1/releases', { query: { dest: id }, signal: AbortSignal.timeout(ASKING_MS) })
  const list = await asking.catch(() => undefined)
  const { releases, members: asked = [] } = list?.destinations[0] ?? { releases: [] }
  const selected = new Set(members.map(({ name }) => name))
  const groups = new Map<string, string[]>()
  for (const { name, state, contentId, path } of asked.filter((member) => selected.has(member.name))) {
    const release = releases.findLast((one) => contentId !== undefined && one.contentId === contentId)
    const what = state === 'unknown' ? 'unknown' : state === 'none' ? 'no release' : release ? `${release.name} (${release.id})` : path!
    if (!groups.has(what)) groups.set(what, [])
    groups.get(what)!.push(name)
  }
  if (groups.size === 0) return context.note(`polycast: to see which release each member runs: polycast releases ${printable(id)}\n`)
  context.print(`now in use:\n${[...groups].map(([what, names]) => `  ${printable(what)} on ${namesText(names)}\n`).join('')}`)
}

function overview(destinations: readonly DestinationInfo[]): string {
  const rows = destinations.flatMap(({ dest, releases }) => {
    const desired = releases.filter(({ isDesired }) => isDesired)
    return (desired.length > 0 ? desired : releases.slice(-1)).map((release) => [dest, ...releaseRow(release)])
  })
  return formatTable(['DEST', ...RELEASE_COLUMNS], rows)
}

const RELEASE_COLUMNS = ['RELEASE', 'CONTENT', 'STATE', 'ORDERED', 'TO']

function releaseRow({ id, contentId, state, isDesired, isStanding, lapse, createdAt, selector }: ReleaseInfo): string[] {
  const marks = [state, ...(isDesired ? ['desired'] : []), ...(isStanding ? [lapse === undefined ? 'standing' : 'lapsed'] : [])]
  return [id, contentId === undefined ? '' : shortId(contentId), marks.join(', '), formatTime(createdAt), shortSelector(selector)]
}

function details({ dest, releases, members = [] }: DestinationInfo): string {
  const named = [...releases, ...releases.filter(({ isDesired }) => isDesired)]
  const idOf = (contentId: string | undefined): string =>
    named.findLast((one) => contentId !== undefined && one.contentId === contentId)?.id ?? ''
  // Members that differ come first, because the user looks for them.
  const sorted = members.toSorted((a, b) => Number(a.state === 'desired') - Number(b.state === 'desired'))
  const rows = sorted.map((member) => [
    member.name,
    idOf(member.contentId),
    member.contentId === undefined ? '' : shortId(member.contentId),
    stateOf(member) + sinceText(member),
  ])
  const there = members.filter(({ state }) => state === 'desired').length
  const lapses = releases.flatMap(({ id, lapse }) =>
    lapse === undefined ? [] : `members that join later do not get ${printable(`${id}: ${lapse}`)}\n`,
  )
  return [
    `${printable(dest)}\n${formatTable(RELEASE_COLUMNS, releases.toReversed().map(releaseRow))}${lapses.join('')}`,
    `${formatTable(['MEMBER', 'RELEASE', 'CONTENT', 'STATE'], rows)}${there} of ${count(members.length, 'member')} on the desired release\n`,
  ].join('\n')
}

function sinceText({ lacksSince, isOff, lastHeardAt }: MemberRelease): string {
  const off = isOff === true ? `; off${lastHeardAt === undefined ? '' : ` since ${formatTime(lastHeardAt)}`}` : ''
  return `${lacksSince === undefined ? '' : `; lacks the desired one, ordered ${formatTime(lacksSince)}`}${off}`
}

function stateOf({ state, contentId, path, reason }: MemberRelease): string {
  if (state === 'other') return contentId === undefined ? `differs: runs ${path}` : 'differs'
  return state === 'none' ? 'has no release' : state === 'unknown' ? `unknown: ${reason}` : state
}
