/** The address for players and browsers: its rules, Chromium as its client, and a thousand WebSockets. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { createRequire } from 'node:module'
import { connect, createServer as createTcpServer, type AddressInfo, type Server, type Socket } from 'node:net'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { openBrowser } from './testing/chromium.ts'
import { Cluster, MIB, until, type Agent } from '../testing/cluster.ts'
import { needs, startShell } from '../testing/shell.ts'
import { publish } from '../testing/topic-lines.ts'
import { makeVideo, sendForEver } from '../testing/video.ts'

const BAD_GATEWAY = 'HTTP/1.1 502 Bad Gateway\r\naccess-control-allow-origin: *\r\nconnection: close\r\ncontent-length: 0\r\n\r\n'

async function listen(t: TestContext, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A way to an address that can be cut, as the network of a laptop is. Meanwhile it answers as a proxy does. */
async function wayTo(t: TestContext, address: string): Promise<{ address: string; setOffline: (isOffline: boolean) => void }> {
  const sockets: Socket[] = []
  let isOffline = false
  const server = createTcpServer((near) => {
    if (isOffline) return void near.on('error', () => undefined).once('data', () => near.end(BAD_GATEWAY))
    const far = connect(Number(address.split(':')[1]), '127.0.0.1')
    for (const socket of [near, far]) sockets.push(socket.on('error', () => undefined))
    near.pipe(far).pipe(near)
  })
  const setOffline = (is: boolean): void => {
    isOffline = is
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  t.after(() => setOffline(true))
  return { address: await listen(t, server), setOffline }
}

test('an agent with an address for players and browsers', async (all) => {
  const cluster = await Cluster.open(all)
  const example = readFileSync(path.join(import.meta.dirname, '../../../examples/messages.html'))
  const pages = createServer(({ url }, response) => response.setHeader('content-type', 'text/html').end(url === '/' ? '<body>' : example))
  const origin = `http://${await listen(all, pages)}`
  const flags = [
    '--play-bind',
    '127.0.0.1:0',
    '--play-topics',
    'news/**',
    '--play-streams',
    'cam1',
    '--play-origins',
    `${origin.toUpperCase()}/`,
  ]
  const [a, b] = (await cluster.startAll(['a', 'b'], (name) => (name === 'b' ? { flags } : {}))) as [Agent, Agent]
  const play = (await b.api<AgentInfo>('GET', '/v1/agent')).addresses.play!

  await all.test('it is read-only, and shows only what is opened, to the pages that are', async () => {
    const status = async (route: string, init?: RequestInit): Promise<number> =>
      (await fetch(`http://${play}${route}`, { method: 'HEAD', ...init })).status
    assert.equal(await status('/v1/topics/news/*', { headers: { origin } }), 200)
    for (const route of ['/v1/topics/secret', '/v1/topics/**', '/v1/topics/news/a?also=*/a', '/live/cam2.ts', '/live/cam2~1.ts'])
      assert.equal(await status(route), 403, route)
    for (const route of ['/v1/topics', '/v1/members', '/v1/streams', '/metrics']) assert.equal(await status(route), 404, route)
    for (const route of ['/v1/topics/news/a?as=x', '/v1/topics/news/a?after=x']) assert.equal(await status(route), 400, route)
    assert.equal(await status('/v1/topics/news/a', { method: 'POST', body: 'x' }), 405)
    for (const address of [play, b.http])
      await assert.rejects(once(new WebSocket(`ws://${address}/v1/topics/news/a`, { origin: 'http://127.0.0.1:1' }), 'open'), /403/)
  })

  await all.test('the example page gets 502 for 5 s and misses nothing, by EventSource and by WebSocket', needs('chromium'), async (t) => {
    const [browser, way] = await Promise.all([openBrowser(t), wayTo(t, play)])
    const tabs = [await browser.newPage(), await browser.newPage()]
    const sent: string[] = []
    const say = async (topic: string, text: string): Promise<void> => {
      sent.push(`${topic}: ${text}`)
      await publish(a, topic, text)
    }
    const allAreShown = async (): Promise<void> => {
      for (const tab of tabs) {
        await until('the page shows all', async () => (await tab.locator('li').count()) >= sent.length)
        assert.deepEqual((await tab.locator('li').allTextContents()).toSorted(), sent.toSorted())
      }
    }
    await say('news/a', '<img src=x onerror=document.body.remove()>\n\nid: 0\ndata: x')
    for (const [index, by] of ['events', 'websocket'].entries())
      await tabs[index]!.goto(`${origin}/messages.html?agent=${way.address}&by=${by}`)
    await say('news/a', 'ü'.repeat(40_000))
    await allAreShown()
    way.setOffline(true)
    for (let number = 0; number < 25; number++) await Promise.all([say('news/a', `${number}`), say('news/new', `${number}`), sleep(200)])
    await until('EventSource has given up', async () => (await tabs[0]!.getByRole('status').innerText()).includes('trying again'))
    way.setOffline(false)
    await allAreShown()
  })

  await all.test(
    variation('Chromium plays HLS in a bare element and by hls.js, and TS by mpegts.js'),
    needs('chromium', 'ffmpeg'),
    async (t) => {
      const video = makeVideo(cluster.directory, 20)
      const tab = await (await openBrowser(t)).newPage()
      await tab.goto(origin)
      for (const script of ['hls.js', 'mpegts.js']) await tab.addScriptTag({ path: createRequire(import.meta.url).resolve(script) })
      await tab.evaluate(
        `document.body.innerHTML = ['bare', 'listed', 'scripted'].map((id) => '<video muted autoplay id=' + id + '></video>').join('')`,
      )
      const address = `http://${play}/live/cam1`
      const list = async (): Promise<string> => (await fetch(`${address}.m3u8`)).text()
      const plays = (id: string): Promise<unknown> =>
        until(`the ${id} one plays`, async () => {
          assert.equal(await tab.evaluate(`${id}.error?.message ?? window.fatal`), undefined)
          return (await tab.evaluate<number>(`${id}.getVideoPlaybackQuality().totalVideoFrames`)) > 75
        })

      // Chromium's own player gives up on a live list when the machine stalls, so it gets a list that has ended.
      const source = request(`http://${a.http}/v1/streams/cam1`, { method: 'PUT' }, (response) => response.resume())
      source.write(readFileSync(video))
      await until('it has segments', async () => (await list()).includes('#EXTINF'))
      source.end()
      await until('it has ended', async () => (await list()).includes('#EXT-X-ENDLIST'))
      await tab.evaluate(`bare.src = '${address}.m3u8'`)
      await plays('bare')

      startShell(t, a, sendForEver(video, 'cam1'))
      await until('it is listed', async () => (await (await fetch(`http://${play}/live/channels.m3u`)).text()).includes(`${address}.ts`))
      await until('it has new segments', async () => /cam1~2\d\.ts|MEDIA-SEQUENCE:[3-9]\d/.test(await list()))
      await tab.evaluate(`
      const hls = new Hls()
      hls.on(Hls.Events.ERROR, (_, { fatal, details }) => fatal && (window.fatal = details))
      hls.loadSource('${address}.m3u8')
      hls.attachMedia(listed)
      const player = mpegts.createPlayer({ type: 'mpegts', isLive: true, url: '${address}.ts' }, { enableStashBuffer: false })
      player.attachMediaElement(scripted)
      player.load()`)
      for (const id of ['listed', 'scripted']) await plays(id)
      t.diagnostic(`mpegts.js is ${await tab.evaluate<number>('scripted.buffered.end(0) - scripted.currentTime')} s behind its agent`)
    },
  )

  await all.test(
    variation('1,000 WebSockets, of which 10 never read: the others get all, and the agent keeps nothing for the 10'),
    async (t) => {
      let received = 0
      const open = async (topic: string): Promise<WebSocket> => {
        const socket = new WebSocket(`ws://${play}/v1/topics/${topic}`).on('error', () => undefined)
        t.after(() => socket.terminate())
        await once(socket, 'message')
        return socket.on('message', () => received++)
      }
      for (let group = 0; group < 10; group++) {
        await Promise.all(Array.from({ length: 99 }, () => open('news/all')))
        ;(await open('news/all?also=news/bulk')).pause()
      }
      for (let round = 0; round < 100; round++) await publish(b, 'news/bulk', 'x'.repeat(MIB / 4))
      const handed = await b.metric('polycast_topic_delivered_messages_total')
      for (let round = 0; round < 20; round++)
        await Promise.all([publish(b, 'news/bulk', 'x'.repeat(MIB / 4)), publish(a, 'news/all', 'hello')])
      await until('all others have all', () => received === 990 * 20)
      assert.equal((await b.metric('polycast_topic_delivered_messages_total')) - handed, 990 * 20)
    },
  )

  await all.test('subscribers that have gone are forgotten', () =>
    until('none is left', async () => (await b.metric('polycast_topic_subscribers')) === 0),
  )
})
