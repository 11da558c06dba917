/** Live streams from ffmpeg to the players that people have, with real agents on loopback. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, statSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster, freePort, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { needs, outputOf, refusal, shell, startShell } from '../testing/shell.ts'
import { makeVideo, picturesIn, sendForEver } from '../testing/video.ts'
import type { StreamList } from '#src/agent/live/streams/stream-api.js'
import { variation } from '#src/core/lib/testing/sampling.js'

/** VLC refuses to run as root. As another user it needs a token. */
const VLC = `${process.getuid?.() === 0 ? 'setpriv --reuid=65534 --regid=65534 --clear-groups' : ''} cvlc -vv --vout vdummy --aout adummy --no-metadata-network-access`

/** Waits until an agent knows that a stream is live, and has so many pieces. */
async function runs(agent: Agent, name: string, pieces = 1): Promise<void> {
  await until(`${name} is live`, async () => {
    const { streams } = await agent.api<StreamList>('GET', '/v1/streams')
    return streams.some((one) => one.name === name && one.state === 'live' && (one.lastSeq ?? 0) >= pieces)
  })
}

/** The text of an HLS list, or of the error in its place. */
async function listAt(agent: Agent, name: string): Promise<string> {
  return (await fetch(`http://${agent.http}/live/${name}.m3u8`)).text()
}

/** Waits until an agent knows that no source of a stream is live. It must have heard of the last source before. */
async function hasStopped(agent: Agent, name: string): Promise<void> {
  await until(`${agent.name} knows that ${name} has stopped`, async () => {
    const { streams } = await agent.api<StreamList>('GET', '/v1/streams')
    return streams.every((one) => one.name !== name || ['ended', 'down'].includes(one.state))
  })
}

function decodes(address: string): string {
  return `ffmpeg -v error -analyzeduration 1000000 -i ${address} -an -frames:v 30 -f framecrc - 2>&1 | grep -v '^#' | cut -c1-2 | uniq -c`
}

test('four agents and their streams', needs('ffmpeg'), async (all) => {
  const cluster = await Cluster.open(all)
  const [a, b, c, d] = (await cluster.startAll(['a', 'b', 'c', 'd'])) as [Agent, Agent, Agent, Agent]
  const video = makeVideo(cluster.directory, 30)
  const file = (name: string): string => path.join(cluster.directory, name)
  const source = startShell(all, a, sendForEver(video, 'cam1'))
  for (const agent of [b, c, d]) await runs(agent, 'cam1', 15)

  await all.test('ffmpeg begins in the middle without an error, by both addresses that stream play prints', async (t) => {
    const { ts, hls } = JSON.parse(await shell(t, b, 'polycast stream play cam1 --json')) as { ts: string; hls: string }
    for (const output of await Promise.all([ts, hls].map((address) => shell(t, b, decodes(address))))) assert.match(output, /^ *30 0,\n$/)
  })

  await all.test(variation('mpv plays it, and VLC finds it in the list of channels'), needs('mpv', 'cvlc'), async (t) => {
    const token = readFileSync(path.join(d.dataDirectory, 'api-token'), 'utf8').trim()
    const vlc = startShell(t, d, `${VLC} 'http://${d.http}/live/channels.m3u?token=${token}'`)
    const mpv = await shell(t, c, `mpv --no-config --no-ytdl --vo=null --ao=null --frames=30 http://${c.http}/live/cam1.ts 2>&1`)
    assert.match(mpv, /VO: \[null\] 160x90/)
    await until('VLC has a picture', () => vlc.complained().includes('Received first picture'))
    assert.doesNotMatch(mpv + vlc.complained(), /non-existing PPS|decode_slice_header|no frame|error while decoding/i)
  })

  await all.test(variation('sources: a URL, RTP, and a POST by ffmpeg'), async (t) => {
    const rtp = `rtp://${c.address}:${await freePort()}`
    startShell(t, b, `polycast stream send by-url http://${a.http}/live/cam1.ts`)
    startShell(t, c, `polycast stream send by-rtp ${rtp}`)
    await until('it waits for packets', async () => /^by-rtp +c +silent/m.test(await shell(t, c, 'polycast stream ls')))
    startShell(
      t,
      c,
      `ffmpeg -v error -re -stream_loop -1 -i ${video} -c copy -f rtp_mpegts ${rtp} -c copy -f mpegts http://${c.http}/v1/streams/by-post`,
    )
    const plays = async (name: string): Promise<void> => {
      await runs(d, name)
      assert.match(await shell(t, d, decodes(`http://${d.http}/live/${name}.ts`)), /^ *30 0,\n$/, name)
    }
    await Promise.all(['by-url', 'by-rtp', 'by-post'].map(plays))
  })

  await all.test('an invalid stream, source or name is refused with the cause', async (t) => {
    assert.match(await refusal(t, b, 'polycast stream send bad < <(yes)', 1), /not an MPEG transport stream.*\n.*ffmpeg/)
    assert.match(await refusal(t, b, 'polycast stream send bad < /dev/null', 1), /ended without a packet/)
    assert.match(await refusal(t, b, `polycast stream send cam1 ${video}`, 1), /has a source already, at a/)
    assert.match(await refusal(t, b, `polycast stream send x ${file('none')}`, 1), /no such file/)
    assert.match(await refusal(t, b, `polycast stream send x http://${a.http}/none`, 1), /HTTP 404/)
    assert.match(await refusal(t, b, `polycast stream send 'a"b' ${video}`, 2), /not a valid stream name/)
    assert.match(await refusal(t, b, 'polycast stream play none', 1), /no live stream none/)
    for (const command of ['stream play cam1 -o - --from', 'sub news --since'])
      assert.match(await refusal(t, b, `polycast ${command} 2999-01-01`, 2), /2999-01-01 is in the future/)
  })

  await all.test('a programme is chosen by its number, and one that the source lacks is refused by the command and by HTTP', async (t) => {
    const clip = makeVideo(cluster.directory, 1)
    assert.match(await refusal(t, b, `polycast stream send tv ${clip} --program 7`, 1), /no programme 7; its programmes are 1/)
    const answer = await fetch(`http://${b.http}/v1/streams/tv?program=7`, {
      method: 'POST',
      headers: { 'content-type': 'video/mp2t' },
      body: readFileSync(clip),
    })
    assert.equal(answer.status, 415)
    assert.match(await answer.text(), /stream-unplayable/)
    await shell(t, b, `cat ${clip} | polycast stream send tv --program 1 --final`)
    await shell(t, b, `polycast stream play tv --from 1h -o - > ${file('tv.ts')}`)
    assert.equal(picturesIn(file('tv.ts')), 25)
  })

  await all.test('a recording fails if its file has no room for the last byte', needs('prlimit'), async (t) => {
    const limit = `prlimit --fsize=${statSync(file('tv.ts')).size - 1}`
    const script = `${limit} "$NODE" "$MAIN" stream play tv --from 1h -o - > ${file('short.ts')}`
    assert.match(await refusal(t, b, script, 1), /standard output/)
  })

  await all.test('Ctrl-C stops a source, says what that means for viewers, and a recording waits with them', async (t) => {
    const sending = b.startCli('stream', 'send', 'brief', video)
    await runs(b, 'brief')
    sending.kill('SIGINT')
    const { code, stdout, stderr } = await sending.result
    assert.deepEqual([code, stdout, stderr], [130, '', 'brief is stopped. Its viewers wait 30 s for the next source.\n'])
    await hasStopped(b, 'brief')
    const recording = await fetch(`http://${b.http}/live/brief.ts?from=1h`)
    await shell(t, b, `polycast stream send brief --final < <(cat ${video})`)
    assert.ok((await recording.arrayBuffer()).byteLength > statSync(video).size)
  })

  await all.test(
    variation('between sources at two nodes, any node begins a list and a recording, and neither lacks anything'),
    async (t) => {
      const clip = makeVideo(cluster.directory, 4)
      await shell(t, b, `cat ${clip} | polycast stream send moving`)
      for (const agent of [c, d]) {
        await until('its last segment is listed', async () => (await listAt(agent, 'moving')).endsWith('moving~3.ts\n'))
        await hasStopped(agent, 'moving')
      }
      const recording = await fetch(`http://${d.http}/live/moving.ts?from=1h`)
      await shell(t, c, `cat ${clip} | polycast stream send moving --final`)
      assert.equal((await recording.arrayBuffer()).byteLength, 2 * statSync(clip).size)
      await until('its list has ended', async () => (await listAt(d, 'moving')).includes('ENDLIST'))
      assert.match(await listAt(d, 'moving'), /moving~3\.ts\n#EXT-X-DISCONTINUITY\n.*\nmoving~4\.ts\n[^]*moving~7\.ts\n#EXT-X-ENDLIST/)
      const last = await fetch(`http://${d.http}/live/moving~3.ts`)
      assert.equal(picturesIn(await cluster.file('last.ts', Buffer.from(await last.arrayBuffer()))), 25)
    },
  )

  await all.test('a recording has all packets of sources that followed each other at two nodes', async (t) => {
    const clip = makeVideo(cluster.directory, 2)
    const bytesAt = async ({ http }: Agent): Promise<number> =>
      (await (await fetch(`http://${http}/live/relay.ts?from=1h`)).arrayBuffer()).byteLength
    for (const [index, agent] of [b, c, b].entries()) {
      await shell(t, agent, `polycast stream send relay ${clip}`)
      for (const other of [b, c, d]) {
        await until('it is whole', async () => (await bytesAt(other)) === (index + 1) * statSync(clip).size)
        await hasStopped(other, 'relay')
      }
    }
  })

  await all.test(
    variation('a viewer at a tenth of the rate skips to key frames and is counted; another one gets each byte, over several parts'),
    async (t) => {
      const heavy = makeVideo(cluster.directory, 12, '10M')
      const sending = startShell(t, a, `polycast stream send heavy ${heavy} --keep 30s`)
      await runs(b, 'heavy')
      const whole = shell(t, b, `polycast stream play heavy --from 1h -o - | cmp - ${heavy}`)
      const [slow] = (await once(get(`http://${b.http}/live/heavy.ts`), 'response')) as [IncomingMessage]
      const pieces: Buffer[] = []
      for await (const piece of slow as AsyncIterable<Buffer>) {
        pieces.push(piece)
        if (sending.printed() === '') await sleep(piece.length / 125)
      }
      await Promise.all([whole, outputOf(sending)])
      const pictures = picturesIn(await cluster.file('slow.ts', Buffer.concat(pieces)))
      assert.ok(pictures > 0 && pictures < 300, `${pictures} pictures`)
      assert.ok((await b.metric('polycast_stream_skips_total')) > 0)
      assert.ok((await a.contents()).filter(({ name }) => name === 'stream heavy').length > 1)
    },
  )

  await all.test(variation('after kill -9 of its node a stream goes on from another one, and its players with it'), async (t) => {
    const player = startShell(t, d, `polycast stream play cam1 -o - > ${file('moved.ts')}`)
    await until('it plays', () => (statSync(file('moved.ts'), { throwIfNoEntry: false })?.size ?? 0) > 0)
    assert.match(await shell(t, d, 'polycast stream ls'), /^cam1 +a +live /m)
    assert.match(await listAt(d, 'cam1'), /#EXTINF/)
    await a.end('SIGKILL')
    await until('its source waits', () => source.complained().includes('Waiting for it'))
    for (const agent of [b, d]) await until('a is known to be dead', async () => (await agent.members())[0]?.status === 'dead')
    assert.match(await listAt(d, 'cam1'), /#EXTINF/)
    const next = makeVideo(cluster.directory, 5)
    await shell(t, b, `polycast stream send cam1 ${next}`)
    await outputOf(player)
    assert.deepEqual(readFileSync(file('moved.ts')).subarray(-5000), readFileSync(next).subarray(-5000))
    // While d takes the stream for live, it would replace the ended list by one without the dead node's segments.
    await hasStopped(d, 'cam1')
    await until('its list has ended', async () => (await listAt(d, 'cam1')).includes('ENDLIST'))
    const list = await listAt(d, 'cam1')
    const [, last, first] = /~(\d+)\.ts\n#EXT-X-DISCONTINUITY\n.*\ncam1~(\d+)/.exec(list) ?? []
    assert.equal(Number(first) - Number(last), 1, `the numbers of segments go on:\n${list}`)
    assert.match(await refusal(t, b, 'polycast stream play cam1 --from 1h -o -', 1), /may be at a, which is down/)
    await shell(t, b, `polycast stream play cam1 --from 1h --allow-gaps -o - | cmp - ${next}`)
  })
})

test('encoders and players give their tokens in the URL or by Basic login', needs('ffmpeg'), async (t) => {
  const cluster = await Cluster.open(t)
  const a = await cluster.start('a', {
    dataDirectory: await new SecuredCluster(cluster).directory('a', 'seed'),
    flags: ['--log-level', 'debug'],
  })
  const create = 'polycast token create --name cams --send-stream "cam*" --play-stream "cam*" --json'
  const { token } = JSON.parse(await shell(t, a, create)) as { token: string }
  const ways = [
    (route: string) => `'http://${a.http}${route}?token=${token}'`,
    (route: string) => `'http://any:${token}@${a.http}${route}'`,
  ]
  const video = makeVideo(cluster.directory, 30)
  for (const [index, urlOf] of ways.entries()) {
    const name = `cam${index}`
    startShell(t, a, `ffmpeg -v error -re -stream_loop -1 -i ${video} -c copy -f mpegts ${urlOf(`/v1/streams/${name}`)}`)
    await runs(a, name, 15)
    for (const kind of ['ts', 'm3u8']) assert.match(await shell(t, a, decodes(urlOf(`/live/${name}.${kind}`))), /^ *30 0,\n$/)
  }
  const ask = (route: string): Promise<Response> => fetch(`http://${a.http}${route}`)
  assert.ok((await (await ask(`/live/channels.m3u?token=${token}`)).text()).includes(`/live/cam0.ts?token=${token}\n`))
  for (const route of ['/live/cam0.ts', `/live/cam0.ts?token=${token.slice(0, 200)}`, `/v1/streams?token=${token}`])
    assert.equal((await ask(route)).status, 401, route)
  assert.ok(!JSON.stringify(a.log).includes(token.slice(20, 60)))
})
