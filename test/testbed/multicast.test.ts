/**
 * Contents by multicast on a switch with faults: the way that each receiver gets them, their bytes, and the copies that the sender sends.
 */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { isSessionGroup } from '#src/agent/transfer/multicast/session/groups.js'
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, eventsOf, hashOf, MIB, sampleBytes, sampleText, sha256, until, type Agent, type LogLine } from '../testing/cluster.ts'
import { agentsOn } from './testing/host-agents.ts'
import { limitUpload, metricsOf, partialBytes } from './testing/host-api.ts'
import { Lan } from './testing/lan.ts'
import { ALWAYS_MULTICAST, beginCrawling, CRAWL, reaches } from './testing/multicast-agents.ts'
import { Sending } from './testing/sending.ts'

const RECEIVERS = 4
/** The most bytes sent per byte of content. Headers make it 1.057 at 1472 bytes, and the rest is gossip, manifest and orders. */
const ONE_COPY = 1.2

/** Asserts that most bytes came by multicast. Not all need to: a busy machine may let a receiver join a moment after the others. */
function assertMostly({ member, multicastBytes = 0 }: Receipt, bytes: Uint8Array): void {
  assert.ok(multicastBytes > 0.8 * bytes.length, `${member} got ${multicastBytes} of ${bytes.length} bytes by multicast`)
}

test('files by multicast, with blocked ports, losses and nodes that end', async (t) => {
  const lan = Lan.up({ prefix: 'mcast', hosts: RECEIVERS + 1, rate: '100mbit' })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const agents = await agentsOn(cluster, lan, [0, 1, 2, 3, 4], { flags: ALWAYS_MULTICAST })
  const [origin, ...receivers] = agents as [Agent, ...Agent[]]
  const [h1, h2, , h4] = receivers as [Agent, Agent, Agent, Agent]
  await reaches(origin, RECEIVERS)

  const sentByOrigin = (): number => lan.counters()['h0']!.tx

  /**
   * Sends a file to all; gives the receipts, and how many copies left the sender. With `hearers`, the sender crawls until they are in the
   * session and `meanwhile` has ended.
   */
  const send = async (
    name: string,
    bytes: Buffer,
    hearers: readonly Agent[] = [],
    meanwhile: () => Promise<void> = () => Promise.resolve(),
  ): Promise<{ receipts: Map<string, Receipt>; copies: number }> => {
    const before = sentByOrigin()
    const sending = await (hearers.length > 0
      ? beginCrawling(cluster, origin, hearers, name, bytes)
      : Sending.begin(cluster, origin, name, bytes))
    await meanwhile()
    await limitUpload(origin, '0')
    await sending.result
    const copies = (sentByOrigin() - before) / bytes.length
    const receipts = await sending.receipts(receivers)
    t.diagnostic(
      `${name}: ${copies.toFixed(2)} copies; ${[...receipts.values()].map(({ member, multicastBytes = 0, durationMs }) => `${member} ${((100 * multicastBytes) / bytes.length).toFixed(0)} % in ${durationMs} ms`).join(', ')}`,
    )
    return { receipts, copies }
  }
  /** Waits until an agent has received more than `leastBytes` of a delivery. */
  const begun = (agent: Agent, leastBytes: number): Promise<void> =>
    until(`${leastBytes} bytes are at ${agent.name}`, async () => (await partialBytes(agent)) > leastBytes)

  await t.test('a file to four hosts leaves the sender once', async () => {
    const bytes = sampleBytes('four', 16 * MIB)
    const { receipts, copies } = await send('four.bin', bytes, receivers)
    for (const receipt of receipts.values()) assertMostly(receipt, bytes)
    assert.ok(copies < ONE_COPY, `${copies} copies`)
  })

  await t.test(variation('text is compressed once for the group'), async () => {
    const bytes = sampleText('text', 16 * MIB)
    const { receipts, copies } = await send('text.log', bytes, receivers)
    for (const { multicastBytes, wireBytes } of receipts.values()) assert.ok(multicastBytes! > 0 && wireBytes! < bytes.length)
    assert.ok(copies < 1, `${copies} copies`)
  })

  await t.test(variation('only the chunks that the receivers lack are sent'), async () => {
    const bytes = sampleBytes('four', 16 * MIB)
    sampleBytes('changed', 4 * MIB).copy(bytes, 6 * MIB)
    const { receipts, copies } = await send('changed.bin', bytes)
    for (const receipt of receipts.values()) assert.ok(receipt.receivedBytes < 5 * MIB && receipt.reusedBytes > 11 * MIB)
    assert.ok(copies < 0.9, `${copies} copies`)
  })

  await t.test(variation('when one file of a directory has changed, only that file is sent'), async () => {
    const files = 300
    for (let k = 0; k < files; k++) await cluster.file(`release/f${k}`, sampleBytes(`file ${k}`, 48 * 1024))
    const release = path.join(cluster.directory, 'release')
    const deliver = async (): Promise<number> => {
      const events = eventsOf(await origin.cli('send', release, '--to', 'all', '--no-here', '--dest', 'release', '--json'))
      const last = events.at(-1)
      assert.ok(last?.event === 'done', JSON.stringify(last))
      return last.delivery.sentBytes
    }
    assert.ok((await deliver()) > files * 48 * 1024)
    await cluster.file('release/f7', sampleBytes('changed', 48 * 1024))
    const sent = await deliver()
    assert.ok(sent < 4 * MIB, `${sent} bytes were sent again`)
  })

  await t.test(variation('a host whose port blocks multicast gets the file from its neighbours, not from the sender'), async () => {
    lan.multicastFlood(3, false)
    await reaches(origin, RECEIVERS - 1)
    // Until the session has begun, the sender also sends to h3 directly. The file is large enough that those few MiB hardly count.
    const bytes = sampleBytes('blocked', 32 * MIB)
    const { receipts, copies } = await send('blocked.bin', bytes, [h1, h2, h4])
    for (const [name, receipt] of receipts) {
      if (name === 'h3') assert.equal(receipt.multicastBytes, 0)
      else assertMostly(receipt, bytes)
    }
    assert.ok(copies < 1.4, `${copies} copies`)
  })

  await t.test(variation("--rate limits each host's uplink, counting multicast and swarm traffic together"), async () => {
    lan.multicastFlood(3, false)
    await reaches(origin, RECEIVERS - 1)
    const file = await cluster.file('rated.bin', sampleBytes('rated', 12 * MIB))
    const before = lan.counters()
    const begunAt = performance.now()
    const { code, stderr } = await origin.cli('send', file, '--to', 'all', '--no-here', '--dest', 'rated.bin', '--rate', '16mbit')
    const seconds = (performance.now() - begunAt) / 1000
    assert.equal(code, 0, stderr)
    const after = lan.counters()
    const rates = agents.map((_, host) => (8 * (after[`h${host}`]!.tx - before[`h${host}`]!.tx)) / 1e6 / seconds)
    t.diagnostic(`${seconds.toFixed(1)} s; Mbit/s sent: ${rates.map((rate) => rate.toFixed(1)).join(', ')}`)
    // The rate is that of the chunks: headers and gossip come on top.
    for (const rate of rates) assert.ok(rate < 1.15 * 16, `${rate} Mbit/s`)
    lan.multicastFlood(3, true)
    await reaches(origin, RECEIVERS)
  })

  await t.test(
    variation('when a port blocks multicast mid-transfer, its host goes on by the swarm and the others by multicast'),
    async () => {
      const bytes = sampleBytes('middle', 8 * MIB)
      const { receipts } = await send('middle.bin', bytes, receivers, () => Promise.resolve(lan.multicastFlood(3, false)))
      for (const [name, receipt] of receipts) {
        const { multicastBytes = 0 } = receipt
        if (name === 'h3') assert.ok(multicastBytes > 0 && multicastBytes < bytes.length, `${multicastBytes} bytes`)
        else assertMostly(receipt, bytes)
      }
      lan.multicastFlood(3, true)
      await reaches(origin, RECEIVERS)
    },
  )

  await t.test(variation('two senders at once'), async () => {
    await reaches(h4, RECEIVERS)
    const senders = [origin, h4]
    const limit = (rate: string) => Promise.all(senders.map((sender) => limitUpload(sender, rate)))
    const groupsAt = (host: number): number =>
      new Set(lan.udpSockets(host).flatMap(({ address }) => (isSessionGroup(address) ? address : []))).size
    const sentBytes = async (sender: Agent): Promise<number> => (await metricsOf(sender)).get('polycast_multicast_sent_bytes_total')!
    const expulsions = (sender: Agent): LogLine[] => sender.logged('a receiver was expelled')
    const earlier = senders.map((sender) => expulsions(sender).length)
    const sentBefore = await Promise.all(senders.map(sentBytes))
    // A receiver that joins late gets the earlier chunks by the swarm. So the senders crawl until all are in both sessions, and only the
    // bytes from then on count.
    await limit(CRAWL)
    const sendings = await Promise.all(senders.map((sender) => Sending.begin(cluster, sender, `from-${sender.name}.bin`, 8 * MIB)))
    await until('all have joined', () => agents.every((agent, host) => groupsAt(host) >= (senders.includes(agent) ? 1 : 2)))
    const sentEarly = await Promise.all(senders.map(async (sender, at) => (await sentBytes(sender)) - sentBefore[at]!))
    await limit('0')
    for (const [at, sender] of senders.entries()) {
      const sending = sendings[at]!
      const receipts = await sending.receipts(agents.filter((agent) => agent !== sender))
      // Both sessions begin at the rate of a whole link, so the ports overflow. The receiver that loses the most may be expelled for that.
      const expelled = new Set(
        expulsions(sender)
          .slice(earlier[at])
          .map(({ member }) => member),
      )
      assert.ok(expelled.size <= 1, JSON.stringify(expulsions(sender)))
      for (const receipt of receipts.values())
        if (!expelled.has(receipt.member)) assertMostly(receipt, sending.bytes.subarray(sentEarly[at]))
    }
  })

  await t.test(variation('a content that several nodes get at the same time'), async () => {
    const bytes = sampleBytes('got', 8 * MIB)
    const source = await cluster.file('got.bin', bytes)
    const { stdout } = await origin.cli('get', `file://${source}`, '--json')
    const { contentId } = (JSON.parse(stdout.trim().split('\n').at(-1)!) as { result: { contentId: string } }).result
    const before = sentByOrigin()
    const sessions = origin.logged('a multicast session: receivers were invited').length
    const outputs = receivers.map((receiver) => path.join(path.dirname(receiver.dataDirectory), `got-${receiver.name}.bin`))
    // The commands start at different times. The origin crawls, so that the first has not finished when the others begin.
    await limitUpload(origin, CRAWL)
    const gets = Promise.all(receivers.map((receiver, i) => receiver.cli('get', contentId, '--output', outputs[i]!, '--json')))
    await until('a session begins', () => origin.logged('a multicast session: receivers were invited').length > sessions)
    await limitUpload(origin, '0')
    for (const [i, { code, stderr }] of (await gets).entries()) {
      assert.equal(code, 0, stderr)
      assert.equal(await hashOf(outputs[i]!), sha256(bytes))
    }
    const copies = (sentByOrigin() - before) / bytes.length
    t.diagnostic(`${copies.toFixed(2)} copies`)
  })

  await t.test(variation('a receiver that is killed and starts again keeps what it had'), async () => {
    const bytes = sampleBytes('killed', 12 * MIB)
    let had = 0
    const { receipts } = await send('killed.bin', bytes, receivers, async () => {
      // The sender crawls until the kill, so that the delivery cannot end first, and the earlier chunks are on the disk.
      await begun(h2, 6 * MIB)
      await h2.end('SIGKILL')
      await h2.start()
      had = await partialBytes(h2)
    })
    t.diagnostic(`it had ${had} bytes`)
    assert.ok(receipts.get('h2')!.receivedBytes < bytes.length - 4 * MIB, `${receipts.get('h2')!.receivedBytes} bytes received again`)
    await reaches(origin, RECEIVERS)
  })

  // This comes late, because the first loss turns segmentation offload off, and TCP costs more CPU from then on.
  await t.test('with 2 % and 10 % packet loss, the file arrives intact and repairs cost little', async () => {
    for (const [percent, most] of [
      [2, 1.35],
      [10, 1.8],
    ] as const) {
      lan.testbed('loss', 'all', String(percent))
      const { copies } = await send(`loss-${percent}.bin`, sampleBytes(`loss ${percent}`, 12 * MIB), receivers)
      assert.ok(copies < most, `${copies} copies at ${percent} %`)
    }
    lan.testbed('loss', 'all', '0')
    await reaches(origin, RECEIVERS)
  })

  await t.test(variation('when the sender is killed, the receivers get the missing chunks from each other'), async () => {
    lan.multicastFlood(3, false)
    await reaches(origin, RECEIVERS - 1)
    const bytes = sampleBytes('orphans', 8 * MIB)
    // h3 is slowed down, so that it still lacks most of the file when the others have all of it.
    lan.rate(3, '8mbit')
    const sending = await Sending.begin(cluster, origin, 'orphans.bin', bytes)
    await until('those that are reached have it', async () => (await hashOf(h2.received('orphans.bin')).catch(() => '')) === sha256(bytes))
    await origin.end('SIGKILL')
    sending.kill('SIGKILL')
    await sending.result
    lan.rate(3, '100mbit')
    for (const receiver of receivers) {
      await until(`${receiver.name} has it`, async () => (await hashOf(receiver.received('orphans.bin')).catch(() => '')) === sha256(bytes))
    }
    lan.multicastFlood(3, true)
  })
})
