/** The times of Polycast and its peers, and the table of their medians. */
import { table } from '../bed.mjs'

const MAX_REASON_CHARS = 100

export class Results {
  #lines = new Map()
  #failures = []

  /**
   * Adds one run of each tool to a line of the table. `ours` and `theirs` each give their seconds, and throw if the result is wrong.
   * They take turns at going first.
   */
  async compare({ feature, by, input, peer }, ours, theirs) {
    const { runs } = this.#lines.getOrInsert([feature, by, input].join(), { feature, by, input, peer, runs: [] })
    const run = {}
    const turns = Object.entries({ ours, theirs })
    for (const [side, measure] of runs.length % 2 === 0 ? turns : turns.toReversed()) run[side] = await measure()
    runs.push(run)
  }

  fail(row, reason) {
    this.#failures.push([
      row,
      '',
      '',
      `**NOT MEASURED: ${reason.trim().split('\n')[0].slice(0, MAX_REASON_CHARS).replaceAll('|', '\\|')}**`,
      '',
      '',
    ])
  }

  table() {
    const lines = this.#lines
      .values()
      .filter(({ runs }) => runs.length > 0)
      .map(({ feature, by, input, peer, runs }) => {
        const [ours, theirs] = [middleOf(runs, 'ours'), middleOf(runs, 'theirs')]
        return [feature, by, input, timeOf(ours), `${peer} ${timeOf(theirs)}`, String(rounded(ours / theirs, 2))]
      })
    return table(['feature', 'interface', 'input', 'Polycast', 'peer', 'ratio'], [...lines, ...this.#failures])
  }
}

/** The seconds that `work` takes. */
export async function secondsOf(work) {
  const begunAt = performance.now()
  await work()
  return (performance.now() - begunAt) / 1000
}

/** Bytes as text, such as `1.27 MB`. */
export function sizeOf(bytes) {
  if (bytes < 1000) return `${bytes} B`
  return bytes < 1e6 ? `${rounded(bytes / 1000)} kB` : `${rounded(bytes / 1e6)} MB`
}

/** A count with its noun, such as `1,207 files`. */
export function countOf(count, noun) {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}

/** The median of one side's runs. Of two runs it is the quicker one, because noise only adds time. */
function middleOf(runs, side) {
  return runs.map((run) => run[side]).toSorted((a, b) => a - b)[(runs.length - 1) >> 1]
}

function timeOf(seconds) {
  return seconds < 1 ? `${rounded(seconds * 1000, 2)} ms` : `${rounded(seconds)} s`
}

function rounded(value, digits = 3) {
  return Number(value.toPrecision(digits))
}
