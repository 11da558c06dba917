/**
 * Supplies the agent's log to `serf monitor`, in Serf's format: `2026/11/22 09:07:50 [INFO] membership: joined`.
 *
 * A ring keeps the last lines, so that a new listener sees recent history. It only gets the lines that the agent logs, so a listener cannot
 * go below the option log-level.
 */
import { Listeners } from '../../../system/listeners.ts'
import { localClockAt } from '../../../system/time/local-time.ts'

/** Serf's levels, from the least to the most severe. */
const LEVELS = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERR'] as const

export type SerfLevel = (typeof LEVELS)[number]

/** The size of the ring, as in Serf. The oldest line is dropped. */
const MAX_LINES = 512
/** Longer lines are truncated. */
const MAX_LINE_LENGTH = 8192

interface Line {
  readonly level: SerfLevel
  readonly text: string
}

export class LogRing {
  readonly #now: () => Date
  /** Oldest first. */
  readonly #lines: Line[] = []
  readonly #listeners: Listeners<Line> = new Listeners()

  constructor(now: () => Date = () => new Date()) {
    this.#now = now
  }

  /** `level` is the logger's (`info`, `error` …); `line` is the text after the level. */
  onLine(level: string, line: string): void {
    const serfLevel = LEVEL_OF[level] ?? 'INFO'
    const one = { level: serfLevel, text: `${timeText(this.#now())} [${serfLevel}] ${line.slice(0, MAX_LINE_LENGTH)}` }
    this.#lines.push(one)
    if (this.#lines.length > MAX_LINES) this.#lines.shift()
    this.#listeners.call(one)
  }

  /** Takes a line of JSON as the root logger writes it (`log.ts`). */
  onJson(json: string): void {
    const { level, room, msg, time: _time, node: _node, ...fields } = JSON.parse(json) as Record<string, unknown>
    const rest = Object.entries(fields).map(([key, value]) => ` ${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    this.onLine(String(level), `${typeof room === 'string' ? room : 'agent'}: ${typeof msg === 'string' ? msg : ''}${rest.join('')}`)
  }

  /** Calls the listener with the kept lines and all later ones, from level `least` up. Returns a function that unsubscribes. */
  listen(least: SerfLevel, listener: (line: string) => void): () => void {
    const from = LEVELS.indexOf(least)
    const take = ({ level, text }: Line): void => {
      if (LEVELS.indexOf(level) >= from) listener(text)
    }
    for (const line of [...this.#lines]) take(line)
    return this.#listeners.add(take)
  }
}

/** Looks up a Serf level by its name in capitals; undefined if there is none. */
export function serfLevel(name: string): SerfLevel | undefined {
  return LEVELS.find((level) => level === name)
}

const LEVEL_OF: Readonly<Record<string, SerfLevel>> = {
  trace: 'TRACE',
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARN',
  error: 'ERR',
  fatal: 'ERR',
}

/** Local time, as Go's log package writes it. */
function timeText(time: Date): string {
  return localClockAt(time.getTime()).toISOString().slice(0, 19).replaceAll('-', '/').replace('T', ' ')
}
