/**
 * Loaded into each thread of a measured program (`--import`). Once a file `begin` is in the directory CALL_COUNTS, the engine counts the
 * calls of each function. Once a file `end` is there, each thread writes its counts to a file.
 */
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector'
import { join } from 'node:path'
import { threadId } from 'node:worker_threads'

const LOOK_MS = 50
const directory = process.env.CALL_COUNTS
const session = new Session()
let isCounting = false

const look = setInterval(() => {
  if (!isCounting && existsSync(join(directory, 'begin'))) {
    isCounting = true
    session.connect()
    session.post('Profiler.enable')
    session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  } else if (isCounting && existsSync(join(directory, 'end'))) {
    clearInterval(look)
    session.post('Profiler.takePreciseCoverage', (error, taken) => save(taken.result))
  }
}, LOOK_MS)
look.unref()

function save(scripts) {
  const calls = scripts.flatMap(({ url, functions }) =>
    functions
      .filter(({ ranges }) => ranges[0].count > 0)
      .map(({ functionName, ranges }) => [url, functionName || `at ${ranges[0].startOffset}`, ranges[0].count]),
  )
  // Written aside, so that nobody reads half of it.
  const aside = join(directory, `new-${process.pid}-${threadId}`)
  writeFileSync(aside, JSON.stringify(calls))
  renameSync(aside, join(directory, `${process.pid}-${threadId}`))
}
