// Measures the dashboard with simulated nodes: the CPU of Chromium and of the serving process, and the bytes on the wire.
// Usage: node bench/dashboard/run.mjs [NODES] [SECONDS]

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { chromium } from 'playwright-core'
import { SimulatedCluster } from '../../dist/agent/operations/board/testing/simulated-cluster.js'
import { systemClock } from '../../dist/system/time/clock.js'

const [nodeCount = 1000, seconds = 30] = process.argv.slice(2).map(Number)
const WARM_UP_MS = 10_000
// The measured time ends before the first half of the nodes has all bytes, so nearly every node changes in every second.
const durationMs = (WARM_UP_MS + 1000 * seconds) / 0.4
const nameOf = (index) => `ip-10-0-${index >> 8}-${index & 255}.eu-central-1.compute.internal`

const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim()
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'] })
const session = await browser.newBrowserCDPSession()
const server = await new SimulatedCluster({ clock: systemClock, nodeCount, durationMs, elapsedMs: 0, nameOf }).serve()

let wireBytes = 0
const meter = createServer((near) => {
  const far = connect(server.port, '127.0.0.1')
  for (const socket of [near, far]) socket.on('error', () => undefined).on('data', (piece) => (wireBytes += piece.length))
  near.pipe(far).pipe(near)
})
await once(meter.listen(0, '127.0.0.1'), 'listening')

async function sample() {
  const { processInfo } = await session.send('SystemInfo.getProcessInfo')
  const { user, system } = process.cpuUsage()
  const browserMs = processInfo.reduce((sum, { cpuTime }) => sum + 1000 * cpuTime, 0)
  return { at: performance.now(), browserMs, serverMs: (user + system) / 1000, wireBytes }
}

const page = await browser.newPage({ viewport: { width: 1600, height: 1200 } })
await page.goto(`http://127.0.0.1:${meter.address().port}/#node=${nameOf(nodeCount - 1)}`)
await page.locator('.node').waitFor()
const firstBytes = wireBytes
await sleep(WARM_UP_MS)
const before = await sample()
await sleep(1000 * seconds)
const after = await sample()
const perMs = (key) => (after[key] - before[key]) / (after.at - before.at)
console.log(`${nodeCount} nodes, ${seconds} s, with a node chosen`)
console.log(`page and first board: ${(firstBytes / 1000).toFixed(0)} kB`)
console.log(`traffic, both ways:   ${perMs('wireBytes').toFixed(1)} kB/s`)
console.log(`Chromium:             ${(100 * perMs('browserMs')).toFixed(1)} % of a core`)
console.log(`serving process:      ${(100 * perMs('serverMs')).toFixed(1)} % of a core, with the simulation`)
await Promise.all([browser.close(), server.close()])
meter.close()
