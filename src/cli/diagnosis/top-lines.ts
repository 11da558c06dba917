/** Lays out the dashboard's view as lines for a terminal. `lineText` makes every string printable, so no name brings an escape code. */
import type { BoardView, ChainsView } from '../../dashboard/model/board-view.ts'
import type { ByteBar } from '../../dashboard/model/byte-bar.ts'
import type { DeliveryView } from '../../dashboard/model/shown-delivery-view.ts'
import type { Flow, NodeView, SwarmView } from '../../dashboard/model/shown-node-view.ts'
import { countText, numberText, type Fact, type NodeState } from '../../dashboard/model/view-words.ts'
import { MAX_SITES_IN_SIGHT, type Square, type Zone } from '../../dashboard/model/zones-view.ts'
import { formatTable, printable } from '../terminal/formatting.ts'
import { cutTo, widthOf } from '../terminal/text-width.ts'

/** Parameters of SGR (ECMA-48 §8.3.117). */
const STYLES = { bold: '1', quiet: '2', chosen: '7', bad: '1;31', good: '32', warning: '33', busy: '34', turn: '35' } as const

type Style = keyof typeof STYLES
type Span = string | readonly [style: Style, text: string]
export type Line = readonly Span[]

/** A receiving node is a digit instead: the tenths that it has. */
const MARKS: Readonly<Record<NodeState, readonly [Style, string]>> = {
  done: ['good', '#'],
  switching: ['turn', '>'],
  ready: ['turn', '='],
  receiving: ['busy', '0-9'],
  waiting: ['quiet', '.'],
  stalled: ['warning', '!'],
  silent: ['warning', '?'],
  failed: ['bad', 'X'],
  alive: ['quiet', 'o'],
  left: ['quiet', '_'],
}
const INDENT = '  '
const GAP = '   '
const MAX_CHUNK_MARKS = 64
const MAX_BAR_MARKS = 60

/** The same parts as the page has: the progress, then the failures, then the rest. */
export function topLines(view: BoardView, columns: number): Line[] {
  const { delivery, node } = view
  const parts: Line[][] = [
    [
      [['bold', 'Polycast'], `  ${view.agent}  ${view.census}`],
      ...view.problems.flatMap((problem) => wrapped(problem, columns, 'warning')),
    ],
    delivery === undefined ? [[view.emptyText]] : deliveryLines(delivery, columns),
    delivery === undefined ? [] : failureLines(delivery, columns),
    delivery?.notes.flatMap((note) => wrapped(note, columns, 'warning')) ?? [],
    silentLines(view, columns),
    batchLines(delivery, columns),
    node === undefined ? [] : nodeLines(node, columns),
    zoneLines(view, columns),
    listLines(view, columns),
    view.savings.flatMap(({ title, figure, detail }) => [[['bold', title], `  ${figure}`], ...wrapped(detail, columns, 'quiet')]),
    ...view.chains.map(chainLines),
  ]
  return parts.filter((part) => part.length > 0).flatMap((part, index) => (index === 0 ? part : [[], ...part]))
}

/** A line as text, cut to so many columns. */
export function lineText(line: Line, columns: number, hasColours: boolean): string {
  let left = columns
  const pieces = line.map((span) => {
    const whole = printable(typeof span === 'string' ? span : span[1])
    const text = cutTo(whole, left)
    left -= widthOf(whole)
    return hasColours && typeof span !== 'string' && text !== '' ? `\u001B[${STYLES[span[0]]}m${text}\u001B[m` : text
  })
  return pieces.join('')
}

function deliveryLines({ name, state, route, progress, done, facts }: DeliveryView, columns: number): Line[] {
  const { figure, caption, outlook, tone, bar } = progress
  return [
    [['bold', name], `  ${state}  `, ['quiet', route]],
    [['bold', figure], caption && ` ${caption}`, GAP, [tone === 'busy' ? 'bold' : tone, outlook]],
    ...(bar === undefined ? [] : [barLine(bar, tone, columns)]),
    [['bold', done]],
    ...factLines(facts, columns),
  ]
}

function barLine({ percent }: ByteBar, style: Style, columns: number): Line {
  const width = Math.max(1, Math.min(MAX_BAR_MARKS, columns - 2))
  const filled = Math.floor((width * percent) / 100)
  return ['[', [style, '#'.repeat(filled)], ['quiet', '-'.repeat(width - filled)], ']']
}

function failureLines({ failures, failedCount }: DeliveryView, columns: number): Line[] {
  if (failures.length === 0) return []
  const groups = failures.flatMap(({ count, code, message, names, more }): Line[] => [
    [INDENT, ['bad', `${count}, ${code}`], `: ${names.join(' ')} ${more}`.trimEnd()],
    ...wrapped(message, columns - INDENT.length).map((line) => [INDENT, ...line]),
  ])
  return [[['bad', `${numberText(failedCount)} failed`]], ...groups]
}

function silentLines({ silent: { count, nodes } }: BoardView, columns: number): Line[] {
  if (count === 0) return []
  const more = count > nodes.length ? [`and ${numberText(count - nodes.length)} more`] : []
  const items = [...nodes.map(({ name, why }) => `${name} (${why})`), ...more]
  return [[['warning', `${numberText(count)} silent`]], ...packed(items, columns)]
}

function batchLines(delivery: DeliveryView | undefined, columns: number): Line[] {
  if (delivery?.batches === undefined) return []
  const { summary, steps } = delivery.batches
  const items = steps.map(({ number, size, words }) => `${number}: ${words} (${size})`)
  return [[['bold', 'Batches'], `  ${summary}`], ...packed(items, columns)]
}

function nodeLines({ name, state, stateWords, facts, receipt, swarm, problem }: NodeView, columns: number): Line[] {
  const texts = [
    receipt?.error && `${receipt.error.message} ${receipt.error.advice}`,
    ...(receipt?.output ? receipt.output.split(/\r?\n/).map((line) => `| ${line.replaceAll('\t', '  ')}`) : []),
    problem,
    ...(swarm === undefined ? [] : swarmTexts(swarm)),
  ]
  return [
    [
      ['bold', `Node ${name}  `],
      [MARKS[state][0], stateWords],
    ],
    ...factLines(facts, columns),
    ...factLines(receipt?.facts ?? [], columns),
    ...texts.flatMap((text) => (text ? wrapped(text, columns) : [])),
  ]
}

function swarmTexts({ getsFrom, givesTo, more, chunks, parts }: SwarmView): string[] {
  const flowsText = (flows: readonly Flow[]): string => flows.map(({ name, bytes }) => `${name} (${bytes})`).join(', ') || 'nobody'
  const markOf = (some: readonly number[]): string => (Math.min(...some) === 9 ? '#' : Math.max(...some) > 0 ? '+' : '.')
  const map = rowsOf(parts, Math.max(1, Math.ceil(parts.length / MAX_CHUNK_MARKS))).map(markOf)
  return [`Gets from: ${flowsText(getsFrom)}`, `Gives to: ${flowsText(givesTo)}`, more, `Chunks: ${chunks} ${map.join('')}`]
}

function zoneLines({ zones, sites, legend, node }: BoardView, columns: number): Line[] {
  const markOf = ({ name, state, percent }: Square): readonly [Style, string] => [
    name === node?.name ? 'chosen' : MARKS[state][0],
    state === 'receiving' ? String(Math.min(9, Math.floor(percent / 10))) : MARKS[state][1],
  ]
  const key = legend.map(({ state, count, words }) => `[${MARKS[state][1]}] ${numberText(count)} ${words}`)
  const gridOf = ({ name, bar, summary, squares }: Zone): Line[] => [
    [`${INDENT}${name}  `, bar === undefined ? '' : `${bar.percent} %  `, ['quiet', summary]],
    ...rowsOf(squares, columns - INDENT.length).map((row) => [INDENT, ...joinRuns(row.map(markOf))]),
  ]
  const lines: Line[] = [[['bold', 'Nodes']], ...packed(key, columns), ...zones.filter(({ isSite }) => !isSite).flatMap(gridOf)]
  if (sites === '') return lines
  // Hundreds of sites would bury the parts below them. So only the most urgent sites are listed, and the site of the chosen node.
  const all = zones.filter(({ isSite }) => isSite)
  const listed = all.filter(({ squares }, index) => index < MAX_SITES_IN_SIGHT || squares.some(({ name }) => name === node?.name))
  const more = listed.length < all.length ? [[`${INDENT}and ${countText(all.length - listed.length, 'more site')}`]] : []
  return [...lines, [], [['bold', 'Sites'], `  ${sites}`], ...listed.flatMap(gridOf), ...more]
}

function listLines({ deliveries, moreDeliveries }: BoardView, columns: number): Line[] {
  if (deliveries.length === 0) return []
  // One long name would push the other columns of all rows off the screen.
  const shortened = (name: string): string => cutTo(printable(name), Math.ceil(columns / 3))
  const rows = deliveries.map(({ isShown, name, state, done, failed, age, id }) => [
    isShown ? '>' : '',
    shortened(name),
    state,
    done,
    failed,
    age,
    id,
  ])
  return [...tableLines(['', 'Delivery', 'State', 'Done', 'Failed', 'Began', 'Id'], rows), ...(moreDeliveries ? [[moreDeliveries]] : [])]
}

function chainLines({ headings, rows, more }: ChainsView): Line[] {
  const troubles = rows.flatMap(({ cells, trouble }): Line[] => (trouble === undefined ? [] : [[['bad', `${cells[0]}: ${trouble}`]]]))
  const cells = rows.map((row) => row.cells)
  return [...tableLines(headings, cells), ...troubles, ...(more ? [[more]] : [])]
}

function tableLines(headings: readonly string[], rows: readonly (readonly string[])[]): Line[] {
  const lines = formatTable(headings, rows).split('\n').slice(0, -1)
  return lines.map((line, index) => [index === 0 ? ['bold', line] : line])
}

function factLines(facts: readonly Fact[], columns: number): Line[] {
  const items = facts.map(([label, value]) => `${label}: ${value}`)
  return packed(items, columns)
}

/** Indented lines with as many items as fit. Only an item that is longer than a line is broken. */
function packed(items: readonly string[], columns: number): Line[] {
  const texts: string[] = []
  for (const item of items) {
    const last = texts.at(-1)
    if (last !== undefined && (INDENT + last + GAP + item).length <= columns) texts[texts.length - 1] = last + GAP + item
    else texts.push(item)
  }
  return texts.flatMap((text) => wrapped(text, columns))
}

/** Indented lines that break at spaces, and inside a word that is longer than a line. */
function wrapped(text: string, columns: number, style?: Style): Line[] {
  const width = Math.max(1, columns - INDENT.length)
  const lines = printable(text).match(new RegExp(`[^ ].{0,${width - 1}}(?= |$)|[^ ]{${width}}`, 'gu')) ?? []
  return lines.map((line) => [INDENT, style === undefined ? line.trimEnd() : [style, line.trimEnd()]])
}

function rowsOf<T>(all: readonly T[], width: number): T[][] {
  return Array.from({ length: Math.ceil(all.length / width) }, (_, row) => all.slice(row * width, (row + 1) * width))
}

/** Joins neighbours of one style, so that a row of squares needs few escape codes. */
function joinRuns(marks: readonly (readonly [Style, string])[]): [Style, string][] {
  const runs: [Style, string][] = []
  for (const [style, text] of marks) {
    const last = runs.at(-1)
    if (last?.[0] === style) last[1] += text
    else runs.push([style, text])
  }
  return runs
}
