/** The dashboard in Chromium and `polycast top`, against real agents and against 1,000 simulated nodes. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { test, type TestContext } from 'node:test'
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core'
import { sampleSound } from '#src/core/live/testing/sample-sound.js'
import type { Board } from '#src/agent/operations/board/board-data.js'
import { SimulatedCluster } from '#src/agent/operations/board/testing/simulated-cluster.js'
import { systemClock } from '#src/system/time/clock.js'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { openBrowser } from './testing/chromium.ts'
import { Cluster, KIB, MAIN, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { needs } from '../testing/shell.ts'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'
import { variation } from '#src/core/lib/testing/sampling.js'

const PAGE_FILES = ['/', '/dashboard/page.js', '/dashboard/page.css', '/dashboard/icon.svg']
const MARKUP = '<img src=x onerror=alert(1)><b>'

/**
 * Opens the dashboard. When the test ends, this asserts that the page had no errors, did not violate its security policy, and made only
 * read requests.
 */
async function openPage(t: TestContext, browser: Browser, address: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 720 }, ...options })
  const page = await context.newPage()
  const wrong: string[] = []
  page.setDefaultTimeout(60_000)
  page.on('pageerror', (error) => wrong.push(error.message))
  page.on('console', (message) => void (message.text().startsWith('Failed to load resource') || wrong.push(message.text())))
  page.on('request', (request) => {
    const { host, pathname } = new URL(request.url())
    if (request.method() !== 'GET' || host !== address || ![...PAGE_FILES, '/v1/board'].includes(pathname)) wrong.push(request.url())
  })
  t.after(async () => {
    await context.close()
    assert.deepEqual(wrong, [])
  })
  await page.goto(`http://${address}/`)
  return page
}

function panel(page: Page, name: string): Locator {
  return page.locator(`section[aria-label="${name}"]`)
}

function shows(locator: Locator, text: string | RegExp): Promise<void> {
  return locator.filter({ hasText: text }).first().waitFor()
}

function ask(address: string, path: string, headers: Record<string, string> = {}): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => get(`http://${address}${path}`, { headers }, (one) => resolve(one.resume())).on('error', reject))
}

test('the dashboard', async (all) => {
  const cluster = await Cluster.open(all)
  const registry = await MockRegistry.start(all)
  const flags = (name: string): string[] => ['--tag', `zone=${name === 'c' ? 'us' : 'eu'}`, '--mirror-registry', registry.host]
  const [a, b, c] = (await cluster.startAll(['a', 'b', 'c'], (name) => ({ flags: flags(name) }))) as [Agent, Agent, Agent]
  const withBrowser = needs('chromium')
  const browser = withBrowser.skip === false ? await openBrowser(all) : undefined!

  await all.test('its files are small, have a strict policy, and keep the guards of the API', async () => {
    let bytes = 0
    for (const path of PAGE_FILES) {
      const { statusCode, headers } = await ask(a.http, path, { 'accept-encoding': 'gzip, br' })
      assert.deepEqual([statusCode, headers['content-encoding']], [200, 'gzip'])
      assert.match(String(headers['content-security-policy']), /^default-src 'none'; (?!.*unsafe).*frame-ancestors 'none'/)
      assert.equal((await ask(a.http, path, { 'if-none-match': headers.etag! })).statusCode, 304)
      bytes += Number(headers['content-length'])
    }
    assert.ok(bytes <= 60_000, `${bytes} bytes`)
    assert.equal((await ask(a.http, '/', { 'accept-encoding': 'gzip;q=0' })).headers['content-encoding'], undefined)
    assert.equal((await ask(a.http, '/dashboard/..%2Fmodel%2Fboard-view.js')).statusCode, 404)
    for (const path of ['/', '/v1/board'])
      for (const headers of [{ host: 'other.test' }, { origin: 'http://other.test' }, { 'sec-fetch-site': 'cross-site' }] as Record<
        string,
        string
      >[])
        assert.equal((await ask(a.http, path, headers)).statusCode, 403)
  })

  await all.test('an agent that has not ordered a delivery shows it, with its failure and its nodes', withBrowser, async (t) => {
    const page = await openPage(t, browser, b.http)
    await shows(page.locator('main'), 'Nothing has been delivered yet')
    for (const name of ['Deliveries', 'Bytes saved', 'Streams', 'Topics']) assert.equal(await panel(page, name).count(), 0, name)
    // At c a file is in the way of the directory.
    await cluster.file('data-c/files/in', Buffer.from('x'))
    const source = await cluster.file('app.bin', sampleBytes('dashboard', MIB))
    await a.api('POST', '/v1/deliveries?reply=end', {
      source,
      selector: 'all',
      here: false,
      name: MARKUP,
      dest: 'in/app',
      createDirectories: true,
    })
    await shows(panel(page, 'Delivery'), '1 of 2 has it')
    assert.equal(await page.locator('.delivery h2 bdi').textContent(), MARKUP)
    await shows(panel(page, 'Failures'), /1 node dest-missing-directory \S+ is on the way to the destination, but .* is not a directory/)
    await shows(panel(page, 'Bytes saved'), /Its source gave \d/)
    await page.getByRole('group', { name: 'us: 0 of 1 done, 1 failed' }).waitFor()

    await page.getByRole('option', { name: 'b: done' }).click()
    await shows(panel(page, 'Chosen node'), /Result\s*done.*Chunks (\d+) of \1/)
    await page.getByRole('list', { name: 'Gets from' }).getByRole('button', { name: 'a', exact: true }).click()
    await shows(page.getByRole('list', { name: 'Gives to' }), /b\d.* [KM]iB/)
    assert.equal(await page.locator('img').count(), 1)
  })

  await all.test('it shows images, topics, streams, and the batches of a delivery under way', withBrowser, async (t) => {
    const page = await openPage(t, browser, b.http)
    const layer = sampleBytes('layer', MIB)
    registry.push('team/app', 'v1', [layer])
    for (const agent of [a, c]) {
      const { mirror } = (await agent.api<AgentInfo>('GET', '/v1/agent')).addresses
      for (const path of ['manifests/v1', `blobs/${digestOf(layer)}`]) await (await fetch(`http://${mirror}/v2/team/app/${path}`)).blob()
    }
    await fetch(`http://${a.http}/v1/topics/news/eu`, { method: 'POST', body: 'hello' })
    await fetch(`http://${c.http}/v1/streams/cam1`, { method: 'PUT', body: sampleSound(0, 10) })
    const source = await cluster.file('slow.bin', sampleBytes('slow', 16 * MIB))
    const order = { source, selector: 'all', here: false, dest: 'slow', release: true, batch: '1', rateBytesPerSec: 128 * KIB, id: 'slow' }
    await a.api('POST', '/v1/deliveries?reply=start', order)
    await shows(panel(page, 'Batches'), 'None of 2 has begun')
    await shows(panel(page, 'Delivery'), /\d % of the bytes at least \d.* left/)
    await page.locator('.chart canvas').waitFor()
    await shows(panel(page, 'Bytes saved'), 'Saved at registries 1.0 MiB (50 %)')
    await shows(panel(page, 'Topics'), 'news/eua')
    await shows(panel(page, 'Streams'), 'cam1c')
    await a.api('DELETE', '/v1/deliveries/slow')
    await b.api('POST', '/v1/image-pulls?reply=end', { image: `${registry.host}/team/app:v1`, selector: 'all' })
    await shows(panel(page, 'Delivery'), /team\/app:v1 done.*100 % of the bytes done in .*3 of 3 have it/)
  })

  await all.test('top prints the same board once, as text or as JSON', async () => {
    const source = await cluster.file('top.bin', sampleBytes('top', 64 * KIB))
    const { contentId } = await a.send(source, { selector: 'name=b', dest: 'top', id: 'for-top' })
    // Removing the content from b ends its swarm there. b must still report which node it got the content from.
    assert.deepEqual(await b.api('DELETE', `/v1/contents/${contentId}?force=true`), { isDone: true })
    const [text, json, unknown] = await Promise.all([
      c.cli('top', 'for-top', '--node', 'b'),
      c.cli('top', 'for-top', '--json'),
      c.cli('top', 'none'),
    ])
    assert.match(text.stdout, /1 of 1 has it[^]*Gets from: a \(64.0 KiB\)[^]*\n {2}o#\n/, text.stderr)
    assert.equal((JSON.parse(json.stdout) as Board).shown?.states, '-d-')
    assert.deepEqual([unknown.code, unknown.stdout.includes('No node knows a delivery with the id none.')], [1, true])
  })

  await all.test('page and top tell when their agent is gone, and go on when it is back', needs('chromium', 'script'), async (t) => {
    const page = await openPage(t, browser, c.http)
    const env = { ...process.env, NODE: process.execPath, MAIN, POLYCAST_API: c.http, TERM: 'xterm' }
    const terminal = spawn('script', ['-qefc', 'stty rows 50 cols 120; "$NODE" "$MAIN" top for-top', '/dev/null'], { env })
    t.after(() => terminal.kill('SIGKILL'))
    let screen = ''
    terminal.stdout.setEncoding('utf8').on('data', (text: string) => (screen += text))
    const topShows = async (text: string): Promise<void> => {
      await until(`top shows ${text}`, () => screen.includes(text))
      screen = ''
    }
    await Promise.all([shows(page.getByRole('status'), 'live'), topShows('1 of 1 has it')])
    await c.end('SIGKILL')
    await Promise.all([shows(page.locator('.banner'), /does not answer.*figures below are \d/), topShows('does not answer')])
    assert.equal((await c.cli('top')).code, 4)
    await c.start()
    terminal.stdin.write('/b\r')
    await Promise.all([shows(page.getByRole('status'), 'live'), topShows('Gets from: a')])
    terminal.stdin.write('q')
    assert.deepEqual(await once(terminal, 'close'), [0, null])
    assert.ok(screen.endsWith('\u001B[?25h\u001B[?1049l'), 'the terminal is as it was')
  })

  await all.test('in a secured cluster it asks for a token, and a read-only token is enough', withBrowser, async (t) => {
    const secured = new SecuredCluster(cluster)
    await secured.directory('s1', 'seed')
    const seed = await cluster.start('s1')
    const [page, { stdout: token }] = await Promise.all([
      openPage(t, browser, seed.http),
      seed.cli('token', 'create', '--role', 'read', '--name', 'dashboard'),
    ])
    const enter = async (text: string): Promise<void> => {
      await page.getByLabel('Token').fill(text)
      await page.keyboard.press('Enter')
    }
    await enter('wröng')
    await shows(page.getByRole('alert'), 'The token was refused')
    assert.doesNotMatch(await page.content(), /s1/)
    await enter(` ${token}`)
    await shows(page.locator('header'), '1 of 1 node alive')

    await t.test('when an outbound member joins, the page and top show it at its site', async () => {
      await cluster.joined(seed, await cluster.start('till', await secured.outbound('till', 'lyon', [seed.swarm])))
      await seed.send(await cluster.file('prices', sampleBytes('prices', 64 * KIB)), { selector: 'name=till', dest: 'prices' })
      await page.getByRole('group', { name: 'site lyon: 1 of 1 done' }).getByRole('option', { name: 'till: done, outbound' }).click()
      await shows(panel(page, 'Chosen node'), /outbound member\s*Site\s*lyon\s*Through\s*s1/)
      assert.match((await seed.cli('top')).stdout, /Sites {2}1 outbound member at 1 site, 1 site done\n {2}lyon {2}100 %/)
    })

    await page.reload()
    await page.getByRole('button', { name: 'Forget token' }).click()
    await page.getByLabel('Token').waitFor()
    assert.equal(await page.locator('main').count(), 0)
  })

  await all.test(
    'with 5,000 nodes at 500 sites, the bar has the length of the share, and a search finds a site',
    withBrowser,
    async (t) => {
      const siteOf = (index: number): string => (index < 10 ? MARKUP : `shop${Math.floor(index / 10)}`)
      // The delivery takes years, so its share stays the same during the test.
      const server = await new SimulatedCluster({ clock: systemClock, nodeCount: 5000, durationMs: 1e11, elapsedMs: 2e10, siteOf }).serve()
      t.after(() => server.close())
      const page = await openPage(t, browser, `127.0.0.1:${server.port}`)
      const percent = Number(await page.locator('.delivery .bar').getAttribute('aria-valuenow'))
      const [bar, last] = await Promise.all(['', 'i:last-child'].map((part) => page.locator(`.delivery .bar ${part}`).boundingBox()))
      const filled = (100 * (last!.x + last!.width - bar!.x)) / bar!.width
      assert.ok(percent > 20 && percent < 80 && Math.abs(filled - percent) < 2, `${filled} % of the bar are filled for ${percent} %`)
      assert.deepEqual([await page.locator('.sites > div').count(), await page.locator('img').count()], [500, 1])
      await page.locator('#find').fill('shop498')
      await shows(panel(page, 'Chosen node'), /Site\s*shop498/)
      await until('the sites have scrolled', () => page.evaluate<boolean>('document.querySelector(".sites").scrollTop > 0'))
    },
  )

  await all.test(
    variation('with 1,000 nodes the failures are seen without scrolling, on a laptop and on a phone'),
    withBrowser,
    async (t) => {
      const nameOf = (index: number): string => (index === 9 ? MARKUP : index === 1 ? '__proto__' : `web${index + 1}`)
      const simulated = new SimulatedCluster({ clock: systemClock, nodeCount: 1000, durationMs: 3_600_000, elapsedMs: 1_800_000, nameOf })
      const server = await simulated.serve()
      t.after(() => server.close())
      const page = await openPage(t, browser, `127.0.0.1:${server.port}`)
      await shows(panel(page, 'Failures'), /11 failed.*8 nodes no-space.*3 nodes dest-not-writable/)
      assert.equal(await page.locator('[role=option]').count(), 1000)
      for (const viewport of [
        { width: 360, height: 640 },
        { width: 1280, height: 720 },
      ]) {
        await page.setViewportSize(viewport)
        const { y, height } = (await panel(page, 'Failures').boundingBox())!
        assert.ok(y + height <= viewport.height, `the failures end at ${y + height} of ${viewport.height}`)
        assert.equal(await page.evaluate('document.documentElement.scrollWidth'), viewport.width)
      }
      await shows(panel(page, 'Silent nodes'), /web603 down for \d/)

      await t.test('it follows the dark mode of the system', async () => {
        const background = (): Promise<string> => page.evaluate('getComputedStyle(document.body).backgroundColor')
        assert.match(await background(), /^rgb\(2\d\d,/)
        await page.emulateMedia({ colorScheme: 'dark' })
        assert.match(await background(), /^rgb\(\d\d,/)
      })

      await t.test('a hidden tab makes no requests, and a page from another version reloads itself', async () => {
        const setHidden = (isHidden: boolean): Promise<unknown> =>
          page.evaluate(`{
          Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })
          document.dispatchEvent(new Event('visibilitychange'))
        }`)
        await setHidden(true)
        await page.evaluate('window.asked = 0; window.fetchBefore = fetch; window.fetch = (...all) => (asked++, fetchBefore(...all)); 0')
        await page.waitForTimeout(2500)
        assert.equal(await page.evaluate('asked'), 0)
        simulated.agent = { ...simulated.agent, version: '9.9.9' }
        await Promise.all([page.waitForEvent('load'), setHidden(false)])
        await shows(page.locator('header'), 'version 9.9.9')
      })

      await t.test('the keyboard reaches every node', async () => {
        const press = async (key: string, node: string): Promise<void> => {
          await page.keyboard.press(key)
          await shows(page.locator('.node h2 bdi'), new RegExp(`^${node.replaceAll(/[()]/g, '\\$&')}$`))
        }
        await page.keyboard.press('/')
        await page.keyboard.press('Tab')
        await press('ArrowRight', 'web1')
        await press('ArrowRight', 'web5')
        await press('End', 'web1000')
        await press('n', 'web305')
        await page.keyboard.press('/')
        await press('<', MARKUP)
        await page.keyboard.press('Escape')
        await panel(page, 'Chosen node').waitFor({ state: 'detached' })
        assert.equal(await page.locator('img').count(), 1)
        await page.keyboard.press('Tab')
        await page.keyboard.press('j')
        await shows(panel(page, 'Delivery'), /geoip.mmdb.*1,000 of 1,000 have it/)
      })
    },
  )
})
