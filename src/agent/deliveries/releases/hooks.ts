/**
 * Hooks: commands that a node runs before or after it switches to a release (docs/specs/18-releases.md).
 *
 * An order names a hook, and the node's own configuration has its command. Values from the network reach the command as variables of
 * its environment only, so the shell never reads them as code.
 */
import { normalize, resolve } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { formatDuration } from '../../../core/lib/quantities.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { runScript } from '../../../system/script.ts'
import type { ScriptEnd } from '../../../system/script.ts'
import { alsoInRelease, anchored, programsIn, stoppingAtFailure } from './hook-command.ts'
import { HOOK_VARIABLES, parseHook } from './hook-spec.ts'
import type { HookResult } from './hook-result.ts'

/** The values that a hook gets. */
export interface HookCall {
  deliveryId: string
  action: 'before' | 'once' | 'check' | 'deliver' | 'rollback' | 'undo'
  /** The folder that `current` leads to now, or is about to. */
  path: string
  /** The folder that it led to before. */
  previousPath?: string
  contentId?: string
  dest: string
  /** The hook of a release runs in `path`. Other hooks run in the agent's working directory. */
  isRelease?: true
  /** A path to the opened folder of a release, which no link can redirect. */
  directory?: string
}

/** The hooks of a node. */
export interface Hooks {
  /** Errors: hook-unknown, which lists the configured names. */
  check(name: string): void
  /** Runs a hook. Resolves with its result even if the command fails. `onOutput` gets its output as it comes. Errors: shutting-down. */
  run(name: string, call: HookCall, onOutput?: (bytes: Uint8Array) => void): Promise<HookResult>
}

/** The present configuration of hooks. */
export interface HookSettings {
  /** Each `NAME=COMMAND`. */
  readonly hooks: readonly string[]
  /** 0 is no limit. */
  readonly timeoutMs: number
  /** The environment of the commands, before the call's variables are added. */
  readonly environment: Readonly<Record<string, string | undefined>>
  /** The commands come from the sender of the release, as over ssh. So a program of the release may take the place of the machine's. */
  readonly areSendersOwn?: boolean
}

type HookEnd = Pick<ScriptEnd, 'result' | 'output'> & Partial<ScriptEnd>

export const MAX_OUTPUT_BYTES = 4096

/** Hooks that a shell runs. The settings are read at each use, so a reloaded configuration holds at once. */
export class ShellHooks implements Hooks {
  readonly #settings: () => HookSettings
  readonly #running: Map<AbortController, Promise<unknown>> = new Map()
  #isClosed = false

  constructor(settings: () => HookSettings) {
    this.#settings = settings
  }

  check(name: string): void {
    const scripts = scriptsOf(this.#settings())
    if (!scripts.has(name)) throw fail('hook-unknown', { name, known: [...scripts.keys()].join(', ') || 'none' })
  }

  async run(name: string, call: HookCall, onOutput?: (bytes: Uint8Array) => void): Promise<HookResult> {
    if (this.#isClosed) throw fail('shutting-down', {})
    const settings = this.#settings()
    const script = scriptsOf(settings).get(name)
    if (script === undefined) return { name, output: '', durationMs: 0, problem: 'is not in the configuration any more' }
    const startedAt = performance.now()
    const [own, directory] = [workingDirectory(), call.isRelease && (call.directory ?? call.path)]
    const programs = directory === undefined ? [] : programsIn(script, own)
    const doubled = programs.length === 0 ? [] : await alsoInRelease(programs, own, directory!)
    if (this.#isClosed) throw fail('shutting-down', {})
    // The agent's file may be an old checkout. The release's would let a sender replace a command of the configuration.
    if (doubled.length > 0 && settings.areSendersOwn !== true)
      return { name, output: '', durationMs: 0, problem: ambiguity(doubled[0]!, own) }
    const onlyOwn = programs.filter((one) => !doubled.includes(one))
    const abort = new AbortController()
    const running = runScript({
      // Sending stdout and stderr through one pipe keeps their lines in order.
      script: `exec 2>&1; ${stoppingAtFailure(anchored(script, own, onlyOwn))}`,
      directory,
      environment: { ...settings.environment, ...variablesOf(call) },
      input: new Uint8Array(0),
      timeoutMs: settings.timeoutMs,
      signal: abort.signal,
      onOutput,
    })
    this.#running.set(abort, running)
    const end = await running
    this.#running.delete(abort)
    // At shutdown a service manager signals the hook together with the agent. A hook that dies then must not fail the release.
    if (this.#isClosed && end.result !== 'done') throw fail('shutting-down', {})
    return resultOf(name, end, startedAt, settings.timeoutMs)
  }

  /** Ends the hooks that run, and starts no more. */
  async close(): Promise<void> {
    this.#isClosed = true
    // A hook may have exited without this process having noticed, and must not run again. The event loop polls for exits between two
    // immediates, so wait for two before aborting.
    await nextTurn()
    await nextTurn()
    for (const abort of this.#running.keys()) abort.abort()
    await Promise.all(this.#running.values())
  }
}

/** Words that follow the name of a hook. */
function ambiguity(program: string, directory: string): string {
  const advice = `in the option hooks, write "$POLYCAST_PATH"/${normalize(program)} or ${resolve(directory, program)}`
  return `was not run, because both the release and the agent's directory have ${program} (${advice})`
}

function workingDirectory(): string {
  try {
    return process.cwd()
  } catch {
    return '/' // The working directory was removed while the agent ran.
  }
}

function scriptsOf({ hooks }: HookSettings): Map<string, string> {
  // Invalid hooks were already refused when the options were parsed.
  const specs = hooks.map(parseHook).filter((spec) => typeof spec !== 'string')
  return new Map(specs.map(({ name, script }) => [name, script]))
}

/**
 * The environment variables of a hook. Unused ones are set to an empty string, because an agent that was itself started by a hook may have
 * inherited values for them.
 */
export function variablesOf(call: HookCall): Record<string, string> {
  const fields = Object.keys(HOOK_VARIABLES) as (keyof typeof HOOK_VARIABLES)[]
  return Object.fromEntries(fields.map((field) => [HOOK_VARIABLES[field], call[field] ?? '']))
}

/** The error of a plain delivery whose hook has failed; undefined if it has not. */
export function failureOfPlain({ name, problem }: HookResult, path: string): PolycastError | undefined {
  const outcome = `the new content stays at ${path}, because only a release can be switched back`
  return problem === undefined ? undefined : fail('hook-failed', { name, problem, outcome })
}

/** The error of a file whose check has failed; undefined if it has not. */
export function failureOfCheck({ name, problem }: HookResult, dest: string): PolycastError | undefined {
  return problem === undefined ? undefined : fail('hook-failed', { name, problem, outcome: `${dest} is unchanged` })
}

/** The result of a hook that has just ended. `startedAt` is by `performance.now`. */
export function resultOf(name: string, end: HookEnd, startedAt: number, timeoutMs: number): HookResult {
  return {
    name,
    exitCode: end.exitCode,
    signal: end.killedBy,
    output: lastText(end.output),
    durationMs: Math.round(performance.now() - startedAt),
    problem: end.result === 'done' ? undefined : problemOf(end, timeoutMs),
  }
}

/** Says how a hook has failed, in words that follow its name. */
function problemOf({ result, exitCode, killedBy, reason }: HookEnd, timeoutMs: number): string {
  if (result === 'timed-out') return `ran longer than ${timeoutMs % 1000 === 0 ? `${timeoutMs / 1000} s` : formatDuration(timeoutMs)}`
  if (killedBy !== undefined) return `was ended by ${killedBy}`
  return exitCode === undefined || exitCode < 0 ? `could not be started: ${reason}` : `exited with ${exitCode}`
}

/** The end of an output as text, beginning with a whole character. */
function lastText(output: Uint8Array): string {
  // Invalid UTF-8 bytes grow when they are replaced, so the output is decoded first and cut afterwards.
  const bytes = Buffer.from(Buffer.from(output).toString())
  let start = Math.max(0, bytes.length - MAX_OUTPUT_BYTES)
  while (((bytes[start] ?? 0) & 0xc0) === 0x80) start++
  return bytes.toString('utf8', start)
}
