/** Several orders for one place: the last one wins, regardless of their durations and of the earlier content. */
import assert from 'node:assert/strict'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, MIB, receiptOf, sampleBytes, until } from '../testing/cluster.ts'

test('a slow sender and a member', async (all) => {
  const cluster = await Cluster.open(all)
  const [sender, member] = await cluster.slowPair('2MiB')

  await all.test('a version that is ordered again after others is the one that is there', async () => {
    const versions = [await cluster.file('v1', Buffer.from('1')), await cluster.file('v2', Buffer.from('2'))]
    const ids: string[] = []
    for (const index of [0, 1, 0, 1, 0]) ids.push((await sender.begin(versions[index]!, { selector: 'all', dest: 'app' })).id)
    const last = await sender.ended(ids.at(-1)!)
    assert.equal(last.state, 'done', JSON.stringify(last))
    for (const id of ids) await sender.ended(id)
    assert.equal(await readFile(member.received('app'), 'utf8'), '1')
  })

  await all.test('a file waits for the directory that it goes into, where that is on its way', async () => {
    await cluster.file('site/conf/app', Buffer.from('old'))
    await cluster.file('site/large', sampleBytes('large', 6 * MIB))
    const conf = await cluster.file('conf', Buffer.from('new'))
    const first = await sender.begin(path.join(cluster.directory, 'site'), { selector: 'all', dest: 'site' })
    await until('the directory is on its way', async () => (await sender.haveBytes(first.id, 'n1')) > 0)
    const second = await sender.send(conf, { selector: 'all', dest: 'site/conf/app' })
    assert.equal(second.state, 'done', JSON.stringify(second))
    assert.equal((await sender.ended(first.id)).state, 'done')
    assert.equal(await readFile(member.received('site/conf/app'), 'utf8'), 'new')
    const other = await sender.send(conf, { selector: 'all', dest: 'nowhere/app' })
    assert.equal(receiptOf(other, 'n1').error?.code, 'dest-missing-directory')
  })

  await all.test('a directory that comes late leaves alone what newer orders have put into it', async () => {
    await cluster.file('shop/conf/app', Buffer.from('old'))
    await cluster.file('shop/large', sampleBytes('shop', 6 * MIB))
    const conf = await cluster.file('shop.conf', Buffer.from('newer'))
    const deliver = async (source: string, dest: string): Promise<void> => {
      const delivery = await sender.send(source, { selector: 'all', dest })
      assert.equal(delivery.state, 'done', JSON.stringify(delivery))
    }
    await mkdir(member.received('shop/conf'), { recursive: true })
    const first = await sender.begin(path.join(cluster.directory, 'shop'), { selector: 'all', dest: 'shop' })
    await deliver(conf, 'shop/conf/app')
    assert.equal((await sender.ended(first.id)).state, 'done')
    const read = (name: string): Promise<string> => readFile(member.received(name), 'latin1')
    assert.equal(await read('shop/conf/app'), 'newer')
    assert.equal((await read('shop/large')).length, 6 * MIB)
    // The next order for the directory is newer than both.
    await writeFile(path.join(cluster.directory, 'shop/conf/app'), 'newest')
    await deliver(path.join(cluster.directory, 'shop'), 'shop')
    assert.equal(await read('shop/conf/app'), 'newest')
  })
})
