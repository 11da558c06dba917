/** Agents that know their cluster from before: nobody tells them an address to join. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, until, type Agent } from '../testing/cluster.ts'

/** Two machines that knew each other, and lost their power at the same time. */
async function lostTogether(cluster: Cluster): Promise<[Agent, Agent]> {
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2')
  assert.equal((await n2.cli('join', n1.gossip)).code, 0)
  await cluster.joined(n1, n2)
  await Promise.all([n1.end('SIGKILL'), n2.end('SIGKILL')])
  return [n1, n2]
}

test('a machine that is switched off goes back to its cluster at the next start; one that was told to leave does not', async (t) => {
  const cluster = await Cluster.open(t)
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2')
  assert.equal((await n2.cli('join', n1.gossip)).code, 0)
  await cluster.joined(n1, n2)
  await n2.end('SIGTERM')
  await until('n1 has heard that n2 left', async () => (await n1.members()).some(({ name, status }) => name === 'n2' && status === 'left'))
  await n2.start()
  await cluster.joined(n1, n2)

  assert.equal((await n2.cli('leave')).code, 0)
  await n2.exited()
  const rejoined = n2.logged('went back to the members').length
  await n2.start()
  assert.deepEqual(
    (await n2.members()).map(({ name }) => name),
    ['n2'],
  )
  assert.equal(n2.logged('went back to the members').length, rejoined)
})

test('the first machine that is back after a power failure waits for the others', async (t) => {
  const cluster = await Cluster.open(t)
  const [n1, n2] = await lostTogether(cluster)
  await n2.start()
  await until('n2 has asked in vain', () => n2.logged('none of the previously known').length > 0)
  await n2.end('SIGKILL')
  await n2.start()
  // This one knows nobody any more.
  rmSync(path.join(n1.dataDirectory, 'gossip/snapshot'))
  await n1.start()
  await cluster.joined(n1, n2)
})

test('a machine that is sent to another cluster forgets the first one, and the two stay apart', async (t) => {
  const cluster = await Cluster.open(t)
  const [a, b] = [await cluster.start('a'), await cluster.start('b')]
  const dataDirectory = path.join(cluster.directory, 'data-n1')
  const n1 = await cluster.start('n1', { dataDirectory, join: [a] })
  await cluster.joined(a, n1)
  await n1.end('SIGTERM')
  const moved = await cluster.start('n1', { dataDirectory, join: [b] })
  await cluster.joined(b, moved)
  await until('the move is logged', () => moved.logged('another cluster than before').length > 0)
  assert.deepEqual(
    (await b.members()).map(({ name }) => name),
    ['b', 'n1'],
  )
})

test('a machine that comes back joins nobody who has the address of a former member by now', async (t) => {
  const cluster = await Cluster.open(t)
  const [n1, n2] = await lostTogether(cluster)
  const stranger = await cluster.start('stranger', { address: n1.address, flags: ['--gossip-port', n1.gossip.split(':').at(-1)!] })
  await n2.start()
  await until('n2 has asked in vain', () => n2.logged('none of the previously known').length > 0)
  for (const agent of [n2, stranger])
    assert.deepEqual(
      (await agent.members()).map(({ name }) => name),
      [agent.name],
    )
})
