/** Topics and streams on networks that lose packets, carry multicast, or leave the source little room. */
import assert from 'node:assert/strict'
import { readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { sampleSound } from '#src/core/live/testing/sample-sound.js'
import { Cluster, until, type Agent } from '../testing/cluster.ts'
import { askDistantApi } from '../testing/distant-api.ts'
import { listening, needs, outputOf, refusal, shell, startShell } from '../testing/shell.ts'
import { makeVideo, sendForEver } from '../testing/video.ts'
import { agentsOn } from './testing/host-agents.ts'
import { metricsOf } from './testing/host-api.ts'
import { Lan } from './testing/lan.ts'
import { reaches } from './testing/multicast-agents.ts'
import type { StreamList } from '#src/agent/live/streams/stream-api.js'
import type { TopicList } from '#src/agent/live/topics/topic-schemas.js'

/** Prints lines of 24 bytes. */
const NUMBERS = 'seq -f %024.0f'

function knowsListeners(agent: Agent, topic: string, count: number): Promise<void> {
  return until(`${agent.name} knows ${count} listeners`, async () => {
    const { listeners } = await askDistantApi<TopicList>(agent, 'GET', '/v1/topics')
    return listeners.filter(({ patterns }) => patterns.includes(topic)).length === count
  })
}

function knowsStream(agent: Agent, stream: string): Promise<void> {
  return until(`${agent.name} knows the stream ${stream}`, async () => {
    const { streams } = await askDistantApi<StreamList>(agent, 'GET', '/v1/streams')
    return streams.some(({ name, state }) => name === stream && state === 'live')
  })
}

test('four hosts that multicast reaches', async (all) => {
  const lan = Lan.up({ prefix: 'livelan', hosts: 4 })
  all.after(() => lan.down())
  const cluster = await Cluster.open(all)
  const [source, ...others] = (await agentsOn(cluster, lan, [0, 1, 2, 3])) as [Agent, Agent, Agent, Agent]
  await reaches(source, others.length)

  await all.test(
    'behind a firewall that lets only gossip through, subscribers, players and the operator are told why they wait',
    async (t) => {
      const walled = others[2]
      startShell(t, source, `polycast stream send walled ${await cluster.file('sound.ts', Buffer.from(sampleSound(0, 10_000)))}`)
      const subscriber = await listening(t, walled, 'walled --count 2')
      await shell(t, source, 'polycast pub walled 1')
      await until('the first one has come', () => subscriber.printed() !== '')
      await knowsStream(walled, 'walled')
      assert.match(await shell(t, walled, 'polycast stream ls'), /^walled +h0 +live/m)
      const heal = lan.drop(3, 'iifname "eth0" meta l4proto tcp')
      try {
        await shell(t, source, 'polycast pub walled 2')
        const [player, playlist] = await Promise.all([
          refusal(t, walled, 'polycast stream play walled -o -', 1),
          shell(
            t,
            walled,
            `"$NODE" -e "fetch('http://${walled.http}/live/walled.m3u8').then(({ status }) => console.log(String(status)))"`,
          ),
          until('the subscriber is told', () => /waiting for h0 on walled: .* cannot be reached/.test(subscriber.complained())),
        ])
        assert.match(player, /cannot be reached.*\n.*swarm port is open/)
        assert.equal(playlist, '502\n')
        assert.match(await shell(t, walled, 'polycast topic ls'), /^walled of h0 waits at h3: .* cannot be reached/m)
        await until('the log has a warning', () => walled.log.some(({ level, topic }) => level === 'warn' && topic === 'walled'))
      } finally {
        heal()
      }
      assert.equal(await outputOf(subscriber), 'walled h0 1 1\nwalled h0 2 2\n')
      assert.doesNotMatch(await shell(t, walled, 'polycast topic ls'), /waits at/)
    },
  )

  await all.test(
    'a stream goes by a session; a player and another source take it from the group that stream play sends to',
    needs('ffmpeg'),
    async (t) => {
      const byMulticast = async (): Promise<number> => (await metricsOf(others[0])).get('polycast_multicast_received_bytes_total')!
      const before = await byMulticast()
      const group = '239.77.0.1:5000'
      const decode = (input: string): string =>
        `ffmpeg -v quiet -analyzeduration 2000000 -i ${input} -an -frames:v 50 -f framecrc - | grep -c ^0,`
      startShell(t, source, sendForEver(makeVideo(cluster.directory, 60), 'cam1'))
      for (const agent of others.slice(0, 2)) await knowsStream(agent, 'cam1')
      startShell(t, others[0], `polycast stream play cam1 -o udp://${group}`)
      startShell(t, others[1], 'polycast stream play cam1 -o - > /dev/null')
      startShell(t, others[2], `polycast stream send again udp://@${group}`)
      const players = [
        shell(t, others[1], decode(`udp://@${group}`)),
        knowsStream(source, 'again').then(() => shell(t, source, decode(`http://${source.http}/live/again.ts`))),
      ]
      assert.deepEqual(await Promise.all(players), ['50\n', '50\n'])
      await until('multicast carries it', async () => (await byMulticast()) > before)
    },
  )

  for (const [percent, count] of [
    [2, 100_000],
    [10, 60_000],
  ] as const) {
    await all.test(
      `${count} messages to three nodes at ${percent} % loss come all, in order and once; a killed subscriber goes on`,
      async (t) => {
        const topic = `loss${percent}`
        const file = path.join(cluster.directory, topic)
        const steady = others.map((agent) =>
          startShell(t, agent, `polycast sub ${topic} --from 1 --count ${count} | cmp - <(${NUMBERS} ${count})`),
        )
        const named = `polycast sub ${topic} --from 1 --as ${topic}`
        // It stands still at a tenth, with a write under way.
        const victim = startShell(t, others[0], `${named} | { head -n ${count / 10} > /dev/null; echo stuck; sleep 100; }`)
        await knowsListeners(source, topic, 3)
        for (const host of [1, 2, 3]) lan.loss(host, { percent })
        await shell(t, source, `${NUMBERS} ${count} | polycast pub ${topic} --lines`)
        await until('it is in the middle', () => victim.printed() !== '')
        victim.kill('SIGKILL')
        const next = Number(await shell(t, others[0], `${named} --count 1`))
        // The pipe has taken up to 64 KiB more, and one write may come again.
        assert.ok(Math.abs(next - count / 10) <= 4096, `it goes on at ${next}`)
        await shell(t, others[0], `${named} --count ${count - next} > ${file}; cmp ${file} <(${NUMBERS} ${next + 1} ${count})`)
        await Promise.all(steady.map(outputOf))
      },
    )
  }
})

test('seventeen hosts without multicast', async (all) => {
  const hosts = Array.from({ length: 17 }, (_, host) => host)
  const lan = Lan.up({ prefix: 'livetree', hosts: hosts.length, rate: '100mbit' })
  all.after(() => lan.down())
  const cluster = await Cluster.open(all)
  const [source, ...others] = (await agentsOn(cluster, lan, hosts, { flags: ['--no-multicast', '--no-discovery'] })) as [Agent, ...Agent[]]
  const metric = (name: string): Promise<number[]> => Promise.all(others.map(async (agent) => (await metricsOf(agent)).get(name)!))

  await all.test('rare messages to many go by the broadcast trees, and one that hears none of them gets them all the same', async (t) => {
    const subscribers = await Promise.all(others.map((agent) => listening(t, agent, 'rare --count 3')))
    await knowsListeners(source, 'rare', 16)
    await shell(t, source, 'polycast pub rare 1 --report')
    const heal = lan.drop(16, 'meta l4proto udp')
    await shell(t, source, 'polycast pub rare 2; polycast pub rare 3')
    heal()
    for (const subscriber of subscribers) assert.equal(await outputOf(subscriber), 'rare h0 1 1\nrare h0 2 2\nrare h0 3 3\n')
    assert.ok((await metric('polycast_live_broadcast_bytes_total')).filter((bytes) => bytes > 0).length > 8)
  })

  await all.test(
    'a source with an uplink of 1.3 times its stream feeds 16 viewers, which lose nothing when a relay is killed',
    needs('ffmpeg', 'curl'),
    async (t) => {
      const video = makeVideo(cluster.directory, 16, '4M')
      const sent = readFileSync(video)
      const file = (at: number): string => path.join(cluster.directory, `viewed-${at}`)
      lan.testbed('rate', 'h0', '100mbit', '5200kbit')
      // With from they never skip, however busy this machine is.
      const viewers = others.map((agent, at) =>
        startShell(t, agent, `until curl -fsN -o ${file(at)} http://${agent.http}/live/cam1.ts?from=1h; do sleep 0.2; done`),
      )
      const sending = startShell(t, source, `polycast stream send cam1 ${video}`)
      await until('a third has come', () => (statSync(file(0), { throwIfNoEntry: false })?.size ?? 0) > sent.length / 3)
      const relayed = await metric('polycast_swarm_sent_bytes_total')
      const relay = relayed.indexOf(Math.max(...relayed))
      await others[relay]!.end('SIGKILL')
      await outputOf(sending)
      for (const [at, viewer] of viewers.entries()) {
        if (at === relay) continue
        await outputOf(viewer)
        assert.ok(readFileSync(file(at)).equals(sent), `h${at + 1}`)
      }
      const copies = (await metricsOf(source)).get('polycast_link_sent_bytes_total')! / sent.length
      t.diagnostic(`the source has sent ${copies} copies`)
      assert.ok(copies < 2, `${copies} copies`)
    },
  )
})
