/** Keeps code and spec in step: the code makes exactly the vectors of docs/specs/13-differences.md, and accepts them. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { sectionsOf } from '../../../core/differences/testing/blob-fixture.ts'
import { tarOf } from '../../../core/differences/testing/tar-fixture.ts'
import { applyDifference } from './apply-difference.ts'
import { makeDifference } from './make-difference.ts'

const spec = readFileSync(join(import.meta.dirname, '../../../../docs/specs/13-differences.md'), 'utf8')
const OLDER = Buffer.from(/^\| blob \| `(?<hex>[0-9a-f]+)` \|$/m.exec(spec)!.groups!['hex']!, 'hex')
const DIFFERENCE = Buffer.from(/^ {4}(?<hex>50434401[0-9a-f]+)$/m.exec(spec)!.groups!['hex']!, 'hex')
const NEWER = 'one layer, and one more layer, as it is now\n'

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, undefined> {
  yield bytes
}

test('§3: the streams of a layer', () => {
  const sections = sectionsOf(OLDER)
  assert.ok(Array.isArray(sections) && sections.length === 1)
  const streams = sections[0]!.streams.map((bytes) => Buffer.from(bytes).toString('hex')).filter((hex) => hex !== '')
  const rows = [...spec.matchAll(/^\| (?:literals of headers|matches of headers|blocks|wrap) \| `(?<hex>[0-9a-f]+)` \|$/gm)]
  assert.deepEqual(
    streams,
    rows.map(({ groups }) => groups!['hex']),
  )
})

test('§5: a difference', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'polycast-layers-'))
  const scratch = { directory, keepFreeBytes: 0 }
  try {
    const pieces = []
    for await (const { bytes } of applyDifference(once(OLDER), once(DIFFERENCE), { blobBytes: 56, scratch })) pieces.push(bytes)
    const newer = Buffer.concat(pieces)
    assert.equal(gunzipSync(newer).toString(), NEWER)
    const made = []
    for await (const bytes of makeDifference(once(OLDER), once(newer), { maxBytes: 1000, scratch })) made.push(bytes)
    assert.equal(Buffer.concat(made).toString('hex'), DIFFERENCE.toString('hex'))
  } finally {
    rmSync(directory, { recursive: true })
  }
})

test('§7: a difference to a plain tar', async (t) => {
  const scratch = { directory: mkdtempSync(join(tmpdir(), 'polycast-layers-')), keepFreeBytes: 0 }
  t.after(() => rmSync(scratch.directory, { recursive: true }))
  const difference = /^ {4}(?<hex>50435401[0-9a-f]+)$/m.exec(spec)!.groups!['hex']!
  const older = tarOf([{ name: 'a', bytes: gunzipSync(OLDER), time: 0 }])
  const newer = tarOf([{ name: 'a', bytes: Buffer.from(NEWER), time: 1 }])
  assert.equal((await buffer(makeDifference(once(older), once(newer), { maxBytes: 1000, scratch }))).toString('hex'), difference)
  const pieces = []
  for await (const piece of applyDifference(once(older), once(Buffer.from(difference, 'hex')), { blobBytes: 2048, scratch }))
    pieces.push(piece)
  assert.deepEqual(pieces, [{ offset: 0, bytes: newer }])
})
