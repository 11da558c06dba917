import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bed } from '../orders/testing/test-bed.ts'
import { fail } from '../../../system/errors.ts'
import { contentOn, NEVER } from '../catalog/testing/catalog-bed.ts'

test('replicas fetch and pin a content, and one that fails is replaced', async (t) => {
  const seeds = ['seed1', 'seed2', 'seed3']
  const bed = await Bed.open(t, [...seeds, 'n1', 'n2'])
  const id = await contentOn(bed, 'n1')
  const { pins } = bed.of('n2')
  const pinnedOn = async (): Promise<string[]> => {
    const found = await Promise.all(seeds.map((seed) => bed.node(seed).content(id)))
    return seeds.filter((_, index) => found[index]?.pinned === true && found[index].state === 'complete')
  }
  const { members } = await pins.pin(id, 2, NEVER)
  assert.equal(members.length, 2)
  assert.deepEqual(await bed.of('seed1').pins.pin(id, 2, NEVER), { contentId: id, members })
  assert.deepEqual(await pinnedOn(), members)
  await pins.unpin(id, NEVER)
  assert.deepEqual(await pinnedOn(), [])

  const full = members[0]!
  bed.node(full).onCall('content.pin', () => Promise.reject(fail('no-space', { path: '/data' })))
  await pins.pin(id, 2, NEVER)
  assert.deepEqual(
    await pinnedOn(),
    seeds.filter((seed) => seed !== full),
  )
  await assert.rejects(pins.pin(id, 4, NEVER), { code: 'too-few-copies', message: new RegExp(`^2 of 4 .*3 live replicas; ${full}: `) })
})
