/** Events on a LAN that carries multicast except at one port of the switch: how often they are heard, and their cost. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, until, type Agent } from '../testing/cluster.ts'
import { keyFlags, startOn } from './testing/host-agents.ts'
import { metricsOf } from './testing/host-api.ts'
import { Lan } from './testing/lan.ts'

/** h0 to h5. Multicast does not reach the last one. */
const HOSTS = 6
const DEAF = 5
const EVENTS = 40
const PAUSE_MS = 10

/** The counters of one agent. */
interface Counts {
  readonly reached: number
  readonly multicastsSent: number
  readonly multicastsReceived: number
  readonly payloadsSent: number
}

const METRICS: Readonly<Record<keyof Counts, string>> = {
  reached: 'polycast_multicast_reached_members',
  multicastsSent: 'polycast_multicast_events_sent_total',
  multicastsReceived: 'polycast_multicast_events_received_total',
  payloadsSent: 'polycast_event_payloads_sent_total',
}

async function countsOf(agent: Agent): Promise<Counts> {
  const metrics = await metricsOf(agent)
  const value = (name: keyof Counts): number => metrics.get(METRICS[name]) ?? NaN
  return {
    reached: value('reached'),
    multicastsSent: value('multicastsSent'),
    multicastsReceived: value('multicastsReceived'),
    payloadsSent: value('payloadsSent'),
  }
}

async function sendEvents(lan: Lan, agent: Agent, k: number, name: string): Promise<void> {
  await lan.runOnHost(
    k,
    process.execPath,
    '--input-type=module',
    '-e',
    `for (let i = 0; i < ${EVENTS}; i++) {
      const body = JSON.stringify({ name: '${name}', text: String(i) })
      const { status } = await fetch('http://${agent.http}/v1/events', { method: 'POST', headers: { 'content-type': 'application/json' }, body })
      if (status !== 200) throw new Error('refused: ' + status)
      await new Promise((resolve) => setTimeout(resolve, ${PAUSE_MS}))
    }`,
  )
}

test('events go by multicast where it reaches, and along the tree to the hosts that it does not reach', async (t) => {
  const lan = Lan.up({ prefix: 'events', hosts: HOSTS })
  t.after(() => lan.down())
  lan.multicastFlood(DEAF, false)
  const cluster = await Cluster.open(t)
  const flags = [...(await keyFlags(cluster)), '--gossip-label', 'events']
  const first = await startOn(cluster, lan, 0, { flags })
  // The agents start at the same time, because the order in which they join shapes the tree, whose copies this test counts.
  const others = await Promise.all([1, 2, 3, 4, 5].map((host) => startOn(cluster, lan, host, { flags, join: [first] })))
  const agents = [first, ...others]
  const counts = (): Promise<Counts[]> => Promise.all(agents.map(countsOf))

  const monitors = agents.map((agent) => agent.startCli('monitor', '--filter', 'user', '--json'))
  t.after(async () => {
    for (const monitor of monitors) monitor.kill('SIGTERM')
    await Promise.all(monitors.map((monitor) => monitor.result))
  })
  await until('all monitors follow', () => monitors.every((monitor) => monitor.printed().includes('"started"')))
  for (const [k, agent] of agents.entries()) {
    // A host reaches all the others except the deaf one. The deaf host can still send, so it reaches them all.
    const most = k === DEAF ? HOSTS - 1 : HOSTS - 2
    let reached = 0
    await until(`h${k} knows whom it reaches`, async () => (reached = (await countsOf(agent)).reached) === most).catch((error: unknown) =>
      assert.fail(`${String(error)}: ${reached} of ${most}`),
    )
  }

  /** Sends events from a host and waits until all have each of them. Returns each agent's counts for them. */
  const measure = async (origin: number, name: string): Promise<Counts[]> => {
    const heardBy = (k: number): string[] =>
      monitors[k]!.printed()
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as { event: string; name?: string; text?: string })
        .flatMap((line) => (line.event === 'user' && line.name === name ? [line.text ?? ''] : []))
    const before = await counts()
    await sendEvents(lan, agents[origin]!, origin, name)
    await until('all have heard all', () => agents.every((_, k) => new Set(heardBy(k)).size >= EVENTS))
    const after = await counts()
    for (const k of agents.keys()) {
      const heard = heardBy(k)
      assert.deepEqual([heard.length, new Set(heard).size], [EVENTS, EVENTS], `h${k} heard each once`)
    }
    return after.map((one, k) => ({
      reached: one.reached,
      multicastsSent: one.multicastsSent - before[k]!.multicastsSent,
      multicastsReceived: one.multicastsReceived - before[k]!.multicastsReceived,
      payloadsSent: one.payloadsSent - before[k]!.payloadsSent,
    }))
  }
  const sentByAll = (all: readonly Counts[]): number => all.reduce((sum, { payloadsSent }) => sum + payloadsSent, 0)

  /**
   * Measures until a whole round costs at most `mostCopies` copies for each event. The tree still changes after the last join, and while a
   * node changes its parent, both parents send to it. No metric tells when that is over.
   */
  const measureSettled = async (origin: number, name: string, mostCopies: number): Promise<Counts[]> => {
    const rounds: Counts[][] = []
    await until(`a round costs at most ${mostCopies} copies for each event`, async () => {
      rounds.push(await measure(origin, `${name}-${rounds.length}`))
      // An event that is sent before the tree is made does not go by multicast.
      if (rounds.length === 1 && rounds[0]![origin]!.multicastsSent < EVENTS) return false
      return sentByAll(rounds.at(-1)!) <= mostCopies * EVENTS
    }).catch((error: unknown) => assert.fail(`${String(error)}: ${JSON.stringify(rounds.at(-1))}`))
    return rounds.at(-1)!
  }

  await t.test('each event costs one datagram, plus one copy for the host that multicast does not reach', async () => {
    const all = await measureSettled(0, 'calm', 1.5)
    const seen = JSON.stringify(all)
    assert.equal(all[0]!.multicastsSent, EVENTS, seen)
    for (let k = 1; k < HOSTS; k++) {
      assert.equal(all[k]!.multicastsSent, 0, seen)
      // A busy host may be late in reading a datagram, and be asked for its counters first, so 90 % is enough.
      if (k === DEAF) assert.equal(all[k]!.multicastsReceived, 0, seen)
      else assert.ok(all[k]!.multicastsReceived >= 0.9 * EVENTS, seen)
    }
    assert.ok(sentByAll(all) >= EVENTS, seen)
    assert.ok(all[0]!.payloadsSent <= 1.25 * EVENTS, seen)
  })

  await t.test('a host that cannot receive multicast still sends by multicast', async () => {
    const all = await measureSettled(DEAF, 'deaf', 0.5)
    assert.equal(all[DEAF]!.multicastsSent, EVENTS, JSON.stringify(all))
  })

  await t.test('with 5 % packet loss, each event still arrives once, and little more than the loss is resent', async () => {
    lan.testbed('loss', 'all', '5')
    const all = await measureSettled(0, 'lossy', 2.2)
    lan.testbed('loss', 'all', '0')
    assert.equal(all[0]!.multicastsSent, EVENTS, JSON.stringify(all))
  })
})
