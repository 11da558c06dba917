/** Waits for multicast among agents on the hosts of a LAN: for its reach, for a session's receivers, and for its address. */
import assert from 'node:assert/strict'
import { isSessionGroup } from '#src/agent/transfer/multicast/session/groups.js'
import { MIB, until, type Agent, type Cluster } from '../../testing/cluster.ts'
import { limitUpload, metricsOf } from './host-api.ts'
import type { Lan } from './lan.ts'
import { Sending } from './sending.ts'

/** For agents whose sessions are tested. By default they would choose the swarm, which is as fast on the testbed's switch. */
export const ALWAYS_MULTICAST: readonly string[] = ['--multicast-use', 'always']

/** An upload rate at which little is sent in a second, and no receiver takes its session for stalled. */
export const CRAWL = '512KiB'

/** The group and port of a session that a host has joined, once there is one. */
export async function sessionAt(lan: Lan, host: number): Promise<{ address: string; port: number }> {
  let found: { address: string; port: number } | undefined
  await until(`h${host} joins a session`, () => {
    found = lan.udpSockets(host).find(({ address }) => isSessionGroup(address))
    return found !== undefined
  })
  return found!
}

/** Waits until multicast from an agent reaches so many others, as it counts them. Before that, deliveries rightly go by the swarm. */
export async function reaches(agent: Agent, count: number): Promise<void> {
  await until(`multicast of ${agent.name} reaches ${count}`, async () => {
    return (await metricsOf(agent)).get('polycast_multicast_reached_members') === count
  })
}

/**
 * Begins a delivery at a crawl, and waits until each of `hearers` has got chunks of it by multicast. The caller then raises the sender's
 * rate with `limitUpload`. The swarm serves a receiver until it is in the session. At full speed, the share of multicast and the sender's
 * copies would therefore depend on how quickly the machine starts the session.
 */
export async function beginCrawling(
  cluster: Cluster,
  sender: Agent,
  hearers: readonly Agent[],
  dest: string,
  what: Buffer | number,
): Promise<Sending> {
  const byMulticast = async (agent: Agent): Promise<number> => (await metricsOf(agent)).get('polycast_multicast_received_bytes_total')!
  const before = await Promise.all(hearers.map(byMulticast))
  await limitUpload(sender, CRAWL)
  const sending = await Sending.begin(cluster, sender, dest, what)
  for (const [at, hearer] of hearers.entries()) {
    await until(`${hearer.name} gets ${dest} by multicast`, async () => {
      const { isOver } = sending
      const hasHeard = (await byMulticast(hearer)) > before[at]!
      assert.ok(hasHeard || !isOver, `nothing of ${dest} came to ${hearer.name} by multicast`)
      return hasHeard
    })
  }
  return sending
}

/** Begins a delivery that goes at full speed once `hearers` are in its session. */
export async function beginTogether(...args: Parameters<typeof beginCrawling>): Promise<Sending> {
  const sending = await beginCrawling(...args)
  await limitUpload(args[1], '0')
  return sending
}

/** Asserts that most bytes came to these receivers by multicast, once they have all. */
export async function assertMostlyByMulticast(sending: Sending, receivers: readonly Agent[]): Promise<void> {
  const { length } = sending.bytes
  for (const [name, { multicastBytes = 0 }] of await sending.receipts(receivers))
    assert.ok(multicastBytes > 0.8 * length, `${name} got ${multicastBytes} of ${length} bytes of ${sending.dest} by multicast`)
}

/** Sends small contents until one comes to all receivers by multicast. */
export async function deliversByMulticast(cluster: Cluster, sender: Agent, receivers: readonly Agent[], name: string): Promise<void> {
  await reaches(sender, receivers.length)
  let round = 0
  await until('multicast reaches them', async () => {
    const begun = await Sending.begin(cluster, sender, `${name}-${round++}.bin`, 2 * MIB)
    return (await begun.delivered(receivers)).every((bytes) => bytes > 0)
  })
}
