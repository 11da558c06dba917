import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bitfield } from '../lib/bitfield.ts'
import { Neighbour } from './neighbour.ts'
import { pushFresh, takeNext } from './upload.ts'

test('new and old runs of a subscription go in parts, and no chunk is left out', () => {
  const have = new Bitfield(32)
  have.setRange(0, 32)
  const child = new Neighbour('child', undefined, 32)
  const subscription = { runChunks: 8, stripes: 2, mask: 1 }
  child.subscribe(subscription, undefined, 0)
  child.clearTo = 32
  pushFresh(child, subscription, 16, 8, 0)
  const sent: string[] = []
  for (let range; (range = takeNext(child, have, 32, 8, Infinity, Infinity, 3)) !== undefined;)
    sent.push(`${range.firstChunk}+${range.count}`)
  assert.deepEqual(sent, ['16+3', '19+3', '22+2', '0+3', '3+3', '6+2'])
})
