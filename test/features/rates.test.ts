/** Limits that change while something is being sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MIB, sampleBytes, type Agent } from '../testing/cluster.ts'

test('a transfer that would take a quarter of an hour is over soon after its limit was lifted', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender] = (await cluster.startAll(['s', 'n1'], () => ({ flags: ['--upload-rate', '20kB'] }))) as [Agent]
  const { id } = await sender.begin(await cluster.file('big', sampleBytes('slow', 20 * MIB)), { selector: 'all', dest: 'big' })
  const changed = await sender.cli('rate', '--upload', '0', '--json')
  assert.deepEqual(JSON.parse(changed.stdout), { upload: 0, download: 0 })
  assert.equal((await sender.ended(id)).state, 'done')
})

test(variation('the --rate of a delivery also limits its relaying receivers, and does not slow other deliveries'), async (t) => {
  const cluster = await Cluster.open(t)
  const agents = (await cluster.startAll(['s', 'n1', 'n2', 'n3'])) as [Agent, Agent, Agent, Agent]
  const [sender] = agents
  const large = await cluster.file('large', sampleBytes('limited', 60 * MIB))
  const ordered = await sender.cli(
    'send',
    large,
    '--to',
    'all',
    '--no-here',
    '--rate',
    '1mbit',
    '--dest',
    'large',
    '--id',
    'slow',
    '--detach',
  )
  assert.equal(ordered.code, 0, ordered.stderr)
  const other = await sender.send(await cluster.file('other', sampleBytes('unlimited', 5 * MIB)), { selector: 'all', dest: 'other' })
  assert.equal(other.state, 'done')
  const slow = await sender.delivery('slow')
  assert.equal(slow.state, 'running')
  assert.equal(slow.rateBytesPerSec, 125_000)
  assert.match((await sender.cli('delivery', 'show', 'slow')).stdout, /at most 122 KiB\/s from each machine/)
  // Without the limit, the whole file would have been sent by now.
  assert.ok(slow.sentBytes < 20 * MIB, `${slow.sentBytes} bytes were sent`)
  await sender.cli('delivery', 'cancel', 'slow')

  await t.test('an invalid rate is refused with a message that says which values are valid', async () => {
    const file = await cluster.file('a', Buffer.from('a'))
    for (const [rate, said] of [
      ['fast', /--rate fast: write bytes per second, .* or bits as 50mbit/],
      ['100', /16384 is the least, or 0 for no limit/],
    ] as const) {
      const refused = await sender.cli('send', file, '--to', 'all', '--rate', rate)
      assert.notEqual(refused.code, 0)
      assert.match(refused.stderr, said)
    }
    assert.equal((await sender.cli('send', file, '--to', 'all', '--rate', '0')).code, 0)
  })
})

test(variation('offsite-rate slows only the transfers between zones, at the sender or at the receiver'), async (t) => {
  const cluster = await Cluster.open(t)
  const flags = (name: string): string[] => [
    '--tag',
    `zone=${name === 'far' ? 'b' : 'a'}`,
    '--offsite-rate',
    '00:00,20kB:off 12:00,21kB:off',
  ]
  const [sender, , far] = (await cluster.startAll(['s', 'near', 'far'], (name) => ({ flags: flags(name) }))) as [Agent, Agent, Agent]
  for (const limited of [sender, far]) {
    if (limited === far) await far.cli('rate', '--offsite', '20kB')
    const file = (name: string): Promise<string> => cluster.file(name + limited.name, sampleBytes(name + limited.name, 8 * MIB))
    const { id } = await sender.begin(await file('far'), { selector: 'zone=b', dest: 'big' })
    assert.equal((await sender.send(await file('near'), { selector: 'zone=a', dest: 'big' })).state, 'done')
    assert.equal((await sender.delivery(id)).state, 'running')
    await limited.cli('rate', '--offsite', 'off')
    assert.equal((await sender.ended(id)).state, 'done')
  }
})
