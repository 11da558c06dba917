/**
 * Reads, checks and formats the values of each kind of option.
 *
 * From every source, a value comes in as a text, a list of texts or a map of texts. The environment and flags have nothing else. The file
 * is read without YAML's guesses at numbers and booleans, so that `zone: 007` stays as written.
 * Each kind has a function that returns the value for `AgentConfig`, or a `Refusal`. These are plain functions because every start of an
 * agent waits for them: loading zod takes as long as all the rest of the configuration.
 */

import { isIP } from 'node:net'
import { join, resolve } from 'node:path'
import { patternProblem } from '../../../core/live/topic-names.ts'
import { isHostName, MAX_API_ALIASES, parseAddress, parseListenAddress } from '../../../system/network/addresses.ts'
import { EMBEDDED, parseEtcdAddress } from '../../cluster/etcd/etcd-address.ts'
import { parseHandler } from '../../cluster/gossip/handlers/handler-spec.ts'
import { tagsProblem } from '../../cluster/membership/member.ts'
import { parseHook } from '../../deliveries/releases/hook-spec.ts'
import { parseUpstream } from '../../deliveries/cache/upstream.ts'
import { parseProxy } from '../../transfer/sources/proxies/proxy.ts'
import { formatTimedRate, parseTimedRate, type TimedRate } from './timetable.ts'
import { formatBytes, formatDuration, formatRate, parseBytes, parseDuration, parseRate } from './units.ts'
import type { OptionRow } from './option.ts'

/** An option's value as a source gives it, before it is checked. */
export type RawValue = string | readonly string[] | Readonly<Record<string, string>>

/** The directories that paths are resolved against. */
export interface PathStart {
  /** For relative paths. */
  readonly baseDirectory: string
  /** For paths that begin with `~`. */
  readonly homeDirectory: string
}

/** Why a value cannot be taken. */
export class Refusal {
  /** A phrase that continues "The option x cannot be y:". */
  readonly reason: string
  /** The wrong item, if the value is a list. */
  readonly item: string | undefined

  constructor(reason: string, item?: string) {
    this.reason = reason
    this.item = item
  }
}

/** Converts a given value to its form in `AgentConfig`, or returns a `Refusal`. */
export function readValue(row: OptionRow, start: PathStart, given: unknown): unknown {
  return readerOf(row, start)(given)
}

type Read<Value> = (given: unknown) => Value | Refusal

function readerOf(row: OptionRow, start: PathStart): Read<unknown> {
  switch (row.kind) {
    case 'text':
      return orNone(
        row,
        only(text, (given) => new RegExp(row.pattern ?? '', 'u').test(given), `it takes ${row.patternText ?? 'text'}`),
      )
    case 'integer':
      return number(row, (given) => (/^\d{1,16}$/.test(given) ? Number(given) : 'it takes a whole number'), String)
    case 'port':
      return number(
        { min: 0, max: 65_535 },
        (given) => (/^\d{1,16}$/.test(given) ? Number(given) : 'it takes a port number, 0 to 65535'),
        String,
      )
    case 'bytes':
      return number(row, parseBytes, formatBytes)
    case 'space':
      return space(row)
    case 'rate':
      return number(row, parseRate, (bytes) => `${formatRate(bytes)}/s`)
    case 'timed-rate':
      return then(text, (given) => {
        const rate = parseTimedRate(given, row.min)
        if (typeof rate === 'object' && row.key === 'upload-rate' && rate.slots.some(({ isPaused }) => isPaused))
          return new Refusal('receivers decide when they fetch: give pause to their download-rate, offsite-rate or site-rate')
        return typeof rate === 'string' ? new Refusal(rate) : rate
      })
    case 'duration':
      return number(row, parseDuration, formatDuration)
    case 'boolean':
      return then(text, (given) => truthOf(given) ?? new Refusal('it takes true or false'))
    case 'choice': {
      const { choices = [] } = row
      return then(text, (given) => {
        const truth = truthOf(given)
        const word = truth === undefined ? given.toLowerCase() : truth ? 'on' : 'off'
        return choices.includes(word) ? word : new Refusal(`it takes one of ${choices.join(', ')}`)
      })
    }
    case 'ip':
      return then(text, (given) => (isIP(given) === 0 ? new Refusal(addressProblem(given)) : given))
    case 'address':
      return orNone(
        row,
        only(
          text,
          (given) => parseListenAddress(given) !== undefined,
          'it takes HOST:PORT, such as 127.0.0.1:7373; port 0 is any free one',
        ),
      )
    case 'path':
      return orNone(row, path(start))
    case 'proxy':
      return orNone(row, parsed(parseProxy))
    case 'catalog':
      return then(text, (given) => (given.toLowerCase() === EMBEDDED ? EMBEDDED : parsed(parseEtcdAddress)(given)))
    case 'host-list':
      return list(
        only(
          text,
          (given) => parseAddress(given, 1) !== undefined,
          'it takes HOST or HOST:PORT, with an IPv6 address in brackets where a port follows',
        ),
      )
    case 'name-list': {
      const host = only(
        text,
        (given) => isIP(given) !== 0 || isHostName(given),
        'it takes a DNS name or an IP address, without a port or a *',
      )
      return only(list(host), (hosts) => hosts.length <= MAX_API_ALIASES, `it takes at most ${MAX_API_ALIASES} names`)
    }
    case 'pattern-list':
      return list(parsed(patternProblem))
    case 'origin-list':
      return list(then(text, origin))
    case 'path-list':
      return only(list(path(start)), (paths) => paths.length > 0, 'it takes at least one directory')
    case 'tags':
      return tags
    case 'handler-list':
      return handlers
    case 'hook-list':
      return named('hook', parseHook, commands)
    case 'upstream-names': {
      // A name has no comma, so each use of the flag may give several.
      const names = list(then(text, (given) => given.toLowerCase()))
      return (given) => names(Array.isArray(given) && given.every((one) => typeof one === 'string') ? given.join(',') : given)
    }
    case 'upstream-list':
      return named('upstream', parseUpstream, (given, parse) => list(parsed(parse))(given))
  }
}

/** Formats a checked value as the file would have it: a text, a list or a map. Possible credentials are left out. */
export function formatValue(row: OptionRow, value: unknown): RawValue {
  if (row.kind === 'proxy') return withoutUser(String(value))
  if (row.kind === 'timed-rate') return formatTimedRate(value as TimedRate)
  if (typeof value === 'number') {
    if (row.kind === 'space' && value > 0 && value <= 1) return `${Number((100 * value).toPrecision(6))}%`
    if (row.kind === 'space' || row.kind === 'bytes') return formatBytes(value)
    if (row.kind === 'rate') return formatRate(value)
    return row.kind === 'duration' ? formatDuration(value) : String(value)
  }
  if (typeof value === 'string' || typeof value === 'boolean') return String(value)
  return value as RawValue
}

function truthOf(word: string): boolean | undefined {
  if (/^(true|yes|y|on|enabled?|1)$/i.test(word)) return true
  return /^(false|no|n|off|disabled?|0)$/i.test(word) ? false : undefined
}

/** Passes the result of `first` to `next`, unless it is a refusal. */
function then<First, Value>(first: Read<First>, next: (value: First) => Value | Refusal): Read<Value> {
  return (given) => {
    const value = first(given)
    return value instanceof Refusal ? value : next(value)
  }
}

function only<Value>(read: Read<Value>, isRight: (value: Value) => boolean, otherwise: string): Read<Value> {
  return then(read, (value) => (isRight(value) ? value : new Refusal(otherwise)))
}

function text(given: unknown): string | Refusal {
  if (typeof given !== 'string') return new Refusal('it takes a single text')
  const trimmed = given.trim()
  if (trimmed === '') return new Refusal("it takes a text that isn't empty")
  return trimmed.length > 4096 ? new Refusal('it is too long') : trimmed
}

/** Reads a text that `parse` accepts. `parse` returns a string to say why it refuses one. */
function parsed(parse: (given: string) => unknown): Read<string> {
  return then(text, (given) => {
    const result = parse(given)
    return typeof result === 'string' ? new Refusal(result) : given
  })
}

/** Normalizes an origin as browsers send it: in lower case, without a default port or a trailing slash. */
function origin(given: string): string | Refusal {
  if (given === '*') return given
  const url = /^https?:\/\/[^/*]+\/?$/i.test(given) && URL.canParse(given) ? new URL(given) : undefined
  return url?.origin ?? new Refusal('it takes an origin such as https://example.com, without a path, or *')
}

/** Explains why a text is not an IP address. */
function addressProblem(given: string): string {
  const [address = ''] = given.split('/')
  if (given.includes('/') && isIP(address) !== 0) return 'it takes the address alone, without the length of the network behind it'
  const parsed = parseAddress(given, 0)
  if (parsed !== undefined && parsed.port !== 0 && isIP(parsed.host) !== 0)
    return 'it takes the address alone: its port is an option of its own'
  return 'it takes an IP address, not the name of a host or an interface'
}

function path({ baseDirectory, homeDirectory }: PathStart): Read<string> {
  return then(text, (given) => {
    if (given.includes('\0')) return new Refusal('a path has no NUL')
    if (/^~[^/]/.test(given)) return new Refusal("~ is this user's home directory; write another one's in full, or ./~ for a name with a ~")
    return given.startsWith('~') ? join(homeDirectory, given.slice(1)) : resolve(baseDirectory, given)
  })
}

/** The URL of a proxy as it may be shown: `http://…@proxy:3128`. */
export function withoutUser(url: string): string {
  return url.replace(/^(?<scheme>[a-z][a-z0-9+.-]*:\/\/)?[^/?#]*@/i, '$<scheme>…@')
}

/** Like `read`, but gives an empty text for "none" if the row allows that. */
function orNone(row: OptionRow, read: Read<string>): Read<string> {
  const isNone = (given: string): boolean =>
    (row.emptyIsNone === true && given === '') || (row.offIsNone === true && /^(off|no|none|false)$/i.test(given))
  return (given) => (typeof given === 'string' && isNone(given.trim()) ? '' : read(given))
}

/**
 * Reads commands from a list, or from a text with one per line (the environment). Commas cannot separate them, as commands contain commas.
 */
function commands(given: unknown, parse: (given: string) => unknown): string[] | Refusal {
  const split = typeof given === 'string' ? given.split('\n').filter((line) => line.trim() !== '') : given
  return items(split, parsed(parse), 100)
}

function handlers(given: unknown): string[] | Refusal {
  return commands(given, parseHandler)
}

/** Entries of the form NAME=VALUE, each name once; the file may also have them as a map. */
function named(noun: string, parse: (given: string) => { name: string } | string, readList: typeof commands): Read<string[]> {
  return (given) => {
    const isMap = typeof given === 'object' && given !== null && !Array.isArray(given)
    const names = new Set<string>()
    return readList(isMap ? Object.entries(given).map((entry) => entry.join('=')) : given, (one) => {
      const entry = parse(one)
      if (typeof entry === 'string') return entry
      if (names.has(entry.name)) return `the ${noun} ${entry.name} is given twice`
      names.add(entry.name)
      return entry
    })
  }
}

/** Reads a list, which may also be given as a comma-separated text, as in the environment. */
function list<Item>(item: Read<Item>): Read<Item[]> {
  return (given) => items(typeof given === 'string' ? given.split(',').filter((part) => part.trim() !== '') : given, item, 1000)
}

function items<Item>(given: unknown, read: Read<Item>, maxItems: number): Item[] | Refusal {
  if (!Array.isArray(given)) return new Refusal('it takes a list')
  const taken: Item[] = []
  for (const one of given as unknown[]) {
    const item = read(one)
    if (item instanceof Refusal) return new Refusal(item.reason, typeof one === 'string' ? one.trim() : undefined)
    taken.push(item)
  }
  return taken.length > maxItems ? new Refusal(`it takes at most ${maxItems} entries`) : taken
}

/** Reads tags from a map, from a list of KEY=VALUE (flags), or from a comma-separated text (the environment). */
function tags(given: unknown): Record<string, string> | Refusal {
  const entries: [string, string][] = []
  if (typeof given === 'string' || Array.isArray(given)) {
    for (const part of typeof given === 'string' ? given.split(',') : given.flatMap((one) => String(one).split(','))) {
      if (part.trim() === '') continue
      const equals = part.indexOf('=')
      if (equals < 0) return new Refusal(`"${part}" has no equals sign: a tag is KEY=VALUE`)
      entries.push([part.slice(0, equals).trim(), part.slice(equals + 1).trim()])
    }
  } else if (typeof given === 'object' && given !== null) {
    for (const [key, value] of Object.entries(given)) {
      if (typeof value !== 'string') return new Refusal(`the tag ${key} takes a single text`)
      entries.push([key, value])
    }
  }
  const seen = new Map<string, string>()
  for (const [key, value] of entries) {
    if ((seen.get(key) ?? value) !== value) return new Refusal(`the tag ${key} is given twice`)
    seen.set(key, value)
  }
  const result = Object.fromEntries(entries)
  const wrong = tagsProblem(result)
  return wrong === undefined ? result : new Refusal(wrong)
}

/** A size, or a share of the disk as `50%`. */
function space(row: OptionRow): Read<number> {
  const size = number(row, (given) => parseBytes(given), formatBytes)
  return then(text, (given) => {
    const percent = /^(\d{1,3}(?:\.\d+)?)\s*%$/.exec(given)?.[1]
    if (percent !== undefined && Number(percent) <= 100) return Number(percent) / 100
    if (given.endsWith('%')) return new Refusal('a share of the disk is 0% to 100%')
    const result = size(given)
    return result instanceof Refusal ? new Refusal(`${result.reason}, or a share of the disk as 50%`) : result
  })
}

function number(
  row: Pick<OptionRow, 'min' | 'max' | 'zeroIsNone'>,
  parse: (given: string) => number | string,
  format: (value: number) => string,
): Read<number> {
  return then(text, (given) => {
    const value = parse(given)
    if (typeof value === 'string') return new Refusal(value)
    if (value === 0 && row.zeroIsNone === true) return value
    const otherwise = row.zeroIsNone === true ? ', or 0 for none' : ''
    if (row.min !== undefined && value < row.min) return new Refusal(`${format(row.min)} is the least${otherwise}`)
    if (row.max !== undefined && value > row.max) return new Refusal(`${format(row.max)} is the most`)
    return value
  })
}
