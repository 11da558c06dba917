import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Random } from '../../../core/lib/random.ts'
import { piecesOf } from './pieces.ts'

const MIB = 1024 * 1024
const BYTES = Buffer.from(Uint32Array.from({ length: 6 * MIB }, (_, i) => i).buffer)

test('pieces make up their range, whatever ends are found and in whatever order reads end', async () => {
  const random = new Random('pieces')
  for (let round = 0; round < 40; round++) {
    const from = random.below(BYTES.length)
    const to = round % 2 === 0 ? Infinity : from + random.below(BYTES.length - from)
    const read = async (offset: number, length: number): Promise<Uint8Array> => {
      for (let turns = random.below(4); turns > 0; turns--) await turn()
      return BYTES.subarray(offset, offset + length)
    }
    const findEnds = async (offset: number): Promise<number[]> => {
      if (random.below(8) === 0) throw new Error('the content is gone')
      let end = offset
      return Array.from({ length: random.below(6) }, () => (end += 1 + random.below(2 * MIB))).filter((one) => one <= BYTES.length)
    }
    const pieces: Uint8Array[] = []
    for await (const piece of piecesOf(read, from, to, findEnds)) pieces.push(piece)
    assert.ok(Buffer.concat(pieces).equals(BYTES.subarray(from, to)), `round ${round}`)
  }
})

test('several pieces are read at once only for bytes that are here, and for a user that waits', async () => {
  const mostReads = async (isHere: boolean, isUserSlow: boolean): Promise<number> => {
    let [reads, most] = [0, 0]
    const read = async (offset: number, length: number): Promise<Uint8Array> => {
      most = Math.max(most, ++reads)
      await turn()
      reads--
      return BYTES.subarray(offset, offset + length)
    }
    for await (const _ of piecesOf(read, 0, BYTES.length, async (offset) => (isHere ? [offset + MIB] : []))) {
      if (isUserSlow) await turn().then(turn)
    }
    return most
  }
  assert.deepEqual([await mostReads(true, false), await mostReads(true, true), await mostReads(false, false)], [8, 1, 1])
})
