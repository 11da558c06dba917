import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import type { SeedChanges } from './seed-changes.ts'
import { testSeeds } from './testing/test-seeds.ts'

/** Names that begin with `s` are seeds. `old` runs a version without these calls. */
async function open(t: TestContext, names: string[]): Promise<{ bed: RecordBed; at: Record<string, SeedChanges>; seeds: () => string[] }> {
  const bed = await RecordBed.open(t, names)
  const at: Record<string, SeedChanges> = {}
  for (const [name, node] of bed.running) at[name] = await testSeeds(bed.cluster, node)()
  return { bed, at, seeds: () => [...bed.cluster.members.values()].flatMap(({ name, isSeed }) => (isSeed ? name : [])) }
}

test('a new seed has the records when the command ends, and a second command changes nothing', async (t) => {
  const { bed, at } = await open(t, ['s1', 'n1', 'n2', 'n3', 'n4'])
  await bed.of('s1').write('name/app', [{ key: 'id', value: 1 }], { isEnough: (names) => names.length === 3 })
  const name = ['n1', 'n2', 'n3', 'n4'].find((one) => !bed.holders('name/app').includes(one))!
  assert.deepEqual(await at['s1']!.add(name), { name, isChanged: true, seeds: [name, 's1'], hasHadKey: false })
  assert.equal(await bed.onDisk(name, 'name/app', 'id'), 1)
  assert.equal((await at['s1']!.add(name)).isChanged, false)
})

test('two seeds that resign at the same moment leave a seed behind', async (t) => {
  const { at, seeds } = await open(t, ['s1', 's2'])
  const results = await Promise.allSettled([at['s1']!.remove('s1'), at['s2']!.remove('s2')])
  assert.notDeepEqual(seeds(), [])
  assert.ok(results.some((result) => result.status === 'rejected' && (result.reason as { code: string }).code === 'last-seed'))
})

test('a seed stays one if no other answers, or if its records cannot be handed over', async (t) => {
  const { bed, at, seeds } = await open(t, ['s1', 's2', 's3'])
  await bed.of('s1').write('name/app', [{ key: 'id', value: 1 }])
  bed.cut('s1', 's2')
  await assert.rejects(at['s1']!.remove('s1'), { code: 'seed-change-refused', message: /has not taken its records/ })
  bed.cut('s1', 's3')
  await assert.rejects(at['s1']!.remove('s1'), { code: 'last-seed' })
  assert.deepEqual(seeds(), ['s1', 's2', 's3'])
})

test('unknown, dead and outdated members are refused', async (t) => {
  const { bed, at } = await open(t, ['s1', 's2'])
  bed.cluster.protocols.set('old', 7)
  bed.cluster.announce(await bed.cluster.start('old'))
  await assert.rejects(at['s1']!.add('nobody'), { code: 'member-not-found' })
  await assert.rejects(at['s1']!.add('old'), { code: 'member-outdated' })
  bed.crash('s2')
  bed.cluster.setStatus('s2', 'dead')
  await assert.rejects(at['s1']!.remove('s2'), { message: /it is dead/ })
})
