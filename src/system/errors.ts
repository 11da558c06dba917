/**
 * The error of a failed operation: `PolycastError`, made by `fail` from a row of error-table.ts, and its form in the API and between nodes.
 * Bugs are not errors of this kind (`assert` in core/lib), nor are broken or hostile peers (`WireError` in core/wire).
 */
import { defined } from '../core/lib/json/optional-fields.ts'
import { escaped } from '../core/lib/escaped-text.ts'
import { firstFailure, isRecord } from '../core/lib/unknown-values.ts'
import { formatBytes, formatDuration } from '../core/lib/quantities.ts'
import { ERRORS } from './error-table.ts'
import type { ErrorCode, ErrorRow } from './error-table.ts'

type Placeholders<Template extends string> = Template extends `${string}{${infer Name}}${infer Rest}` ? Name | Placeholders<Rest> : never

type PlaceholdersOf<Code extends ErrorCode> = Placeholders<(typeof ERRORS)[Code]['message']> | Placeholders<(typeof ERRORS)[Code]['advice']>
type Optional<Name extends string> = Name extends `?${infer Bare}` ? Bare : never
type DetailsOf<Code extends ErrorCode> = (typeof ERRORS)[Code] extends { details: readonly (infer Name extends string)[] } ? Name : never
type VariantOf<Code extends ErrorCode> = (typeof ERRORS)[Code] extends { variants: infer Variants } ? keyof Variants & string : never

/**
 * The params of a code: those that its message and its advice take, its details, and the name of one of its variants.
 * Any error may also have `damage`, a sentence that follows its message and names the disk on which a copy was found damaged.
 */
export type ErrorParams<Code extends ErrorCode> = Record<Exclude<PlaceholdersOf<Code>, `?${string}`>, string | number> &
  Partial<Record<Optional<PlaceholdersOf<Code>> | DetailsOf<Code>, string | number>> & { variant?: VariantOf<Code>; damage?: string }

/** An operation that failed, with a code from `ERRORS`; made by `fail`. */
export class PolycastError extends Error {
  override readonly name: string = 'PolycastError'
  readonly code: ErrorCode
  readonly params: Readonly<Record<string, string | number>>
  readonly status: number
  readonly exitCode: number
  readonly isRetryable: boolean
  readonly advice: string

  constructor(code: ErrorCode, params: Readonly<Record<string, string | number>>, cause?: unknown) {
    const row: ErrorRow = ERRORS[code]
    const variant = row.variants?.[params['variant'] ?? '']
    super(
      fill((variant?.message ?? row.message) + ('damage' in params ? ' {damage}' : ''), params),
      cause === undefined ? undefined : { cause },
    )
    this.code = code
    this.params = params
    this.status = row.status
    this.exitCode = row.exitCode ?? 1
    this.isRetryable = row.isRetryable ?? false
    this.advice = fill(variant?.advice ?? row.adviceByStatus?.[Number(params['status'])] ?? row.advice, params)
  }
}

/** The error of a disk that has less room than is needed. */
export function noRoom(path: string, neededBytes: number, freeBytes: number): PolycastError {
  return fail('no-space', { path, shortage: `: ${formatBytes(neededBytes)} are needed, and ${formatBytes(freeBytes)} are free` })
}

/** The error of a write that has met a full disk, or the disk quota of its user. */
export function diskFull(errno: 'ENOSPC' | 'EDQUOT', path: string, cause: unknown): PolycastError {
  return fail('no-space', errno === 'EDQUOT' ? { path, variant: 'user-quota' } : { path }, cause)
}

/** `errno` is EMFILE for the limit of this process, and ENFILE for that of the machine. */
export function tooManyOpenFiles(errno: string, path: string, cause: unknown): PolycastError {
  return fail('too-many-open-files', { reason: errno, path, variant: errno === 'ENFILE' ? 'machine' : undefined }, cause)
}

/** The output of a program as the param `lines`. It begins on a line of its own, and the message adds its last full stop. */
export function asLines(output: string): string {
  return `\n${output}`.trimEnd().replace(/\.$/, '')
}

/** Makes (doesn't throw) the error of `code`: `throw fail('no-space', { path }, cause)`. */
export function fail<Code extends ErrorCode>(code: Code, params: ErrorParams<Code>, cause?: unknown): PolycastError {
  return new PolycastError(code, defined(params), cause)
}

/** The sentence of an error that names a damaged copy, if it has one. */
export function damageIn(error: unknown): string | undefined {
  return isPolycastError(error) ? error.params['damage']?.toString() : undefined
}

/** Adds the sentence about a damaged copy to an error, so that a failed search for another copy names the disk. */
export function withDamage<Failure>(error: Failure, damage: string | undefined): Failure | PolycastError {
  return damage === undefined || !isPolycastError(error) ? error : new PolycastError(error.code, { damage, ...error.params }, error.cause)
}

/** Whether a value is a PolycastError. If `code` is given, the error must also have that code. */
export function isPolycastError(error: unknown, code?: ErrorCode): error is PolycastError {
  return error instanceof PolycastError && (code === undefined || error.code === code)
}

/**
 * Returns a PolycastError unchanged, and wraps any other error as `internal`. Running out of file descriptors or of disk space gets its own
 * code instead, and so does a disk that fails.
 */
export function asPolycastError(thrown: unknown): PolycastError {
  const error = firstFailure(thrown)
  if (error instanceof PolycastError) return error
  const reason = error instanceof Error ? error.message : String(error)
  return lackOfDescriptors(error) ?? lackOfSpace(error) ?? fail(isOfBadDisk(error) ? 'disk-error' : 'internal', { reason }, error)
}

/** Recognises a disk that fails or has turned read-only, which any call may run into. */
function isOfBadDisk(error: unknown): boolean {
  return isRecord(error) && 'syscall' in error && ['EIO', 'EROFS', 'ESTALE', 'EUCLEAN'].includes(String(error['code']))
}

/** Recognises a full disk, which any write may run into. For a write to a file descriptor, Node's error has no path. */
function lackOfSpace(error: unknown): PolycastError | undefined {
  // `watch` reports the limit of inotify with the same code.
  if (!isRecord(error) || (error['code'] !== 'ENOSPC' && error['code'] !== 'EDQUOT') || error['syscall'] === 'watch') return undefined
  return diskFull(error['code'], typeof error['path'] === 'string' ? error['path'] : 'the files being written', error)
}

/**
 * Recognises that file descriptors have run out. Node reports this in three ways: as an error code, in the message of a thread that cannot
 * start, and as a bare errno in `node:os`.
 */
function lackOfDescriptors(error: unknown): PolycastError | undefined {
  if (!isRecord(error)) return undefined
  const { code, message, info, path, syscall } = error
  const isThread = code === 'ERR_WORKER_INIT_FAILED'
  const number = code === 'ERR_SYSTEM_ERROR' && isRecord(info) ? Math.abs(Number(info['errno'])) : undefined
  const reason = Object.entries({ ENFILE: 23, EMFILE: 24 }).find(
    ([name, errno]) => code === name || number === errno || (isThread && String(message).includes(name)),
  )?.[0]
  if (reason === undefined) return undefined
  const call = typeof syscall === 'string' ? `the call ${syscall}` : 'a call of the system'
  return tooManyOpenFiles(reason, isThread ? 'the start of a thread' : typeof path === 'string' ? path : call, error)
}

/** An error as it travels in the HTTP API and between nodes. A receiver that has the table needs only `code` and `params`. */
export interface ErrorBody {
  code: string
  message: string
  advice: string
  /** The command line's exit code. Receipts leave it out. */
  exitCode?: number
  isRetryable: boolean
  params: Record<string, string | number>
}

/** Prepares an error for sending. Its stack and its cause stay in the log of the node where it happened. */
export function serialiseError(error: unknown): ErrorBody {
  const { code, message, advice, exitCode, isRetryable, params } = asPolycastError(error)
  return { code, message, advice, exitCode, isRetryable, params: { ...params } }
}

/** The longest text taken from another node's error; the rest is cut. */
const MAX_REMOTE_TEXT = 4096

/**
 * Rebuilds another node's error from this node's own table. Never throws: an unknown code, or a code with missing params, becomes
 * `internal` with the other node's message. Texts are truncated and escaped.
 */
export function deserialiseError(body: unknown): PolycastError {
  const record = isRecord(body) ? body : {}
  const { code } = record
  const params: Record<string, string | number> = {}
  if (typeof code === 'string' && Object.hasOwn(ERRORS, code)) {
    const row: ErrorRow = ERRORS[code as ErrorCode]
    const given = isRecord(record['params']) ? record['params'] : {}
    const needed = placeholders(row.message + row.advice)
    for (const name of [...needed, ...placeholders(row.message, '?'), ...(row.details ?? []), 'variant', 'damage']) {
      const value = Object.hasOwn(given, name) ? given[name] : undefined
      if (typeof value === 'number') params[name] = value
      if (typeof value === 'string') params[name] = clean(value)
    }
    if (needed.every((name) => name in params)) return new PolycastError(code as ErrorCode, params)
  }
  const said = typeof record['message'] === 'string' ? clean(record['message']) : 'it gave no reason'
  return fail('internal', {
    reason: `another node failed with ${typeof code === 'string' ? clean(code).slice(0, 64) : 'no code'}: ${said}`,
  })
}

/** The names of a template's placeholders, each once and in order: the required ones, or the optional ones if `mark` is `?`. */
export function placeholders(template: string, mark: '' | '?' = ''): string[] {
  const found = [...template.matchAll(/\{(\??)(\w+)\}/g)].filter((match) => match[1] === mark)
  return [...new Set(found.map((match) => match[2] ?? ''))]
}

/** Params that are numbers of bytes or milliseconds. */
const WORDED: Readonly<Record<string, (value: number) => string>> = {
  ...Object.fromEntries(['expected', 'received', 'have', 'total', 'needed', 'quota', 'free', 'missing'].map((name) => [name, formatBytes])),
  timeoutMs: formatDuration,
}

/** The default texts of optional params. An optional param that is not listed here defaults to an empty string. */
const LEFT_OUT: Readonly<Record<string, string>> = { protocol: 'HTTP ' }

function fill(template: string, params: Readonly<Record<string, string | number>>): string {
  return template.replace(/\{(\??)(\w+)\}/g, (whole, optional: string, name: string) => {
    const value = Object.hasOwn(params, name) ? params[name] : optional === '' ? whole : (LEFT_OUT[name] ?? '')
    if (typeof value === 'number') return WORDED[name]?.(value) ?? String(value)
    return name === 'lines' ? String(value).split('\n').map(escaped).join('\n') : escaped(String(value))
  })
}

function clean(text: string): string {
  return escaped(text.slice(0, MAX_REMOTE_TEXT))
}
