/** Shows the result of a dry run. Members with the same changes are shown together. */
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { PathList, Preview } from '../../outputs/placing.ts'
import { namesText } from '../terminal/outcome-view.ts'
import { count, formatBytes, printable } from '../terminal/formatting.ts'

const NONE: PathList = { count: 0, paths: [] }

export function previewSummary({ members }: DeliveryInfo): string {
  const groups = new Map<string, string[]>()
  for (const { name, receipt } of members) {
    if (receipt?.preview === undefined) continue
    const text = previewText(receipt.preview)
    const names = groups.get(text) ?? []
    groups.set(text, names)
    names.push(name)
  }
  const done = members.filter(({ receipt }) => receipt?.status === 'done').length
  const shown = [...groups].toSorted(([, a], [, b]) => b.length - a.length).map(([text, names]) => `${namesText(names)}: ${text}`)
  return `${shown.join('')}dry run: ${done} of ${count(members.length, 'member')} would accept it; nothing was changed\n`
}

function previewText({
  written,
  replaced,
  adjusted,
  removed,
  unchanged,
  lackingBytes,
  left = NONE,
  opened = NONE,
  rescued,
}: Preview): string {
  const lists = [
    ['write', written],
    ['replace', replaced],
    ['adjust', adjusted],
    ['remove', removed],
    ['leave', left],
  ] as const
  const changes = lists.filter(([, list]) => list.count > 0)
  if (changes.length === 0) return `up to date, ${count(unchanged, 'file')} unchanged\n`
  const counts = changes.map(([verb, list]) => `${verb} ${count(list.count, 'file')}`).join(', ')
  const head = `would ${counts}; ${unchanged} unchanged; lacks ${formatBytes(lackingBytes)}\n`
  const saved =
    rescued === undefined
      ? ''
      : `  these were made or edited there, and would be rescued to ${printable(rescued.folder)}:\n${pathLines('rescue', rescued)}`
  const wider = opened.count === 0 ? '' : `  these would become readable by more users:\n${pathLines('open', opened)}`
  return head + changes.map(([verb, list]) => pathLines(verb, list)).join('') + saved + wider
}

export function pathLines(verb: string, { paths, count: all }: PathList): string {
  const shown = [...paths.map(printable), ...(all > paths.length ? [`… and ${all - paths.length} more`] : [])]
  return shown.map((path) => `  ${verb.padEnd(7)}  ${path}\n`).join('')
}
