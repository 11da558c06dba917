/** Looks at another thread of this process from outside, without waking it. */
import type { Worker } from 'node:worker_threads'
import { readSystemFile } from '../memory/process-limits.ts'
import { systemClock } from '../time/clock.ts'
import { within } from '../waiting.ts'
import type { LifeSigns } from './life-signs.ts'

/** A thread as the kernel sees it. */
export interface ThreadUsage {
  /** Its CPU time so far. */
  readonly cpuMs: number
  /** Set while it sleeps: the kernel's function that it sleeps in, or '' if the kernel does not tell. */
  readonly sleepsIn: string | undefined
}

/** A thread that runs JavaScript answers the inspector within this time. */
const INSPECTOR_MS = 2000
/** A loop of promises is mostly caught between two of them, where the stack is empty. It is asked again for this long. */
const STACK_MS = 2000

export class ThreadProbe {
  /** As `Worker.threadId`, which changes when the thread ends. */
  readonly threadId: number
  readonly #worker: Worker
  readonly #signs: LifeSigns

  constructor(worker: Worker, signs: LifeSigns) {
    this.threadId = worker.threadId
    this.#worker = worker
    this.#signs = signs
  }

  /** The time that its event loop has waited for events. */
  idleMs(): number {
    return this.#worker.performance.eventLoopUtilization().idle
  }

  /** From the files of proc(5). Without them the CPU time of the whole process stands for the thread's, and no sleep is known. */
  usage(): ThreadUsage {
    const { folder } = this.#signs
    const read = (name: string): string => (folder === undefined ? '' : readSystemFile(`${folder}/${name}`))
    const runNs = parseInt(read('schedstat'))
    const { user, system } = process.cpuUsage()
    const isAsleep = /\) [SD] [^)]*$/.test(read('stat'))
    return { cpuMs: runNs > 0 ? runNs / 1e6 : (user + system) / 1e3, sleepsIn: isAsleep ? read('wchan').replace(/^0$/, '') : undefined }
  }

  /** The functions that it is in, the innermost first. Empty if it is in native code. */
  async stack(): Promise<string[]> {
    for (const end = performance.now() + STACK_MS; performance.now() < end;) {
      const stack = await evaluateIn(this.threadId, 'new Error().stack')
      if (typeof stack !== 'string') break
      // The first two lines are the error's name, and the expression itself.
      const frames = stack.split(/\n\s*at /).slice(2)
      if (frames.length > 0) return frames
    }
    return []
  }
}

/**
 * Evaluates an expression in a worker thread, which the inspector interrupts for that even in an endless loop. A session within the process
 * opens no port. Resolves with undefined if no answer comes.
 */
export async function evaluateIn(threadId: number, expression: string): Promise<unknown> {
  try {
    const { Session } = process.getBuiltinModule('node:inspector')
    const session = new Session()
    // Only the inspector of the main thread knows the workers.
    if (process.getBuiltinModule('node:worker_threads').isMainThread) session.connect()
    else session.connectToMainThread()
    const answer = new Promise<string>((resolve) =>
      session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => setImmediate(resolve, params.message)),
    )
    session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
      const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } })
      // The field `workerId` is the inspector's own count.
      if (workerInfo.title.startsWith(`[worker ${threadId}]`)) session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
    })
    session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
    const message = await within(systemClock, INSPECTOR_MS, answer)
    session.disconnect()
    return (JSON.parse(message ?? '{}') as { result?: { result: { value?: unknown } } }).result?.result.value
  } catch {
    // This Node was built without the inspector.
    return undefined
  }
}
