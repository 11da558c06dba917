/** Today's agent opens the data directories that released versions have left (test/testing/recorded-directory.ts). */
import assert from 'node:assert/strict'
import { appendFileSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { Ledger } from '#src/agent/deliveries/orders/ledger/ledger.js'
import { Cluster, receiptOf } from '../testing/cluster.ts'
import { heldBy, LISTING, restore, TESTDATA } from '../testing/recorded-directory.ts'

test('the deliveries and pinned contents of each release are there', async (t) => {
  const cluster = await Cluster.open(t)
  for (const recording of readdirSync(path.join(TESTDATA, 'releases')))
    await t.test(recording, async () => {
      const dataDirectory = path.join(cluster.directory, recording)
      restore(path.join(TESTDATA, 'releases', recording), dataDirectory)
      const agent = await cluster.start('recorded', { dataDirectory })
      assert.deepEqual(await heldBy(agent), JSON.parse(readFileSync(path.join(dataDirectory, LISTING), 'utf8')))
      await agent.end('SIGTERM')
      const ledger = await Ledger.open(path.join(dataDirectory, 'catalog'))
      await ledger.close()
      const times = [...ledger.orders.values().map(({ givenAt }) => givenAt), ...ledger.inbounds.values().map(({ endedAt }) => endedAt)]
      assert.deepEqual(times.map(Number.isFinite), [true, true])
    })
})

/** The file that was on its way. */
function table(): string {
  let text = ''
  for (let row = 0; text.length < 120_000; row++) text += `row ${row} of the table, ${(row * 2654435761) % 4294967296}\n`
  return text
}

test('after a kill of 0.1 in a delivery, the chunks that had arrived are there, and delivered files belong to the machine', async (t) => {
  const cluster = await Cluster.open(t)
  const dataDirectory = path.join(cluster.directory, 'old')
  restore(path.join(TESTDATA, 'format-1.txt'), dataDirectory)
  const config = path.join(dataDirectory, 'files/app.conf')
  appendFileSync(config, 'mine=1\n')
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { dataDirectory, join: [n1] })
  await cluster.joined(n1, n2)

  const found = (await n2.contents()).map(({ name, state, pinned }) => `${name} ${state}${pinned ? ' pinned' : ''}`)
  assert.deepEqual(found.toSorted(), ['app.conf complete pinned', 'site complete', 'table.csv partial'])

  const file = await cluster.file('table.csv', Buffer.from(table()))
  const rest = receiptOf(await n1.send(file, { selector: 'name=n2', dest: 'table.csv' }), 'n2')
  assert.equal(rest.status, 'done')
  assert.ok(rest.receivedBytes < rest.totalBytes, 'only what was missing came')
  assert.equal(readFileSync(n2.received('table.csv'), 'utf8'), table())

  const same = await cluster.file('app.conf', Buffer.from('limit=10\nport=80\n'))
  const again = receiptOf(await n1.send(same, { selector: 'name=n2', dest: 'other.conf' }), 'n2')
  assert.equal(again.status, 'done')
  assert.equal(readFileSync(n2.received('other.conf'), 'utf8'), 'limit=10\nport=80\n')
  assert.equal(readFileSync(config, 'utf8'), 'limit=10\nport=80\nmine=1\n')
  assert.equal(statSync(config).nlink, 1)
})
