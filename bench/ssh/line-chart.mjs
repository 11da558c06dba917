/** Draws time against the number of hosts as an SVG, with a line for each tool. Both axes are linear and begin at zero. */
import { svgOf, text } from '../svg.mjs'

const [WIDTH, HEIGHT] = [760, 340]
const PLOT = { left: 56, right: 560, top: 46, bottom: 296 }
const MAX_GRID_STEPS = 7
const LABEL_HEIGHT = 16

/** Each line has a `label`, a `colour`, perhaps `isDashed`, and its `seconds` in the order of the ascending `counts`. */
export function lineChartOf(title, counts, lines) {
  const most = Math.max(1, ...lines.flatMap(({ seconds }) => seconds))
  const power = 10 ** Math.max(0, Math.floor(Math.log10(most / MAX_GRID_STEPS)))
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((one) => one * MAX_GRID_STEPS >= most)
  const grid = Array.from({ length: Math.ceil(most / step) + 1 }, (_, index) => index * step)
  const xOf = (count) => Math.round(PLOT.left + ((PLOT.right - PLOT.left) * count) / counts.at(-1))
  const yOf = (seconds) => Math.round(PLOT.bottom - ((PLOT.bottom - PLOT.top) * seconds) / grid.at(-1))
  return svgOf(title, WIDTH, HEIGHT, [
    ...grid.flatMap((seconds) => [
      `<path d="M${PLOT.left} ${yOf(seconds)}H${PLOT.right}" stroke="#d1d9e0"/>`,
      text(PLOT.left - 8, yOf(seconds) + 4, `${seconds} s`, 'text-anchor="end"'),
    ]),
    ...counts.map((count) => text(xOf(count), PLOT.bottom + 17, String(count), 'text-anchor="middle"')),
    text((PLOT.left + PLOT.right) / 2, PLOT.bottom + 35, 'hosts', 'text-anchor="middle"'),
    ...lines.flatMap(({ colour, isDashed, seconds }) => {
      const points = counts.map((count, index) => [xOf(count), yOf(seconds[index])])
      const stroke = `stroke="${colour}" stroke-width="2.5" stroke-dasharray="${isDashed ? '6 6' : 'none'}"`
      const dots = points.map(([x, y]) => `<circle cx="${x}" cy="${y}" r="3" fill="${colour}"/>`)
      return [`<polyline points="${points.join(' ')}" fill="none" ${stroke}/>`, ...dots]
    }),
    ...labelsOf(lines, yOf),
  ])
}

/** Each label stands at the end of its line. Where two lines end close together, the lower label moves down. */
function labelsOf(lines, yOf) {
  let y = 0
  return lines
    .toSorted((a, b) => b.seconds.at(-1) - a.seconds.at(-1))
    .map(({ label, colour, seconds }) => {
      y = Math.max(y + LABEL_HEIGHT, yOf(seconds.at(-1)) + 4)
      return text(PLOT.right + 10, y, `${label}: ${Math.round(seconds.at(-1))} s`, `fill="${colour}" font-weight="bold"`)
    })
}
