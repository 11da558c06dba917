import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { fail } from '../../../../system/errors.ts'
import type { StoredContent } from '../../store/contract.ts'
import { makeSample, randomBytes } from '../../store/testing/store-fixture.ts'
import { continued, type HeldPart } from './held-parts.ts'

const BYTES = randomBytes('a layer', 60_000)

interface Held {
  /** Readers cut alike, but one that began elsewhere has other chunks. */
  readonly averageBytes: number
  readonly have: readonly boolean[]
  /** Chunks that come when they are waited for. */
  readonly coming: readonly boolean[]
  /** Chunks that turn out damaged when they are read. */
  readonly damaged: readonly boolean[]
}

function partOf({ averageBytes, have, coming, damaged }: Held): HeldPart & { readonly here: Bitfield } {
  const { manifest } = makeSample(BYTES, averageBytes)
  const here = new Bitfield(manifest.knownChunks)
  const isSet = (bits: readonly boolean[], chunk: number): boolean => bits[chunk % Math.max(1, bits.length)] === true
  for (let chunk = 0; chunk < manifest.knownChunks; chunk++) if (isSet(have, chunk)) here.set(chunk)
  const readBytes = (offset: number, length: number): Promise<Uint8Array> => {
    const last = manifest.chunkAt(offset + length - 1)
    for (let chunk = manifest.chunkAt(offset); chunk <= last; chunk++) {
      assert.ok(here.has(chunk), 'only what is here is read')
      if (isSet(damaged, chunk)) return Promise.reject(fail('content-incomplete', { id: 'x', have: 0, total: 1 }))
    }
    return Promise.resolve(BYTES.subarray(offset, offset + length))
  }
  const comes = (offset: number): Promise<void> => {
    const chunk = manifest.chunkAt(offset)
    if (here.has(chunk) || !isSet(coming, chunk)) return Promise.reject(new Error('it does not come'))
    here.set(chunk)
    return Promise.resolve()
  }
  return { stored: { manifest, have: here, readBytes } as unknown as StoredContent, comes, here }
}

const bits = fc.array(fc.boolean(), { minLength: 1, maxLength: 40 })
const held: fc.Arbitrary<Held> = fc.record({ averageBytes: fc.constantFrom(512, 1024), have: bits, coming: bits, damaged: fc.constant([]) })
const damagedHeld: fc.Arbitrary<Held> = fc.record({ averageBytes: fc.constantFrom(512, 1024), have: bits, coming: bits, damaged: bits })

/** The bytes that come of the parts, and the ranges that the source was asked for. */
async function readOn(parts: readonly HeldPart[]): Promise<{ bytes: Buffer; asked: [from: number, end: number][] }> {
  const asked: [number, number][] = []
  async function* rest(offset: number, end: number): AsyncGenerator<Uint8Array, void> {
    asked.push([offset, end])
    for (let at = offset; at < end; at += 700) yield await Promise.resolve(BYTES.subarray(at, Math.min(end, at + 700)))
  }
  const pieces: Uint8Array[] = []
  for await (const piece of continued({ parts, totalBytes: BYTES.length, rest })) pieces.push(Uint8Array.from(piece))
  return { bytes: Buffer.concat(pieces), asked }
}

test('all bytes come in order, and none that is here is asked for again', async () => {
  await fc.assert(
    fc.property(fc.array(held, { minLength: 1, maxLength: 3 }), async (given) => {
      const parts = given.map(partOf)
      const { bytes, asked } = await readOn(parts)
      assert.ok(bytes.equals(BYTES))
      for (const [from, end] of asked)
        for (const { stored, here } of parts)
          for (let at = from; at < end; at = stored.manifest.chunkOffset(stored.manifest.chunkAt(at) + 1))
            assert.ok(!here.has(stored.manifest.chunkAt(at)), `byte ${at} was here`)
    }),
    { seed: 1, numRuns: 100 },
  )
})

test('damaged chunks come from another part, or from the source', async () => {
  await fc.assert(
    fc.property(fc.array(damagedHeld, { minLength: 1, maxLength: 3 }), async (given) => {
      assert.ok((await readOn(given.map(partOf))).bytes.equals(BYTES))
    }),
    { seed: 2, numRuns: 100 },
  )
})

test('a source that fails ends it with its error', async () => {
  const part = partOf({ averageBytes: 1024, have: [true, false], coming: [false], damaged: [] })
  const rest = (): AsyncIterable<Uint8Array> => {
    throw fail('source-not-found', { url: 'http://127.0.0.1/x', status: 404 })
  }
  const read = async (): Promise<void> => {
    for await (const piece of continued({ parts: [part], totalBytes: BYTES.length, rest })) assert.ok(piece.length > 0)
  }
  await assert.rejects(read, { code: 'source-not-found' })
})
