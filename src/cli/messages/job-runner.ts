/**
 * Runs the command of `sub --exec`, for one message at a time.
 *
 * A shielded job has a session of its own, so a signal to the worker's process group does not reach it. Nor would it end with the worker.
 * So a guard, a small shell in a third session, reads a pipe from the worker. The pipe closes however the worker ends, even by SIGKILL,
 * and the guard then kills the process group of the job that is under way.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import type { Writable } from 'node:stream'
import { failure } from '../client/failure.ts'
import type { Message } from '../topics/message.ts'

/** Each line of the guard's input is the process group of a job that has begun, or empty when that job has ended. */
const GUARD = `trap '' HUP INT TERM; group=; while read -r line; do group=$line; done; [ -z "$group" ] || kill -s KILL -- "-$group"`
/** The job names itself before it runs, because the worker could be killed between starting it and naming it. */
const GUARDED_JOB = 'echo $$ >&3 && exec /bin/sh -c "$0" 3>&-'

export class JobRunner {
  readonly #command: string
  readonly #isShielded: boolean
  #guard: Writable | undefined
  #isRunning = false

  constructor(command: string, { isShielded }: { readonly isShielded: boolean }) {
    this.#command = command
    this.#isShielded = isShielded && process.platform !== 'win32'
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Nothing of a message becomes a part of the command's text. Errors: command-failed. */
  async run({ topic, publisher, epoch, seq, key = '', payload }: Message): Promise<void> {
    const env = {
      ...process.env,
      POLYCAST_TOPIC: topic,
      POLYCAST_PUBLISHER: publisher,
      POLYCAST_EPOCH: epoch,
      POLYCAST_SEQ: String(seq),
      POLYCAST_KEY: key.replaceAll('\0', ''),
    }
    if (this.#isShielded && this.#guard?.writable !== true) this.#guard = await startGuard()
    const child = this.#spawn(env)
    this.#isRunning = true
    // A command need not read its input.
    child.stdin?.on('error', () => undefined).end(payload)
    const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
    this.#isRunning = false
    this.#guard?.write('\n')
    if (code !== 0) throw await failure('command-failed', { seq, topic, how: signal ?? `exit code ${code}` })
  }

  /** Ends the guard, and with it a shielded job that still runs. */
  close(): void {
    this.#guard?.end()
  }

  #spawn(env: NodeJS.ProcessEnv): ChildProcess {
    if (this.#guard === undefined) return spawn(this.#command, { shell: true, env, stdio: ['pipe', 'inherit', 'inherit'] })
    return spawn('/bin/sh', ['-c', GUARDED_JOB, this.#command], { env, detached: true, stdio: ['pipe', 'inherit', 'inherit', this.#guard] })
  }
}

async function startGuard(): Promise<Writable> {
  const guard = spawn('/bin/sh', ['-c', GUARD], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
  await once(guard, 'spawn')
  // A guard that was killed is replaced before the next job.
  return guard.stdin.on('error', () => undefined)
}
