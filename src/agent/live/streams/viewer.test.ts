import assert from 'node:assert/strict'
import test from 'node:test'
import type { Batch } from '../../../core/live/batch.ts'
import { encodePiece } from '../../../core/live/piece.ts'
import { Listeners } from '../../../system/listeners.ts'
import { turns } from '../../../system/testing/test-time.ts'
import type { Listed } from '../chains/chain-directory.ts'
import type { Chains } from '../chains/chains.ts'
import { Viewer } from './viewer.ts'

/**
 * A live chain with a piece for each letter: B begins a source, K has a key frame, p has none, L comes too late, E is the end,
 * and - is gone. A viewer finds its place at `newest`.
 */
function chainOf(epoch: string, letters: string, newest = 0) {
  const batches = letters.split('').map((letter, number): Batch | undefined => {
    const flags = { isBreak: letter === 'B', isEnd: letter === 'E' }
    const body = encodePiece({ ...flags, mediaMs: 0, tables: new Uint8Array(0), packets: Buffer.from(letter) })
    const time = letter === 'L' ? 0 : 5000
    return letter === '-' ? undefined : { isStart: 'BK'.includes(letter), number, firstSeq: 0, count: 1, time, at: 0, ttlMs: 0, body }
  })
  const tip = { number: letters.length }
  return {
    publisher: epoch,
    tip,
    head: { name: 'cam', epoch, isLive: true, tip },
    now: () => 5000,
    watch: () => () => undefined,
    locate: () => Promise.resolve({ number: newest }),
    peek: () => undefined,
    load: (number: number) => Promise.resolve(batches.slice(number).find((batch) => batch !== undefined) ?? tip),
  }
}

/** The letters that a viewer shows of one source after the other, with ! where it has missed pieces. */
async function view(...sources: ReturnType<typeof chainOf>[]): Promise<string> {
  let seen = ''
  let live = sources[0]!
  const directory = { heads: new Listeners(), listen: () => () => undefined, find: () => [live], isUp: () => true }
  const node = { host: { directory }, copyOf: (chain: object) => chain }
  const viewer = new Viewer(node as unknown as Chains, live as unknown as Listed, {
    screen: {
      isFull: false,
      show: ({ packets }) => (seen += String.fromCharCode(...packets)),
      missed: () => (seen += '!'),
      end: () => undefined,
    },
    onSkip: () => undefined,
    onEnd: () => undefined,
  })
  for (live of sources) {
    viewer.followSource()
    await turns()
  }
  return seen.replaceAll(/!+/g, '!')
}

test('a viewer tells of pieces that it skips or that are gone, also just before the end', async () => {
  assert.equal(await view(chainOf('a', 'BpLpKpE')), 'Bp!Kp')
  assert.equal(await view(chainOf('a', 'Bp-KE')), 'Bp!K')
  assert.equal(await view(chainOf('a', 'BpLE')), 'Bp!')
  assert.equal(await view(chainOf('a', 'Bp'), chainOf('b', 'BpKpE', 2)), 'Bp!Kp')
  assert.equal(await view(chainOf('a', 'Bp-'), chainOf('b', 'BpE')), 'Bp!Bp')
})

test('a viewer has missed nothing if it begins in the middle, or if the source itself breaks off', async () => {
  assert.equal(await view(chainOf('a', 'BppKpE', 2)), 'Kp')
  assert.equal(await view(chainOf('a', 'BpBpEBpE')), 'BpBpBp')
  assert.equal(await view(chainOf('a', 'Bp'), chainOf('b', 'BpE')), 'BpBp')
})
