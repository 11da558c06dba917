import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import type { StoredContent } from '../../store/contract.ts'
import { ContentIo } from './content-io.ts'
import type { Link } from '../links/link.ts'
import { Payload } from '../buffers/slabs.ts'

test('chunks that a slow disk has not taken yet are read for a neighbour once it has', async () => {
  const have = new Bitfield(2)
  const disk = Buffer.alloc(2)
  const takes: (() => void)[] = []
  const stored = {
    have,
    writeNow: () => false,
    write: async (chunk: number, _count: number, [bytes]: readonly Uint8Array[]) => {
      await new Promise<void>((resolve) => takes.push(resolve))
      disk.set(bytes!, chunk)
      have.set(chunk)
    },
    read: async (chunk: number, count: number, into: Uint8Array) => {
      if (!have.hasRange(chunk, count)) throw new Error('chunks are missing')
      into.set(disk.subarray(chunk, chunk + count))
    },
  } as unknown as StoredContent
  const link = { reserve: () => () => undefined } as unknown as Link
  const io = new ContentIo(
    stored,
    (error) => assert.fail(String(error)),
    () => undefined,
  )
  for (const [chunk, byte] of [7, 8].entries()) io.write(chunk, 1, new Payload(Uint8Array.of(byte)))
  assert.equal(io.cached(0, 2), undefined, 'they came in two pieces')
  const reading = io.read(link, 0, 2, 2)
  for (const take of takes) take()
  const payload = await reading
  assert.deepEqual([...(payload?.bytes ?? [])], [7, 8])
  payload?.release()
})
