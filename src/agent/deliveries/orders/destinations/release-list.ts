/** Shows the history of a destination with one line for each step that it has ever had. */
import { contentOf, deliveriesOf, stepsOf } from '../../../../core/delivery/destination/release-history.ts'
import { groupOf } from '../../../../core/delivery/destination/undo-plan.ts'
import type { MembersOf } from '../../../../core/delivery/destination/undo-plan.ts'
import type { ArchivedRelease, History } from './archived-release.ts'
import type { ReleaseInfo } from './destination-info.ts'

type Lapses = ReadonlyMap<string, string>

/** `wanted` has the contents that some member is to run. `lapses` are by the ids of standing orders. */
export function releasesOf(history: History, wanted: ReadonlySet<string | undefined>, membersOf: MembersOf, lapses: Lapses): ReleaseInfo[] {
  const selectors = new Set(history.map(({ selector }) => selector))
  const groups = new Map([...selectors].map((selector) => [selector, groupOf(history, selector, membersOf)]))
  const lines: ArchivedRelease[][] = []
  for (const entry of history.filter(({ undoes }) => undoes === undefined)) {
    const group = groups.get(entry.selector)!
    const top = stepsOf(group.slice(0, group.indexOf(entry))).at(-1) ?? []
    const isRepeat = entry.contentId !== undefined && contentOf(top) === entry.contentId
    const line = isRepeat ? lines.findLast((one) => contentOf(one) === entry.contentId) : undefined
    if (line === undefined) lines.push([entry])
    else line.push(entry)
  }
  const infos = lines.map((line) => infoOf(line, groups.get(line.at(-1)!.selector)!, lapses))
  for (const contentId of wanted) {
    const same = infos.filter((info) => contentId !== undefined && info.contentId === contentId)
    const info = same.findLast(({ state }) => state === 'good' || state === 'running') ?? same.at(-1)
    if (info === undefined) continue
    info.isDesired = true
    // `undo --to-release` has returned to it.
    if (info.state === 'undone') info.state = 'good'
  }
  return infos
}

function infoOf(line: History, group: History, lapses: Lapses): { -readonly [Key in keyof ReleaseInfo]: ReleaseInfo[Key] } {
  // A try that has failed or was killed does not lend its id to the one that has succeeded, or is still running.
  const named = line.find(({ verdict }) => verdict === 'good') ?? line.findLast(({ verdict }) => verdict === 'running') ?? line[0]!
  const { id, contentId, createdAt, origin, settings } = named
  const last = line.at(-1)!
  const step = stepsOf(group).find((one) => one.includes(last))
  const standing = deliveriesOf(step ?? line).filter(({ isStanding }) => isStanding)
  const lapse = standing.every((one) => lapses.has(one.id)) ? lapses.get(standing.at(-1)?.id ?? '') : undefined
  return {
    ...{
      id,
      repeats: line.filter((entry) => entry !== named).map((entry) => entry.id),
      name: settings.name,
      // A wider standing order replaces a narrower one, so the first is the widest.
      selector: (standing[0] ?? last).selector,
      createdAt,
    },
    contentId: contentId || undefined,
    origin: origin || undefined,
    state: named.verdict !== 'good' ? last.verdict : step === undefined ? 'undone' : 'good',
    isDesired: false,
    isStanding: standing.length > 0,
    lapse,
  }
}
