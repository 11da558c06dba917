/** Starts threads from the bundle, as an agent does. A thread that loads its modules one by one takes several times the CPU to start. */
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import threads, { type WorkerOptions } from 'node:worker_threads'

const LAUNCHER = join(import.meta.dirname, '../../../bundle/polycast.cjs')
const PlainWorker = threads.Worker

/** The launcher takes the name of a thread's entry from its last argument. */
class BundledWorker extends PlainWorker {
  constructor(script: string | URL, options: WorkerOptions = {}) {
    super(LAUNCHER, { ...options, argv: [basename(String(script), '.js')] })
  }
}

/** Until the test ends, all new threads come from the bundle. It has those of the program, and none of a `testing` folder. */
export function useBundledThreads(t: { after: (clean: () => Promise<void>) => void }): void {
  use(BundledWorker)
  t.after(async () => use(PlainWorker))
}

function use(Worker: typeof PlainWorker): void {
  Object.assign(threads, { Worker })
  syncBuiltinESMExports()
}
