/**
 * The agent's log: one root logger per process, a child per room (`room: 'swarm'`).
 *
 * Every entry goes through `scrub` first. The levels are: error if an operator must act, warn if one may have to, info for a few lines per
 * delivery and per change of the cluster, debug for decisions, and trace for single frames.
 */

import { escaped } from '../../core/lib/escaped-text.ts'
import { pino } from 'pino'
import type { CodedFields, CodedLog, LogFunction } from './coded-log.ts'
import { scrub, scrubText } from './log-scrub.ts'
import type { LogTally } from './log-tally.ts'
import { isRecord } from '../../core/lib/unknown-values.ts'

/** The rooms that log, each with a child of its own. */
export type LogRoom =
  | 'agent'
  | 'cache'
  | 'config'
  | 'data-plane'
  | 'deliveries'
  | 'gossip'
  | 'http'
  | 'images'
  | 'live'
  | 'serf-rpc'
  | 'sources'
  | 'store'
  | 'swarm'

/** A pino logger whose fields and messages are freed of secrets. It takes warnings and errors only with a code. */
export interface Logger extends CodedLog {
  level: string
  readonly trace: pino.LogFn
  readonly debug: pino.LogFn
  readonly info: pino.LogFn
  readonly fatal: (fields: CodedFields<'fatal'>, message: string) => void
  readonly child: (bindings: object) => Logger
}

/** How a root logger is made; the values come from the options log-level and log-format. */
export interface LogOptions {
  readonly level: 'fatal' | 'error' | 'warn' | 'info' | 'debug' | 'trace' | 'silent'
  readonly format: 'json' | 'text'
  /** The node's name, in every line. */
  readonly node?: string
  readonly destination: { write(line: string): void }
  /** Called with each line, as JSON. */
  readonly onLine?: (json: string) => void
  /** Counts each warning and error, even below the level, so that alerts do not depend on the option log-level. */
  readonly tally?: LogTally
}

/** Makes the root logger of a process or of a worker thread. */
export function createLogger(options: LogOptions): Logger {
  const { format, onLine, tally } = options
  const family: Family = { level: options.level, children: [] }
  const destination = {
    write(line: string) {
      onLine?.(line)
      options.destination.write(format === 'text' ? toText(line) : line)
    },
  }
  const root: Logger = pino(
    {
      level: heardLevel(options.level),
      base: options.node === undefined ? {} : { node: options.node },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: {
        level: (label) => ({ level: label }),
        log: (fields) => scrub(fields) as Record<string, unknown>,
      },
      hooks: {
        logMethod(given, method, level) {
          const [first, ...rest] = given as unknown[]
          const { logCode } = Object(first) as { logCode?: string }
          if (logCode !== undefined && level >= numberOf('warn')) tally?.count(pino.levels.labels[level]!, logCode)
          if (level < numberOf(family.level)) return
          // For a bare error, pino would log the message without scrubbing it.
          const scrubbed =
            first instanceof Error
              ? [{ err: first }, scrubText(typeof rest[0] === 'string' ? rest[0] : first.message)]
              : [first, ...rest].map((one, index) => (typeof one === 'string' || index > 0 ? scrub(one) : one))
          Reflect.apply(method, this, scrubbed)
        },
      },
    },
    destination,
  )
  // The bindings of children bypass the formatters above, so `child` scrubs them. Children inherit this method from the root.
  const makeChild = Reflect.get<object, string>(root, 'child') as (bindings: unknown, options?: object) => Logger
  Object.defineProperty(root, 'child', {
    value: function scrubbedChild(this: Logger, bindings: object, childOptions?: object): Logger {
      const child = Reflect.apply(makeChild, this, [scrub(bindings), childOptions])
      family.children.push(child)
      return child
    },
  })
  FAMILIES.set(root, family)
  return root
}

/** The level of a root logger, and its descendants. A child copies pino's level when it is created, so a change must be applied to each. */
interface Family {
  level: LogOptions['level']
  readonly children: Logger[]
}

const FAMILIES: WeakMap<Logger, Family> = new WeakMap()

/** Changes the level of a root logger and of all its descendants. */
export function setLogLevel(root: Logger, level: LogOptions['level']): void {
  const family = FAMILIES.get(root)!
  family.level = level
  for (const logger of [root, ...family.children]) logger.level = heardLevel(level)
}

/** The level that pino gets. It is never above warn, because pino calls no hook for a line below its level. */
function heardLevel(level: LogOptions['level']): LogOptions['level'] {
  return numberOf(level) > numberOf('warn') ? 'warn' : level
}

function numberOf(level: LogOptions['level']): number {
  return pino.levels.values[level] ?? Infinity
}

/** Creates the child logger of a room. */
export function roomLogger(root: Logger, room: LogRoom): Logger {
  return root.child({ room })
}

/** Wraps a logger in a single function that takes the level as its first argument. */
export function logFunctionOf(log: CodedLog): LogFunction {
  return (...[level, message, fields]) => {
    if (level === 'warn') log.warn(fields, message)
    else if (level === 'error') log.error(fields, message)
    else log[level](fields, message)
  }
}

/** One JSON line as people read it: time, level, room, message, then the other fields. */
function toText(line: string): string {
  const { time, level, room, msg, err, node: _node, ...fields } = JSON.parse(line) as Record<string, unknown>
  const rest = Object.entries(fields).map(
    ([key, value]) => `${key}=${typeof value === 'string' ? quoteIfNeeded(value) : JSON.stringify(value)}`,
  )
  const error = isRecord(err) ? err : {}
  const stack = typeof error['stack'] === 'string' ? `\n    ${error['stack'].replaceAll('\n', '\n    ')}` : ''
  const head = [
    String(time),
    String(level).toUpperCase().padEnd(5),
    `${typeof room === 'string' ? room : 'agent'}:`,
    escaped(typeof msg === 'string' ? msg : ''),
  ]
  return `${[...head, ...rest].join(' ')}${stack}\n`
}

function quoteIfNeeded(text: string): string {
  return /^[^\s"=\p{Cc}]+$/u.test(text) ? text : JSON.stringify(text)
}
