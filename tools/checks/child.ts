/**
 * Child processes of the checks. Each leads its own process group, so a test's leftover processes end with it, and a time limit ends the
 * whole group. Output is kept and not printed: the caller decides whether to show it.
 */
import { spawn, spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** At `lowest`, a child gets a core only while no other process wants one. At `high`, which needs root, it hardly ever waits for one. */
export type Priority = 'lowest' | 'high'

export interface ChildOptions {
  readonly cwd: string
  /** Changes to the variables of this process; undefined removes one. */
  readonly env?: Readonly<Record<string, string | undefined>>
  readonly limitMs: number
  /** A file that the child appends to as it makes progress. If the file does not grow for `limitMs`, the child is killed. */
  readonly progress?: { readonly file: string; readonly limitMs: number }
  readonly priority?: Priority
}

export interface ChildResult {
  /** The exit code; 128 and more after a signal. */
  readonly status: number
  /** Standard output and error in the order they came. */
  readonly output: string
  readonly ms: number
  readonly isOverLimit: boolean
  /** True when processes of the group have outlived the child by some seconds; they have been killed. */
  readonly leftProcesses: boolean
}

/** Characters of a child's output that are kept: the last ones. */
const OUTPUT_LIMIT = 400_000

/**
 * Scripts that run their arguments at a priority. Linux shares the cores between sessions first, and each child is a session, so the
 * session's own priority is set too. Other systems have only `nice`.
 */
const AT_PRIORITY: Readonly<Record<Priority, string>> = {
  lowest: '{ echo 19 >/proc/self/autogroup; chrt --idle --pid 0 $$; } 2>/dev/null; exec nice -n 19 "$0" "$@"',
  // At -8 a busy child leaves a ninth of the CPU to each of three tests beside it. Much less would make them miss the product's deadlines.
  high: '{ echo -8 >/proc/self/autogroup; } 2>/dev/null; exec nice -n -8 "$0" "$@"',
}

/** How often the size of a child's progress file is checked within `progress.limitMs`. */
const LOOKS_PER_LIMIT = 30

/** A process that a test has just killed stays in its group until it has ended and was reaped. It gets this long for that, ms. */
const ENDING_MS = 3000
const POLL_MS = 50
const LAST_WORDS_MS = 2000

const groups = new Set<number>()

/** When the checks are told to stop, this ends every child that still runs, with its process group. */
export function killChildren(): void {
  for (const pid of groups) killGroup(pid)
}

/** Runs a command to its end or to its time limit; never rejects for what the command does, only when it cannot be started. */
export async function runChild(command: string, args: readonly string[], options: ChildOptions): Promise<ChildResult> {
  const startedAt = performance.now()
  const [program, words] = options.priority ? ['sh', ['-c', AT_PRIORITY[options.priority], command, ...args]] : [command, args]
  const child = spawn(program, words, {
    cwd: options.cwd,
    env: { ...process.env, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  const started = new Promise<void>((resolve, reject) => child.once('spawn', resolve).once('error', reject))
  await started
  const pid = child.pid!
  groups.add(pid)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8')
    stream.on('data', (text: string) => {
      output = (output + text).slice(-OUTPUT_LIMIT)
    })
  }
  const exited = new Promise<number>((resolve) => child.once('exit', (code) => resolve(code ?? 128)))
  let isOverLimit = false
  const end = (): void => {
    if (isOverLimit) return
    isOverLimit = true
    output += `\nstill running:\n${processesOf(pid)}`
    // The child gets a moment to say what it was waiting for.
    child.kill('SIGTERM')
    void Promise.race([exited, sleep(LAST_WORDS_MS, undefined, { ref: false })]).then(() => killGroup(pid))
  }
  const timer = setTimeout(end, options.limitMs)
  const watch = options.progress && whenStalled(options.progress, end)
  const closed = new Promise<void>((resolve) => child.once('close', () => resolve()))
  const status = await exited
  clearTimeout(timer)
  clearInterval(watch)
  for (let waitedMs = 0; waitedMs < ENDING_MS && killGroup(pid, 0); waitedMs += POLL_MS) await sleep(POLL_MS)
  const leftProcesses = killGroup(pid)
  await closed
  groups.delete(pid)
  return { status, output, ms: performance.now() - startedAt, isOverLimit, leftProcesses: leftProcesses && !isOverLimit }
}

function whenStalled({ file, limitMs }: NonNullable<ChildOptions['progress']>, onStalled: () => void): NodeJS.Timeout {
  let [knownBytes, idleLooks] = [0, 0]
  return setInterval(() => {
    const bytes = statSync(file, { throwIfNoEntry: false })?.size ?? 0
    idleLooks = bytes > knownBytes ? 0 : idleLooks + 1
    knownBytes = bytes
    if (idleLooks === LOOKS_PER_LIMIT) onStalled()
  }, limitMs / LOOKS_PER_LIMIT)
}

/** A line for each process of a group. Empty on a machine without `ps`. */
function processesOf(group: number): string {
  const listed = spawnSync('ps', ['-A', '-o', 'pgid=,stat=,time=,args='], { encoding: 'utf8' }).stdout ?? ''
  return (listed.match(new RegExp(`^ *${group} .{0,200}`, 'gm')) ?? []).map((line) => `${line}\n`).join('')
}

/** @returns whether the group had a process left. */
function killGroup(pid: number, signal: NodeJS.Signals | 0 = 'SIGKILL'): boolean {
  try {
    process.kill(-pid, signal)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false
    throw error
  }
}
