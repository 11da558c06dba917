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
  pushFresh(child, 8, 16, 8, 0)
  const sent: string[] = []
  for (let range; (range = takeNext(child, have, 32, 8, Infinity, Infinity, 3)) !== undefined;)
    sent.push(`${range.firstChunk}+${range.count}`)
  assert.deepEqual(sent, ['16+3', '19+3', '22+2', '0+3', '3+3', '6+2'])
})

test('adjacent runs go in one frame, which ends with its stride, before a chunk that the child has, and where the child has cleared', () => {
  const have = new Bitfield(64)
  have.setRange(0, 64)
  const child = new Neighbour('child', undefined, 64)
  child.subscribe({ runChunks: 16, stripes: 2, mask: 3 }, undefined, 0)
  child.clearTo = 44
  child.served.set(21)
  pushFresh(child, 4, 4, 44, 0)
  const sent: string[] = []
  for (let range; (range = takeNext(child, have, 64, 4, Infinity, Infinity, Infinity, 32)) !== undefined;)
    sent.push(`${range.firstChunk}+${range.count}`)
  assert.deepEqual(sent, ['4+12', '16+5', '22+10', '32+12', '0+4'])
})
