/** The thread that makes differences between layers, or applies them: the work takes seconds of a core. */
import { parentPort, workerData } from 'node:worker_threads'
import { WorkerJob } from './worker-job.ts'
import type { LayerWorkerData, ToLayerWorker } from './worker-protocol.ts'

const port = parentPort!
const scratch = workerData as LayerWorkerData
const jobs = new Map<number, WorkerJob>()
/** Settles when all differences are made that were asked for: each takes up to 80 MB of memory, so the next one waits for it. */
let made = Promise.resolve()

port.on('message', (message: ToLayerWorker) => {
  if (message.type === 'begin') {
    const job = new WorkerJob(message.id, message.rings, (answer, transfer = []) => port.postMessage(answer, [...transfer]))
    jobs.set(message.id, job)
    const run = (): Promise<void> => job.run(message.job, scratch).then(() => void jobs.delete(message.id))
    if (message.job.kind === 'make') made = made.then(run)
    else void run()
    return
  }
  // One that has just ended gets what was on its way to it.
  const job = jobs.get(message.id)
  switch (message.type) {
    case 'input':
      return job?.input(message.input).woken()
    case 'input-end':
      return job?.input(message.input).end()
    case 'more':
      return job?.more()
    case 'stop':
      return job?.stop()
  }
})
