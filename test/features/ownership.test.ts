/** The ownership of files: a delivered one belongs to its machine, a sent one to its sender, and neither is kept twice. */
import assert from 'node:assert/strict'
import { appendFile, open, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { serve, UnrulyServer } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, MIB, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

/** Bytes of disk that the store of an agent takes. */
async function storeBytes(agent: Agent): Promise<number> {
  let bytes = 0
  for (const { id, path: at } of await agent.contents()) {
    const data = path.join(agent.dataDirectory, 'contents')
    if (at.startsWith(data)) bytes += (await stat(at)).blocks * 512
    assert.match(id, /^[0-9a-f]{64}$/)
  }
  return bytes
}

/** A delivery that somebody waits for: its file is read where it lies. Gives how it ended. */
async function sendAndWait(sender: Agent, file: string, dest: string, meanwhile: () => Promise<unknown>): Promise<DeliveryInfo> {
  const sending = sender.startCli('send', file, '--to', 'all', '--no-here', '--dest', dest, '--id', dest, '--json')
  const current = async (): Promise<DeliveryInfo | undefined> =>
    (await sender.api<{ deliveries: DeliveryInfo[] }>('GET', '/v1/deliveries')).deliveries.find(({ id }) => id === dest)
  await until('the whole file was read', async () => (await current())?.contentId !== undefined)
  await meanwhile()
  await sending.result
  return (await current())!
}

/** Writes into a file here and there, as a program does that works in it. */
async function editInPlace(file: string): Promise<void> {
  const handle = await open(file, 'r+')
  const { size } = await handle.stat()
  for (let at = 0; at < size; at += MIB) await handle.write('edited in place', at)
  await handle.close()
}

test('a sender and a member', async (all) => {
  const cluster = await Cluster.open(all)
  const [sender, member] = (await cluster.startAll(['s', 'n1'])) as [Agent, Agent]

  await all.test(variation('a delivered file is the one copy on its machine, and a sent one on its own'), async () => {
    const bytes = sampleBytes('one', 8 * MIB)
    const file = await cluster.file('app.bin', bytes)
    const sent = await sender.send(file, { selector: 'all', dest: 'app.bin' })
    assert.equal(sent.state, 'done', JSON.stringify(sent.error))
    assert.equal((await stat(member.received('app.bin'))).nlink, 1)
    assert.deepEqual([await storeBytes(sender), await storeBytes(member)], [0, 0])
    // Each still gives it to others.
    const late = await cluster.start('late', { join: [sender] })
    await cluster.joined(sender, member, late)
    await rm(file)
    const id = sent.contentId ?? ''
    const got = await late.get(id, { output: path.join(cluster.directory, 'late.bin') })
    assert.equal(got.state, 'done', JSON.stringify(got.error))
    assert.equal(await hashOf(path.join(cluster.directory, 'late.bin')), sha256(bytes))
    await late.end('SIGTERM')
  })

  await all.test(variation('local changes to a delivered file survive restarts and further deliveries of the same bytes'), async () => {
    const file = await cluster.file('journal', Buffer.from('created 2026\n'))
    const deliver = async (dest: string): Promise<void> => {
      const delivery = await sender.send(file, { selector: 'name=n1', dest })
      assert.equal(delivery.state, 'done', JSON.stringify(receiptOf(delivery, 'n1').error))
    }
    await deliver('a')
    await appendFile(member.received('a'), 'order 4711 paid\n')
    await deliver('b')
    assert.equal(await readFile(member.received('b'), 'utf8'), 'created 2026\n')
    await member.end('SIGKILL')
    await member.start()
    await cluster.joined(sender, member)
    assert.equal(await readFile(member.received('a'), 'utf8'), 'created 2026\norder 4711 paid\n')
    // All copies are changed: the same bytes come over the network again, as often as they are ordered.
    for (const dest of ['a', 'b', 'a']) {
      await writeFile(member.received('a'), 'edited')
      await writeFile(member.received('b'), 'edited too')
      await deliver(dest)
      assert.equal(await readFile(member.received(dest), 'utf8'), 'created 2026\n')
      assert.match(await readFile(member.received(dest === 'a' ? 'b' : 'a'), 'utf8'), /^edited/)
    }
  })

  await all.test('a removed file is delivered again, even from a source of unknown length', async (t) => {
    const server = await UnrulyServer.start()
    t.after(() => server.close())
    const bytes = Buffer.from('hello\n')
    server.on('/long', serve({ bytes }))
    server.on('/endless', serve({ bytes, announced: 'none' }))
    // The same bytes make another content if their length is known beforehand. Each content notices changes to the other's file.
    for (const [dest, url] of Object.entries({ p: '/long', q: '/endless', r: '/endless', s: '/long', t: '/endless' })) {
      const delivery = await sender.send(server.url(url).href, { selector: 'name=n1', dest })
      assert.equal(delivery.state, 'done', JSON.stringify(receiptOf(delivery, 'n1').error))
      assert.deepEqual(await readFile(member.received(dest)), bytes)
      await rm(member.received(dest))
    }
  })

  await all.test(variation('a delivered file that was removed comes back, and each delivery counts its own bytes alone'), async () => {
    const bytes = sampleBytes('removed', 2 * MIB)
    const file = await cluster.file('removed.bin', bytes)
    const deliver = async (dest: string): Promise<[received: number, sent: number]> => {
      const delivery = await sender.send(file, { selector: 'name=n1', dest })
      assert.equal(await hashOf(member.received(dest)), sha256(bytes))
      return [receiptOf(delivery, 'n1').receivedBytes, delivery.sentBytes]
    }
    await deliver('x')
    await rm(member.received('x'))
    assert.equal((await deliver('x'))[0], bytes.length)
    for (const dest of ['x', 'y']) assert.deepEqual(await deliver(dest), [0, 0])
  })

  await all.test(
    variation('a content that is being delivered is in use, and all receivers of a file that is edited meanwhile get the same version'),
    async () => {
      const before = sampleBytes('before', 3 * MIB)
      const file = await cluster.file('disk.img', before)
      const sending = sender.startCli(
        'send',
        file,
        '--to',
        'name=n1,name=later',
        '--dest',
        'disk.img',
        '--timeout',
        '10m',
        '--allow',
        'selector-unmatched',
      )
      await until('one has it', () => sending.printed().includes('n1: done'))
      const content = (await sender.contents()).find(({ name }) => name === 'disk.img')
      const { code, stderr } = await sender.cli('content', 'rm', content!.id)
      assert.equal(code, 1)
      assert.match(stderr, /is in use/)
      await editInPlace(file)
      const late = await cluster.start('later', { join: [sender] })
      const result = await sending.result
      assert.equal(result.code, 0, result.stderr)
      for (const agent of [member, late]) assert.equal(await hashOf(agent.received('disk.img')), sha256(before), agent.name)
    },
  )
})

test(variation('a slow sender and a member'), async (all) => {
  const cluster = await Cluster.open(all)
  const [sender, member] = await cluster.slowPair('1MiB')

  await all.test('a file that is replaced while it is sent arrives as it was', async () => {
    const bytes = sampleBytes('before', 6 * MIB)
    const file = await cluster.file('replaced.bin', bytes)
    const next = await cluster.file('next.bin', sampleBytes('after', 6 * MIB))
    const delivery = await sendAndWait(sender, file, 'replaced.bin', () => rename(next, file))
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.error))
    assert.equal(await hashOf(member.received('replaced.bin')), sha256(bytes))
  })

  await all.test('of a file that is written to while it is sent, no mixture of two versions arrives', async () => {
    const before = sampleBytes('edited', 6 * MIB)
    const file = await cluster.file('disk.img', before)
    const delivery = await sendAndWait(sender, file, 'disk.img', () => editInPlace(file))
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.error))
    const arrived = await hashOf(member.received('disk.img'))
    assert.ok([sha256(before), await hashOf(file)].includes(arrived), 'it is neither the old version nor the new one')
  })
})
