/**
 * Runs in each thread of an agent. When the file `data.hang` appears in the data directory, the data plane's thread removes and evaluates
 * it. One of its own threads does the same with `lane.hang`.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import { getEnvironmentData, isMainThread, parentPort, setEnvironmentData, threadId } from 'node:worker_threads'

/** A thread inherits the name of its file from its owner. */
const KEY = 'test.hang'
const GOSSIP_THREAD = 1

if (isMainThread) setEnvironmentData(KEY, `${process.argv[process.argv.indexOf('--data') + 1]}/data.hang`)
else if (threadId !== GOSSIP_THREAD) {
  const file = getEnvironmentData(KEY) as string
  setEnvironmentData(KEY, file.replace(/data\.hang$/, 'lane.hang'))
  const look = (): void => {
    if (!existsSync(file)) return
    const code = readFileSync(file, 'utf8')
    rmSync(file, { force: true })
    runInThisContext(code)
  }
  // The first message starts the thread's work.
  parentPort!.once('message', () => setInterval(look, 50).unref())
}
