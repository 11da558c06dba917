/** Rebuilds a newer layer from an older one and their difference, while both still arrive (docs/specs/13-differences.md §5). */
import { brotliDecompressSync } from 'node:zlib'
import { decodeGroupHeader, MAGIC_BYTES, PART_SIZE_BYTES, PARTS } from '../../../core/differences/difference-format.ts'
import { DifferenceReader } from '../../../core/differences/difference-reader.ts'
import { DifferenceKernel } from '../../../core/differences/difference-kernel.ts'
import { equalBytes } from '../../../core/lib/bytes.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { ByteReader } from './byte-reader.ts'
import { ANY_FORM, GZIP_FORM, TAR_FORM, type BlobPiece } from './difference-forms.ts'
import { OlderBlob, type Scratch } from './older-blob.ts'

/**
 * Yields the pieces of the newer layer in order. A piece is left out if the older layer's bytes do not fit; the next one still has its
 * right offset. Throws `difference-damaged` if the input cannot be the difference between these layers, and `difference-impossible`
 * if it ends between two groups.
 *
 * @param blobBytes the length of the newer layer's blob
 */
export async function* applyDifference(
  older: AsyncIterable<Uint8Array>,
  difference: AsyncIterable<Uint8Array>,
  { blobBytes, scratch }: { readonly blobBytes: number; readonly scratch: Scratch },
): AsyncGenerator<BlobPiece, void, undefined> {
  let old: OlderBlob | undefined
  await using bytes = new ByteReader(difference)
  try {
    const beginning = await take(bytes, MAGIC_BYTES)
    const form = [GZIP_FORM, TAR_FORM, ANY_FORM].find(({ magic }) => equalBytes(magic, beginning))
    if (form === undefined) throw damaged('it does not begin as one')
    old = new OlderBlob(form.olderBlob(older), scratch, new DifferenceKernel(), form.kind)
    const reader = new DifferenceReader(old, form.comparedBytes(blobBytes), new DifferenceKernel(), form.kind)
    while (!reader.isOver) {
      if (!(await bytes.hasMore())) throw fail('difference-impossible', { reason: 'the node that was computing it gave up' })
      reader.begin(await takeGroup(bytes, PARTS[form.kind]))
      let needs = reader.next()
      if (needs === 'over') throw damaged('a group of it is empty')
      for (; needs !== 'over'; needs = reader.next()) {
        if (needs === 'damaged') throw damaged('a section of it is invalid')
        await old.reach(needs)
        const section = reader.join()
        if (section === 'damaged') throw damaged('a section of it is invalid')
        if (section.bytes !== undefined) yield form.pieceOf(section.bytes, section.offset)
      }
    }
  } finally {
    await old?.close()
  }
}

async function takeGroup(bytes: ByteReader, partCount: number): Promise<Uint8Array[]> {
  const sizes = decodeGroupHeader(await take(bytes, partCount * PART_SIZE_BYTES))
  if (sizes === undefined) throw damaged('a group of it is past its limits')
  const parts: Uint8Array[] = []
  for (const { plainBytes, packedBytes } of sizes) {
    const part = await take(bytes, packedBytes)
    parts.push(plainBytes === packedBytes ? part : unpacked(part, plainBytes))
  }
  return parts
}

function unpacked(part: Uint8Array, plainBytes: number): Uint8Array {
  try {
    const plain = brotliDecompressSync(part, { maxOutputLength: plainBytes })
    if (plain.length === plainBytes) return plain
  } catch (error) {
    throw damaged('a part of it cannot be unpacked', error)
  }
  throw damaged('a part of it is shorter than it says')
}

async function take(bytes: ByteReader, count: number): Promise<Uint8Array> {
  const taken = await bytes.take(count)
  if (taken === undefined) throw damaged('it is cut off')
  return taken
}

function damaged(reason: string, cause?: unknown): PolycastError {
  return fail('difference-damaged', { reason }, cause)
}
