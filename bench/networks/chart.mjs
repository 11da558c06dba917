/** Draws the results of this bench as an SVG: for each network, a bar for each contender's time over the bound. */
import { svgOf, text } from '../svg.mjs'

const WIDTH = 760
const LABEL_WIDTH = 290
/** The room on the right of the longest bar, for its figure. */
const FIGURE_WIDTH = 56
const HEAD_HEIGHT = 62
const BAR_HEIGHT = 15
const GAP = 12
const COLOURS = ['#0969da', '#9aa4af', '#bf8700', '#8250df']

/** `rows` have a `label`, and `ratios` in the order of the `contenders`. A ratio is undefined where all runs have failed. */
export function chartOf(title, contenders, rows) {
  const most = Math.max(1, ...rows.flatMap(({ ratios }) => ratios.map((ratio) => ratio ?? 0)))
  const xOf = (ratio) => Math.round(LABEL_WIDTH + ((WIDTH - LABEL_WIDTH - FIGURE_WIDTH) * ratio) / most)
  const rowHeight = contenders.length * BAR_HEIGHT + GAP
  const bottom = HEAD_HEIGHT + rows.length * rowHeight
  const legend = contenders.flatMap((name, at) => {
    const x = LABEL_WIDTH + 110 * at
    return [bar(x, 36, 12, at), text(x + 17, 47, name)]
  })
  const bars = rows.flatMap(({ label, ratios }, row) => {
    const top = HEAD_HEIGHT + row * rowHeight
    return [
      text(LABEL_WIDTH - 10, top + (rowHeight - GAP) / 2 + 4, label, 'text-anchor="end"'),
      ...ratios.flatMap((ratio, at) => {
        const y = top + at * BAR_HEIGHT
        return [bar(LABEL_WIDTH, y, xOf(ratio ?? 0) - LABEL_WIDTH, at), text(xOf(ratio ?? 0) + 5, y + 11, ratio?.toFixed(2) ?? 'failed')]
      }),
    ]
  })
  return svgOf(title, WIDTH, bottom + 22, [
    ...legend,
    ...bars,
    `<path d="M${xOf(1)} ${HEAD_HEIGHT - 5}V${bottom - 3}" stroke="#1f2328" stroke-dasharray="3 3"/>`,
    text(xOf(1), bottom + 11, 'the least that the links allow', 'text-anchor="middle"'),
  ])
}

function bar(x, y, width, contender) {
  return `<rect x="${x}" y="${y}" width="${width}" height="${BAR_HEIGHT - 2}" fill="${COLOURS[contender % COLOURS.length]}"/>`
}
