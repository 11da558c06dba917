/** Makes the difference between two layers, in groups that can be sent as they come (docs/specs/13-differences.md §5). */
import { brotliCompressSync, constants } from 'node:zlib'
import { DifferenceMaker } from '../../../core/differences/difference-maker.ts'
import { encodeGroupHeader, MAGIC_BYTES } from '../../../core/differences/difference-format.ts'
import { DifferenceKernel } from '../../../core/differences/difference-kernel.ts'
import { isTar, TAR_HEADER_BYTES } from '../../../core/differences/stored-tar.ts'
import { formatBytes } from '../../../core/lib/quantities.ts'
import { fail } from '../../../system/errors.ts'
import { ByteReader } from './byte-reader.ts'
import { ANY_FORM, GZIP_FORM, TAR_FORM, type DifferenceForm } from './difference-forms.ts'
import { blobSections } from './blob-sections.ts'
import { OlderBlob, type Scratch } from './older-blob.ts'

/** A group ends at this many bytes or sections. Groups are small because the receiver has to wait for a whole one. */
const GROUP_BYTES = 0x40000
const GROUP_SECTIONS = 4

/**
 * Brotli's quality. 6 packs 0.1 % better than 5 in the same time; 9 is no better and takes 20 times as long (68 MB of a Node application).
 */
const QUALITY = 6

interface Making {
  readonly maxBytes: number
  /** The inputs are bytes of any kind, and no layers. */
  readonly isAny?: boolean
  readonly scratch: Scratch
}

/**
 * Reads the beginning of the newer layer, then all of the older one, then the rest of the newer one as it arrives. Throws
 * `difference-impossible` if one of them cannot be taken apart, or if the difference exceeds `maxBytes`.
 */
export async function* makeDifference(
  older: AsyncIterable<Uint8Array>,
  newer: AsyncIterable<Uint8Array>,
  making: Making,
): AsyncGenerator<Uint8Array, void, undefined> {
  await using input = new ByteReader(newer)
  const form = making.isAny === true ? ANY_FORM : isTar(await input.peek(TAR_HEADER_BYTES)) ? TAR_FORM : GZIP_FORM
  yield* betweenBlobs(form.olderBlob(older), form.newerBlob(input.rest()), form, making)
}

async function* betweenBlobs(
  older: AsyncIterable<Uint8Array>,
  newer: AsyncIterable<Uint8Array>,
  { magic, kind, isLimitUnpacked }: DifferenceForm,
  { maxBytes, scratch }: Making,
): AsyncGenerator<Uint8Array, void, undefined> {
  const kernel = new DifferenceKernel()
  const old = new OlderBlob(older, scratch, kernel, kind)
  const sections = blobSections(newer, 'newer', new DifferenceKernel(), true, kind)
  try {
    // Begin with the newer layer: if it is no gzip, the older one need not be read.
    let next = await sections.next()
    await old.takeAll()
    const maker = new DifferenceMaker(old, kernel, kind)
    let count = 0
    let bytes = MAGIC_BYTES
    yield new Uint8Array(magic)
    for (; next.done !== true; next = await sections.next()) {
      maker.add(next.value)
      count++
      if (maker.bytes < GROUP_BYTES && count < GROUP_SECTIONS && !next.value.isLast) continue
      const unpackedBytes = maker.bytes
      const group = packed(maker.take())
      count = 0
      bytes += isLimitUnpacked ? unpackedBytes : group.length
      if (bytes > maxBytes) throw fail('difference-impossible', { reason: `it takes more than ${formatBytes(maxBytes)}` })
      yield group
    }
  } finally {
    await old.close()
    await sections.return()
  }
}

function packed(parts: readonly Uint8Array[]): Uint8Array {
  const packedParts = parts.map((part) => {
    if (part.length === 0) return part
    const bytes = brotliCompressSync(part, {
      params: { [constants.BROTLI_PARAM_QUALITY]: QUALITY, [constants.BROTLI_PARAM_SIZE_HINT]: part.length },
    })
    return bytes.length < part.length ? bytes : part
  })
  const sizes = parts.map(({ length }, i) => ({ plainBytes: length, packedBytes: (packedParts[i] as Uint8Array).length }))
  return new Uint8Array(Buffer.concat([encodeGroupHeader(sizes), ...packedParts]))
}
