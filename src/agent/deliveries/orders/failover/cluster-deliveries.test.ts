import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bed } from '../testing/test-bed.ts'

test('a standby is asked for the address of its API once, and again after it has restarted', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2'])
  let port = 1000
  bed.apiPlace = () => ({ host: 'member', port: ++port, isTls: false })
  const ports = async () => (await bed.awaited(bed.of('seed1').cluster.apisOf('0123456789abcdef'))).map((url) => new URL(url).port)
  assert.deepEqual([await ports(), await ports()], [['1001'], ['1001']])
  bed.kill('seed2')
  await bed.start('seed2', { role: 'seed' })
  assert.deepEqual(await ports(), ['1002'])
})
