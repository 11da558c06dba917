/**
 * Makes the pictures of the dashboard in docs/images: `npm run screenshots`. The README's shows a real delivery to agents on loopback, and
 * the others show 1,000 simulated nodes.
 *
 * It needs Debian's `chromium`, and `ffmpeg` to reduce the pictures to a palette, which makes them a third of the size.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { chromium } from 'playwright-core'
import { SimulatedCluster } from '#src/agent/operations/board/testing/simulated-cluster.js'
import { systemClock } from '#src/agent/base/time/clock.js'
import { ApiClient } from '#src/cli/client/api-client.js'
import { Agents, POLYCAST } from './demo/agents.ts'
import { generateSource } from './demo/source.ts'

interface Picture {
  readonly name: string
  readonly width: number
  readonly height: number
  readonly colorScheme: 'light' | 'dark'
  readonly fragment?: string
}

const FOLDER = path.join(import.meta.dirname, '../../docs/images')
const REAL: Picture = { name: 'delivery', width: 1280, height: 570, colorScheme: 'light' }
const SIMULATED: readonly Picture[] = [
  { name: 'dashboard', width: 1280, height: 910, colorScheme: 'light' },
  { name: 'dashboard-node', width: 1280, height: 910, colorScheme: 'dark', fragment: '#node=web640' },
  { name: 'dashboard-phone', width: 390, height: 800, colorScheme: 'light' },
]
const RECEIVERS = 24
/** At this rate the generated file is a little more than half there when the picture is taken. */
const RATE = '60mbit'
/** Long enough for the chart to have a line, and for a node to count as stalled. */
const WATCHED_MS = 20_000
const TO_PALETTE = 'split[a][b];[a]palettegen=max_colors=128[p];[b][p]paletteuse=dither=none'

const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim()
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-lcd-text'] })
mkdirSync(FOLDER, { recursive: true })
try {
  await pictureRealDelivery()
  await pictureSimulatedCluster()
} finally {
  await browser.close()
}

async function pictureRealDelivery(): Promise<void> {
  const folder = mkdtempSync(path.join(tmpdir(), 'polycast-screenshots-'))
  const agents = new Agents({ folder, flags: ['--upload-rate', RATE], onDeath: (error) => console.log(error.message) })
  try {
    const seed = await agents.start('s1', '127.0.81.1', ['--seed'])
    for (let k = 1; k <= RECEIVERS; k++) await agents.start(`web${k}`, `127.0.81.${k + 1}`, ['--join', seed.gossip, '--tag', 'role=web'])
    const api = await ApiClient.at(seed.http)
    while ((await api.json('GET /v1/members')).members.length <= RECEIVERS) await sleep(100)
    const { location } = await generateSource(folder, 'app.tar')
    // The page shows the source, so it is sent by a name and not by its temporary path.
    const polycast = (...args: string[]): unknown => execFileSync(process.execPath, [POLYCAST, ...args, '--api', seed.http])
    polycast('send', location, '--to', 'name=s1')
    polycast('name', 'set', 'app:latest', 'app.tar')
    polycast('send', 'name:app:latest', '--to', 'role=web', '--dest', 'app.tar', '--detach')
    await takePicture(seed.http, REAL)
  } finally {
    await agents.stop()
    rmSync(folder, { recursive: true })
  }
}

async function pictureSimulatedCluster(): Promise<void> {
  const server = await new SimulatedCluster({ clock: systemClock, nodeCount: 1000, durationMs: 80_000, elapsedMs: 19_000 }).serve()
  try {
    await Promise.all(SIMULATED.map((picture) => takePicture(`http://127.0.0.1:${server.port}`, picture)))
  } finally {
    await server.close()
  }
}

async function takePicture(url: string, { name, width, height, colorScheme, fragment = '' }: Picture): Promise<void> {
  const page = await browser.newPage({ viewport: { width, height }, colorScheme })
  await page.goto(`${url}/${fragment}`)
  await page.waitForTimeout(WATCHED_MS)
  const file = path.join(FOLDER, `${name}.png`)
  execFileSync('ffmpeg', ['-v', 'error', '-y', '-f', 'png_pipe', '-i', '-', '-vf', TO_PALETTE, file], { input: await page.screenshot() })
  await page.close()
  console.log(path.relative(process.cwd(), file))
}
