/** The rows of messages and live streams, from h0 to a subscriber or a viewer on each receiver. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeVideo } from '../../dist/test/testing/video.js'
import { listening, stop } from '../bed.mjs'
import { BURST, NATS_PORT } from '../messages/clients.mjs'
import { remote } from '../remote.mjs'
import { now } from '../streams/ends.mjs'
import { credentials } from '../subject.mjs'
import { MEMBERS, PLAY_PORT, RECEIVERS } from './fleet.mjs'
import { near, RUNS } from './inputs.mjs'
import { countOf, secondsOf, sizeOf } from './results.mjs'

export const LIVE_ROWS = {
  messages: { needs: ['nats-server', 'socat', 'curl'], measure: messages },
  stream: { needs: ['ffmpeg', 'srt-live-transmit'], measure: stream },
}

const CLIENTS = new URL('../messages/clients.mjs', import.meta.url)
const ENDS = new URL('../streams/ends.mjs', import.meta.url)
/** One message takes about a millisecond, so it gets more runs than other small inputs. */
const SINGLE_RUNS = 41
/** Times of the stream: measuring begins and ends, and the viewers are asked, ms. */
const [FROM_MS, TO_MS, END_MS] = [2000, 4000, 4600]
const SRT_START_MS = 700

async function messages({ fleet, random, compare }) {
  await listening(fleet.start(0, ['nats-server', '--addr', fleet.address(0)]), NATS_PORT)
  const works = [
    { by: 'library', count: 1, bytes: near(random, 150), runs: SINGLE_RUNS },
    { by: 'library', count: near(random, 200_000), bytes: near(random, 150), runs: RUNS.large },
    { by: 'library', count: near(random, 15_000), bytes: near(random, 2500), runs: RUNS.large },
    { by: 'API', count: 1, bytes: near(random, 150), runs: RUNS.small },
    { by: 'command', count: 1, bytes: near(random, 150), runs: RUNS.small },
    { by: 'command', count: near(random, 100_000), bytes: near(random, 150), runs: RUNS.large },
  ]
  for (const { by, count, bytes, runs } of works) {
    const topic = `topic${random.uint32()}`
    const clients = []
    const [ours, theirs] = await Promise.all(['polycast', 'nats'].map((tool) => openClients(fleet, clients, { tool, topic, bytes })))
    const payload = 'x'.repeat(bytes)
    const script = (subscribers, command) => () => secondsOf(() => Promise.all([fleet.run(0, command), subscribers.receive(count)]))
    let sides = [ours, theirs].map((side) => () => secondsOf(() => side.flood(count)))
    if (by !== 'library') {
      writeFileSync(join(fleet.home(0), 'lines'), `${payload}\n`.repeat(count))
      writeFileSync(join(fleet.home(0), 'nats'), `CONNECT {"verbose":false}\r\n${`PUB ${topic} ${bytes}\r\n${payload}\r\n`.repeat(count)}`)
      const headers = `-H "authorization: Bearer $POLYCAST_TOKEN" -H 'content-type: application/octet-stream'`
      const post = `curl -fsS --noproxy '*' ${headers} -d ${payload} http://127.0.0.1:7948/v1/topics/${topic}`
      sides = [
        script(ours, by === 'API' ? post : `polycast pub ${topic} --lines <lines`),
        script(theirs, `socat -b 65536 -t 10 - TCP:${fleet.address(0)}:${NATS_PORT} <nats`),
      ]
    }
    const line = { feature: 'messages', by, input: `${countOf(count, 'message')} of ${sizeOf(bytes)}`, peer: 'NATS' }
    for (let run = 0; run < runs; run++) await compare(line, ...sides)
    await Promise.all(clients.map(stop))
    await fleet.run(0, `polycast topic rm ${topic}`)
  }
}

/** Opens a publisher on h0 and a subscriber on each receiver, and sends a first message. Their processes are added to `processes`. */
async function openClients(fleet, processes, { tool, topic, bytes }) {
  const [publisher, ...subscribers] = await Promise.all(
    MEMBERS.map(async (k) => {
      const client = remote(k, CLIENTS, fleet.processes)
      processes.push(client)
      await client.call('choose', topic, bytes)
      await client.call(tool, k === 0 ? 0 : 1, ...(tool === 'nats' ? [fleet.address(0)] : []))
      return client
    }),
  )
  const receive = (count) => Promise.all(subscribers.map((subscriber) => subscriber.call('receive', count)))
  // nats-server drops subscribers that fall behind, so each burst waits for them.
  const flood = async (count) => {
    for (let left = count; left > 0; left -= BURST)
      await Promise.all([publisher.call('flood', Math.min(BURST, left)), receive(Math.min(BURST, left))])
  }
  await flood(1)
  return { receive, flood }
}

/** The figure is the delay that 95 % of the bytes keep to at the worst viewer. */
async function stream({ fleet, random, compare }) {
  for (const kbit of [near(random, 700), near(random, 16_000)]) {
    const video = makeVideo(fleet.sources, Math.ceil(END_MS / 1000) + 1, `${kbit}k`)
    const bytesPerMs = kbit / 8
    const viewing = (begin) => async () => {
      const [source, ...viewers] = MEMBERS.map((k) => remote(k, ENDS, fleet.processes))
      await Promise.all(viewers.map((viewer) => viewer.call('expect', video)))
      const begunAt = await begin((outlet) => source.call('send', video, bytesPerMs, outlet), viewers)
      await sleep(begunAt + END_MS - now())
      const delays = await Promise.all(viewers.map((viewer) => viewer.call('delays', begunAt, bytesPerMs, FROM_MS, TO_MS)))
      const areRight = await Promise.all(viewers.map((viewer) => viewer.call('haveExpected', TO_MS * bytesPerMs)))
      await Promise.all(fleet.processes.splice(0).map(stop))
      if (areRight.includes(false)) throw new Error('a viewer has wrong bytes, or too few')
      return Math.max(...delays.flat().map(({ p95 }) => p95)) / 1000
    }
    await compare(
      { feature: 'live stream, delay', by: 'API', input: `${kbit.toLocaleString('en')} kbit/s`, peer: 'SRT' },
      viewing((send, viewers) => byAgents(`cam${kbit}`, send, viewers)),
      viewing((send, viewers) => bySrt(fleet, send, viewers)),
    )
  }
}

async function byAgents(name, send, viewers) {
  const begunAt = await send({ headers: credentials(), name })
  await Promise.all(viewers.map((viewer) => viewer.call('view', [`127.0.0.1:${PLAY_PORT}`], name)))
  return begunAt
}

/** One connection to each viewer, with the latency that SRT has by default. The first one to begin gives the time. */
async function bySrt(fleet, send, viewers) {
  const portOf = (k) => 5000 + k
  for (const k of RECEIVERS) {
    await viewers[k - 1].call('viewUdp', portOf(k))
    fleet.start(k, ['srt-live-transmit', '-q', 'srt://:9000', `udp://127.0.0.1:${portOf(k)}`])
    fleet.start(0, ['srt-live-transmit', '-q', `udp://127.0.0.1:${portOf(k)}`, `srt://${fleet.address(k)}:9000`])
  }
  await sleep(SRT_START_MS)
  const begunAts = []
  for (const k of RECEIVERS) begunAts.push(await send({ port: portOf(k) }))
  return begunAts[0]
}
