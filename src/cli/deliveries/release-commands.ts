/** `polycast releases`: the history of a destination, and the release that each member runs. */
import type { DestinationInfo, MemberRelease, ReleaseInfo } from '../../agent/deliveries/orders/destinations/destination-info.ts'
import type { Context } from '../client/context.ts'
import { count, formatTable, formatTime, printable, shortId } from '../terminal/formatting.ts'

export async function showReleases(context: Context, dest: string | undefined): Promise<void> {
  const list = await context.api.json('GET /v1/releases', { query: { dest } })
  context.report(list, () => (dest === undefined ? overview(list.destinations) : list.destinations.map(details).join('\n')))
}

function overview(destinations: readonly DestinationInfo[]): string {
  const rows = destinations.flatMap(({ dest, releases }) => {
    const desired = releases.filter(({ isDesired }) => isDesired)
    return (desired.length > 0 ? desired : releases.slice(-1)).map((release) => [dest, ...releaseRow(release)])
  })
  return formatTable(['DEST', ...RELEASE_COLUMNS], rows)
}

const RELEASE_COLUMNS = ['RELEASE', 'CONTENT', 'STATE', 'ORDERED', 'TO']

function releaseRow({ id, contentId, state, isDesired, isStanding, createdAt, selector }: ReleaseInfo): string[] {
  const marks = [state, ...(isDesired ? ['desired'] : []), ...(isStanding ? ['standing'] : [])]
  return [id, contentId === undefined ? '' : shortId(contentId), marks.join(', '), formatTime(createdAt), selector]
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
    stateOf(member),
  ])
  const there = members.filter(({ state }) => state === 'desired').length
  return [
    `${printable(dest)}\n${formatTable(RELEASE_COLUMNS, releases.toReversed().map(releaseRow))}`,
    `${formatTable(['MEMBER', 'RELEASE', 'CONTENT', 'STATE'], rows)}${there} of ${count(members.length, 'member')} on the desired release\n`,
  ].join('\n')
}

function stateOf({ state, contentId, path, reason }: MemberRelease): string {
  if (state === 'other') return contentId === undefined ? `differs: runs ${path}` : 'differs'
  return state === 'none' ? 'has no release' : state === 'unknown' ? `unknown: ${reason}` : state
}
