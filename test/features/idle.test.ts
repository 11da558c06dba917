/** An agent with nothing to do, in counts: the timers that wake each of its threads, and the modules that each has loaded. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { Cluster, until, type Agent } from '../testing/cluster.ts'

/** The threads of an agent by their ids, which go by the order of their starts. The data plane's has only loaded its code. */
const THREADS = ['main', 'gossip', 'data'] as const
const WATCHED_MS = 6000
const ANSWER_MS = 1000
/** Timers that may fire per second: in the main thread the lock's heartbeat, in gossip's the turns of probes and of state. */
const MAX_TIMERS_PER_SEC = { main: 0.9, gossip: 3, data: 0 }
/** Timers of the start that may still fire during the watch: one saves the code cache, and one sets V8's flags. */
const START_TIMERS = 2
/** Libraries and parts that are loaded at their first use. */
const LOADED_LATER = new RegExp(
  [
    'node_modules/(prom-client|yaml|ws|basic-ftp|diff|re2js|socks|@aws-sdk|zod/v4/locales/de.js)',
    'live/(topics|streams|chains)/',
    'http/(routes/routes|schemas/|openapi)',
    'board/(?!board-service)',
    'why/(?!why-service)',
    'doctor/doctor.js',
    'deliveries/catalog/',
    'uploading/uploads.js',
    'transfer/differences/',
    'images/distribution/(?!start-images|recent-requests)',
    'blobs/blobs.js',
    'serf-rpc/rpc-server',
    'log-code-table',
    'dist/(dashboard|engines|sim)/',
    '^node:(https|http2|internal/deps/undici)',
  ].join('|'),
)
/** Libraries that only the main thread needs. */
const OF_MAIN = /node_modules\/(zod|pino|commander|koffi)\//

/** Runs in each thread of the agent. At SIGWINCH, each writes its counts into a file beside this script. */
const PROBE = `
const fs = require('node:fs')
const { getEnvironmentData, isMainThread, setEnvironmentData, threadId } = require('node:worker_threads')
const timers = new WeakSet()
const { createHook, executionAsyncResource } = require('node:async_hooks')
let fired = 0
createHook({
  init: (_id, type, _trigger, resource) => type === 'Timeout' && timers.add(resource),
  before: () => timers.has(executionAsyncResource()) && fired++,
}).enable()
function tell() {
  const counts = { fired, at: performance.now(), modules: [] }
  const session = new (require('node:inspector').Session)()
  session.connect()
  const scripts = []
  session.on('Debugger.scriptParsed', ({ params }) => scripts.push(params))
  session.post('Debugger.enable')
  // A chunk of the bundle names its modules in comments.
  for (const { url, scriptId } of scripts)
    if (!url.endsWith('program.code')) counts.modules.push(url)
    else session.post('Debugger.getScriptSource', { scriptId }, (_, { scriptSource }) => counts.modules.push(...(scriptSource.match(/(?<=^[/][/] )[^ ]+$/gm) ?? [])))
  session.disconnect()
  const file = __dirname + '/thread-' + threadId
  fs.writeFileSync(file + '.new', JSON.stringify(counts))
  fs.renameSync(file + '.new', file)
}
// A BroadcastChannel would load undici for its events.
if (isMainThread) setEnvironmentData('bell', new Int32Array(new SharedArrayBuffer(4)))
const bell = getEnvironmentData('bell')
const listen = () => Atomics.waitAsync(bell, 0, 0).value.then(() => (listen(), tell()))
if (isMainThread) process.on('SIGWINCH', () => (Atomics.notify(bell, 0), tell()))
else listen()
`

interface Counts {
  /** Timers that have fired since the start. */
  readonly fired: number
  /** By the thread's own clock, ms. */
  readonly at: number
  readonly modules: readonly string[]
}

test('an idle agent is woken by few timers, and has loaded nothing that it does not use', async (t) => {
  const cluster = await Cluster.open(t)
  const probe = await cluster.file('probe.cjs', Buffer.from(PROBE))
  const agent = await cluster.start('n1', { launcher: ['env', `NODE_OPTIONS=--require "${probe}"`] })
  const before = await countsOf(agent, cluster.directory)
  await delay(WATCHED_MS)
  const after = await countsOf(agent, cluster.directory)
  for (const [id, thread] of THREADS.entries()) {
    const { fired, at, modules } = after[id]!
    const perSecond = (1000 * (fired - before[id]!.fired - START_TIMERS)) / (at - before[id]!.at)
    t.diagnostic(`${thread}: ${perSecond.toFixed(1)} timers a second, ${modules.length} modules`)
    assert.ok(perSecond <= MAX_TIMERS_PER_SEC[thread], `${thread}: ${perSecond} timers a second`)
    assert.ok(
      modules.some((url) => url.endsWith('system/errors.js')),
      `${thread}: its modules are seen`,
    )
    const needless = modules.filter((url) => LOADED_LATER.test(url) || (thread !== 'main' && OF_MAIN.test(url)))
    assert.deepEqual(needless, [], thread)
  }
  assert.ok(!existsSync(path.join(cluster.directory, `thread-${THREADS.length}`)), 'no other thread has answered')
})

async function countsOf(agent: Agent, directory: string): Promise<Counts[]> {
  const files = THREADS.map((_, id) => path.join(directory, `thread-${id}`))
  await Promise.all(files.map((file) => rm(file, { force: true })))
  // The data plane's thread may still be starting, and miss a signal.
  await until('all threads have told their counts', async () => {
    agent.signal('SIGWINCH')
    await delay(ANSWER_MS)
    return files.every((file) => existsSync(file))
  })
  return Promise.all(files.map(async (file) => JSON.parse(await readFile(file, 'utf8')) as Counts))
}
