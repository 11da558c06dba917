/**
 * Makes the pictures of the dashboard in docs/images: `npm run screenshots`. The README's shows a real delivery to agents on loopback,
 * some of them outbound members at sites with lines of different rates. The others show 1,000 simulated nodes.
 *
 * It needs Debian's `chromium`, and `ffmpeg` to reduce the pictures to a palette, which makes them a third of the size.
 * The rates are low on purpose. When the processor is the limit, all sites advance alike, and the picture shows no different stages.
 */
import { execFile, execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { chromium, type Page } from 'playwright-core'
import { SimulatedCluster } from '#src/agent/operations/board/testing/simulated-cluster.js'
import { systemClock } from '#src/system/time/clock.js'
import { swarmAddressOf, type Member } from '#src/agent/cluster/membership/member.js'
import { version } from '#src/cli/package-version.js'
import { Agents, POLYCAST, withoutPolycast } from './demo/agents.ts'

interface Picture {
  readonly name: string
  readonly width: number
  readonly height: number
  readonly colorScheme: 'light' | 'dark'
  readonly fragment?: string
  /** Pixels of the picture for each pixel of the page. */
  readonly scale?: number
}

const FOLDER = path.join(import.meta.dirname, '../../docs/images')
const REAL: Picture = { name: 'delivery', width: 1280, height: 582, colorScheme: 'light', scale: 2 }
const SIMULATED: readonly Picture[] = [
  { name: 'dashboard', width: 1280, height: 1006, colorScheme: 'light' },
  { name: 'dashboard-node', width: 1280, height: 1006, colorScheme: 'dark', fragment: '#node=web640' },
  { name: 'dashboard-phone', width: 390, height: 800, colorScheme: 'light' },
]
const ZONES = { frankfurt: ['web1', 'web2'], dublin: ['web3', 'web4', 'web5'] }
/** The rates of the sites' lines. When the fastest site has the generated file, the others are at different stages. */
const SITES = { berlin: '12mbit', lisbon: '3.5mbit', lyon: '6mbit', milan: '4mbit', oslo: '8mbit', vienna: '5mbit' }
const ZONE_RATE = '24mbit'
const FILE_BYTES = 64 * 1024 ** 2
const EARLIER_FILE_BYTES = 6 * 1024 ** 2
const MEMBERS_PER_SITE = 2
const WAIT_LIMIT_MS = 300_000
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
  const agents = new Agents({ folder, flags: [], onDeath: (error) => console.log(error.message) })
  try {
    const { url, atSeed } = await startCluster(agents, folder)
    const location = path.join(folder, 'shop-2.4.0.tar')
    writeFileSync(location, randomBytes(FILE_BYTES))
    // The page shows the source, and a temporary path should not be in the picture. So the file is sent by a name in the catalog.
    await atSeed('send', location, '--to', 'name=hq')
    await atSeed('name', 'set', 'shop:latest', 'shop-2.4.0.tar')
    for (const [name, selector] of Object.entries({ 'geoip.mmdb': 'role=web', 'prices.db': 'role=till' })) {
      writeFileSync(path.join(folder, name), randomBytes(EARLIER_FILE_BYTES))
      await atSeed('send', path.join(folder, name), '--to', selector, '--dest', name)
    }
    const token = await atSeed('token', 'create', '--role', 'read', '--name', 'dashboard')
    await takePicture(url, REAL, async (page) => {
      await page.getByLabel('Token').fill(token)
      await page.keyboard.press('Enter')
      await atSeed('send', 'name:shop:latest', '--to', 'all', '--no-here', '--dest', 'shop.tar', '--detach')
      const main = page.locator('main', { hasText: /\d s left.* sites? done/ })
      await main.waitFor({ timeout: WAIT_LIMIT_MS })
    })
  } finally {
    await agents.stop()
    rmSync(folder, { recursive: true })
  }
}

/** Starts a secured cluster, which outbound members need. Gives the URL of its seed, and a function that runs a command there. */
async function startCluster(agents: Agents, folder: string): Promise<{ url: string; atSeed: (...args: string[]) => Promise<string> }> {
  const polycast = async (node: string, ...args: string[]): Promise<string> => {
    const env = { ...withoutPolycast(process.env), POLYCAST_DATA: path.join(folder, node) }
    return (await promisify(execFile)(process.execPath, [POLYCAST, ...args], { env })).stdout
  }
  await polycast('hq', 'init', '--name', 'hq')
  const seed = await agents.start('hq', '127.0.81.1', ['--seed', '--tag', 'zone=frankfurt'])
  const atSeed = (...args: string[]): Promise<string> => polycast('hq', ...args, '--api', seed.http)
  const listMembers = async (): Promise<Member[]> => (JSON.parse(await atSeed('members', '--json')) as { members: Member[] }).members
  const entrance = swarmAddressOf((await listMembers())[0]!)
  const [token] = /pc1\.\S+/.exec(await atSeed('token', 'create'))!
  let count = 1
  const join = async (name: string, rate: string, flags: string[]): Promise<void> => {
    await polycast(name, 'join', entrance, '--token', token, '--name', name)
    await agents.start(name, `127.0.81.${++count}`, ['--download-rate', rate, ...flags])
  }
  for (const [zone, names] of Object.entries(ZONES))
    for (const name of names) await join(name, ZONE_RATE, ['--join', seed.gossip, '--tag', 'role=web', '--tag', `zone=${zone}`])
  for (const [site, rate] of Object.entries(SITES))
    for (let k = 1; k <= MEMBERS_PER_SITE; k++)
      await join(`${site}-${k}`, rate, ['--outbound', 'on', '--outbound-site', site, '--tag', 'role=till'])
  const signal = AbortSignal.timeout(WAIT_LIMIT_MS)
  while ((await listMembers()).length < count) await sleep(500, undefined, { signal })
  return { url: seed.http, atSeed }
}

async function pictureSimulatedCluster(): Promise<void> {
  const options = { clock: systemClock, version: version(), nodeCount: 1000, durationMs: 80_000, elapsedMs: 19_000 }
  const server = await new SimulatedCluster(options).serve()
  try {
    await Promise.all(SIMULATED.map((picture) => takePicture(`http://127.0.0.1:${server.port}`, picture, () => sleep(WATCHED_MS))))
  } finally {
    await server.close()
  }
}

/** Opens the page, and takes the picture when `prepare` has ended. */
async function takePicture(url: string, picture: Picture, prepare: (page: Page) => Promise<void>): Promise<void> {
  const { name, width, height, colorScheme, fragment = '', scale = 1 } = picture
  const page = await browser.newPage({ viewport: { width, height }, colorScheme, deviceScaleFactor: scale })
  await page.goto(`${url}/${fragment}`)
  await prepare(page)
  const file = path.join(FOLDER, `${name}.png`)
  execFileSync('ffmpeg', ['-v', 'error', '-y', '-f', 'png_pipe', '-i', '-', '-vf', TO_PALETTE, file], { input: await page.screenshot() })
  await page.close()
  console.log(path.relative(process.cwd(), file))
}
