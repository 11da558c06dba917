/** Polycast's process on a host. It answers the operator's calls on standard input and output, and ends with that connection. */
import { explainOutermost } from '../../system/errno.ts'
import { serialiseError } from '../../system/errors.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { CallSeal, SEAL_CALL } from '../shared/call-seal.ts'
import { Channels } from '../shared/channels.ts'
import { HOST_CALLS, type HostCalls } from './host-calls.ts'
import type { HostContext } from '../shared/host-context.ts'

/**
 * The time limit for each shutdown step. When a step exceeds it, the process kills itself, because even `process.exit` would wait for a
 * thread that hangs.
 */
const END_MS = 10_000

interface Call {
  readonly name: keyof HostCalls | typeof SEAL_CALL
  readonly params: never
}

/** After the seal is agreed, the call is inside `sealed`. */
interface Message extends Call {
  readonly id: number
  readonly sealed?: string
}

/** The arguments are the operator's version, and the line to print to tell the operator that this process has started. */
export function serveOperator(version: string, [wanted, readyLine]: readonly string[]): void {
  const steps: { run: () => unknown; limitMs: number }[] = []
  let isEnding = false
  const end = async (problem?: string): Promise<void> => {
    if (isEnding) return
    isEnding = true
    channels.close()
    for (let step = steps.pop(); step !== undefined; step = steps.pop())
      await Promise.resolve()
        .then(step.run)
        .catch((error: unknown) => (problem ??= explainOutermost(error)))
        .finally(awakeClock.schedule(step.limitMs, () => process.kill(process.pid, 'SIGKILL')))
    process.stderr.write(problem ?? '', () => process.exit(problem === undefined ? 0 : 1))
  }
  const host: HostContext = {
    version,
    carry: (socket) => channels.carry(socket),
    atEnd: (run, furtherMs = 0) => steps.push({ run, limitMs: END_MS + furtherMs }),
    crash: (error) => void end(error.message),
  }
  let seal: CallSeal | undefined
  const run = async ({ name, params }: Call): Promise<object> => {
    try {
      if (name !== SEAL_CALL) return { result: await (await HOST_CALLS[name]())(host, params) }
      seal = new CallSeal()
      return { result: seal.agree(params) && seal.publicKey }
    } catch (error) {
      return { error: serialiseError(error) }
    }
  }
  const answer = async ({ id, sealed, ...call }: Message): Promise<void> => {
    if (seal === undefined) channels.tell({ id, ...(await run(call)) })
    else channels.tell({ id, sealed: seal.close(await run({ ...call, ...seal.open(sealed) })) })
  }
  const channels = new Channels(
    { input: process.stdin, output: process.stdout },
    { onMessage: (call) => void answer(call as Message), connect: () => undefined, onBroken: leaveSession },
  )
  /** When the operator is lost, the parent shell would keep waiting for its next line. So this ends the shell as well as the process. */
  function leaveSession(): void {
    if (process.ppid === shell) process.kill(shell, 'SIGHUP')
    void end()
  }
  const shell = process.ppid
  if (wanted !== version) return void end(`it is version ${version}, not ${wanted}`)
  for (const stream of [process.stdin, process.stdout, process.stderr]) stream.on('error', () => void end())
  process.stdin.once('end', () => void end())
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const) process.on(signal, () => void end(`it got ${signal}`))
  process.stdout.write(`${readyLine}\n`)
}
