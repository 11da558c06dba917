/** The nodes as squares, grouped by zone or, for outbound members, by site. Also the list of the silent nodes. */
import type { Board, BoardNode, StateLetter } from '../../agent/operations/board/board-data.ts'
import { barOf, type ByteBar } from './byte-bar.ts'
import { byName, countText, numberText, STATE_OF_LETTER, STATE_WORDS, timeText, type NodeState } from './view-words.ts'

export interface Square {
  readonly name: string
  readonly state: NodeState
  readonly percent: number
  readonly isReceiver: boolean
  readonly isSeed: boolean
  readonly outbound: BoardNode['outbound']
}

/** The ordinary members of one zone, or the outbound members of one site. */
export interface Zone {
  readonly name: string
  readonly isSite: boolean
  /** `trouble`: a node has failed, stalled or is silent. `idle`: no node is a receiver of the shown delivery. */
  readonly state: (typeof URGENCY)[number]
  readonly bar: ByteBar | undefined
  /** `12 of 40 done, 1 failed` */
  readonly summary: string
  readonly squares: readonly Square[]
}

export interface LegendItem {
  readonly state: NodeState
  readonly count: number
  readonly words: string
}

export interface SilentNodes {
  readonly count: number
  /** The first few silent nodes. Receivers of the shown delivery come first. */
  readonly nodes: readonly { readonly name: string; readonly why: string }[]
}

/** The nodes of a zone or a site, each with its index in the board's `states` and `percents`. */
interface Group {
  readonly name: string
  readonly isSite: boolean
  readonly placed: { name: string; index: number }[]
}

/** With more sites than this, not all fit on a screen. They are then sorted by `URGENCY` before their names. */
export const MAX_SITES_IN_SIGHT = 20
const URGENCY = ['trouble', 'busy', 'done', 'idle'] as const
const TROUBLES: readonly NodeState[] = ['failed', 'silent', 'stalled']
/** A receiver in these states has all bytes, even if the board counts less: its content is empty, or its platform's image is smaller. */
const COMPLETE: ReadonlySet<NodeState> = new Set(['done', 'ready', 'switching'])
const MAX_SILENT = 8
const STATE_OF_STATUS: Readonly<Record<BoardNode['status'], NodeState>> = {
  alive: 'alive',
  suspect: 'silent',
  dead: 'silent',
  unknown: 'silent',
  left: 'left',
}
const STATUS_WORDS: Readonly<Record<BoardNode['status'], string>> = {
  alive: 'answers, but gets no bytes',
  suspect: 'misses probes',
  dead: 'down',
  unknown: 'not a member',
  left: 'left',
}

/** Sorting the names is the most expensive step of a view, so the groups are kept until the members change. */
const layouts = new WeakMap<Board['nodes'], Group[]>()

/** The zones, and then the sites. */
export function zonesOf({ nodes, shown }: Board): Zone[] {
  const layout = layouts.get(nodes) ?? layoutOf(nodes)
  layouts.set(nodes, layout)
  const siteCount = layout.filter(({ isSite }) => isSite).length
  const unnamedZone = layout.length - siteCount > 1 ? 'no zone' : siteCount > 0 ? 'ordinary members' : 'all nodes'
  const zones = layout.map(({ name: groupName, isSite, placed }): Zone => {
    const squares = placed.map(({ name, index }): Square => {
      const { status, isSeed = false, outbound } = nodes[name]!
      const letter = (shown?.states[index] ?? '-') as StateLetter
      const state = letter === '-' ? STATE_OF_STATUS[status] : STATE_OF_LETTER[letter]
      const percent = COMPLETE.has(state) ? 100 : (shown?.percents[index] ?? 0)
      return { name, state, percent, isReceiver: letter !== '-', isSeed, outbound }
    })
    const receivers = squares.filter(({ isReceiver }) => isReceiver)
    const name = groupName || (isSite ? 'no site' : unnamedZone)
    const state = squares.some(isInTrouble) ? 'trouble' : stateOfReceivers(receivers)
    return { name, isSite, state, bar: shown && barOf(shown, receivers), summary: summaryOf(squares), squares }
  })
  const rankOf = ({ isSite, state }: Zone): number => (isSite ? URGENCY.indexOf(state) : -1)
  return siteCount > MAX_SITES_IN_SIGHT ? zones.toSorted((a, b) => rankOf(a) - rankOf(b)) : zones
}

/** `12 outbound members at 4 sites, 1 site done, 2 sites in trouble`; empty in a cluster without outbound members. */
export function sitesText(zones: readonly Zone[]): string {
  const sites = zones.filter(({ isSite }) => isSite)
  if (sites.length === 0) return ''
  const memberCount = sites.reduce((sum, { squares }) => sum + squares.length, 0)
  const counts = Object.entries({ done: 'done', trouble: 'in trouble' }).flatMap(([state, words]) => {
    const count = sites.filter((site) => site.state === state).length
    return count === 0 ? [] : [`${countText(count, 'site')} ${words}`]
  })
  return [`${countText(memberCount, 'outbound member')} at ${countText(sites.length, 'site')}`, ...counts].join(', ')
}

export function isInTrouble({ state }: Square): boolean {
  return TROUBLES.includes(state)
}

/** The states that occur among the squares. */
export function legendOf(squares: readonly Square[], hasDelivery: boolean): LegendItem[] {
  const counts = new Map<NodeState, number>()
  for (const { state } of squares) counts.set(state, (counts.get(state) ?? 0) + 1)
  return (Object.keys(STATE_WORDS) as NodeState[]).flatMap((state) => {
    const count = counts.get(state)
    return count === undefined ? [] : [{ state, count, words: stateWords(state, hasDelivery) }]
  })
}

export function stateWords(state: NodeState, hasDelivery: boolean): string {
  return state === 'alive' && !hasDelivery ? 'alive' : STATE_WORDS[state]
}

export function silentOf({ nodes, at }: Board, squares: readonly Square[]): SilentNodes {
  const silent = squares.filter(({ state }) => state === 'silent' || state === 'stalled')
  const first = silent.toSorted((a, b) => Number(b.isReceiver) - Number(a.isReceiver)).slice(0, MAX_SILENT)
  const whyOf = ({ status, goneAt }: BoardNode): string => STATUS_WORDS[status] + (goneAt ? ` for ${timeText(at - goneAt)}` : '')
  return { count: silent.length, nodes: first.map(({ name }) => ({ name, why: whyOf(nodes[name]!) })) }
}

function layoutOf(nodes: Board['nodes']): Group[] {
  const [zones, sites] = [new Map<string, Group>(), new Map<string, Group>()]
  for (const [index, name] of Object.keys(nodes).toSorted().entries()) {
    const { zone, outbound } = nodes[name]!
    const [groups, key] = outbound === undefined ? [zones, zone] : [sites, outbound.site]
    if (!groups.has(key)) groups.set(key, { name: key, isSite: groups === sites, placed: [] })
    groups.get(key)!.placed.push({ name, index })
  }
  const unnamedLast = (a: Group, b: Group): number => Number(a.name === '') - Number(b.name === '') || byName(a.name, b.name)
  const layout = [zones, sites].flatMap((groups) => [...groups.values()].toSorted(unnamedLast))
  for (const { placed } of layout) placed.sort((a, b) => byName(a.name, b.name))
  return layout
}

function stateOfReceivers(receivers: readonly Square[]): Zone['state'] {
  if (receivers.length === 0) return 'idle'
  return receivers.every(({ state }) => state === 'done') ? 'done' : 'busy'
}

function summaryOf(squares: readonly Square[]): string {
  const countOf = (state: NodeState): number => squares.filter((square) => square.state === state).length
  const receivers = squares.filter(({ isReceiver }) => isReceiver).length
  const troubles = TROUBLES.flatMap((state) => {
    const count = countOf(state)
    return count === 0 ? [] : [`${numberText(count)} ${state}`]
  })
  const lead = receivers === 0 ? countText(squares.length, 'node') : `${numberText(countOf('done'))} of ${numberText(receivers)} done`
  return [lead, ...troubles].join(', ')
}
