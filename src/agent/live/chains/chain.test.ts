import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_TIP, type Batch } from '../../../core/live/batch.ts'
import { encodePiece } from '../../../core/live/piece.ts'
import type { ChainHost } from './chain.ts'
import type { Head } from './chain-messages.ts'
import { Replica } from './replica.ts'
import { WindowBudget } from './window.ts'

/**
 * The next segment by a copy of a stream, whose head says that it was 5 at batch 2.
 * Each character is a batch: a digit ends that segment, a dot ends none, and a space is missing.
 */
async function nextSegment(pieces: string, more: Partial<Head> = {}): Promise<number | undefined> {
  const host = { budget: new WindowBudget(), time: { now: () => 0 }, received: { swarm: 0 } } as unknown as ChainHost
  const segments = { number: 5, breaks: 0, targetSeconds: 1, batch: 2 }
  const replica = new Replica(host, 'a', { kind: 'stream', tip: EMPTY_TIP, segments, ...more } as Head)
  const batches = pieces.split('').flatMap((kind, number): Batch[] => {
    const ended = /\d/.test(kind) ? { ...segments, number: Number(kind), durationMs: 1000 } : undefined
    const body = encodePiece({ isBreak: false, isEnd: false, mediaMs: 0, tables: new Uint8Array(0), packets: new Uint8Array(0), ended })
    return kind === ' ' ? [] : [{ isStart: false, number, firstSeq: number + 1, count: 1, time: 0, at: 0, ttlMs: 0, body }]
  })
  replica.take(batches, 'swarm')
  return (await replica.nextSegment())?.number
}

test("a node tells a stream's next segment by the pieces that it holds, and does not guess", async () => {
  assert.equal(await nextSegment('4..5..6..'), 7)
  assert.equal(await nextSegment('     .6..'), 7)
  assert.equal(await nextSegment('4....'), 5)
  assert.equal(await nextSegment('     ....'), undefined)
  assert.equal(await nextSegment('', { tip: { ...EMPTY_TIP, number: 2 } }), undefined, 'it has only the head')
  assert.equal(await nextSegment('4..5', { before: { epoch: 'old', seq: 5 } }), undefined, 'a reboot may have lost pieces')
})
