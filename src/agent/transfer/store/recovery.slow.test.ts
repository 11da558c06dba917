import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { Manifest } from '../../../core/content/manifest.ts'
import { sampled, sampleOf } from '../../../core/lib/testing/sampling.ts'
import { decodeRecords } from '../../../system/files/file-framing.ts'
import {
  copyDataDirectory,
  hash,
  makeAuthor,
  makeEvenSample,
  makeSample,
  openSample,
  partsOf,
  randomBytes,
  fastDirectory,
  verifySignature,
  type Sample,
} from './testing/store-fixture.ts'
import { openStore, type Store, type StoreEvent } from './store.ts'

const OPTIONS = { hash, verify: verifySignature }
const PARALLEL = 4
/** Each file is truncated at every length. In a long file, bits are flipped in only one of this many bytes. */
const FLIP_STRIDE = 5
const SHORT_BYTES = 64

/** The contents that the tests damage: a complete one, a partial one, and a growing one. */
interface Bed {
  readonly directory: string
  readonly complete: Sample
  readonly partial: Sample
  readonly growing: Sample
}

/** A data directory as a crash or a clean close leaves it. */
async function makeBed(context: TestContext, end: 'crash' | 'close'): Promise<Bed> {
  const directory = fastDirectory(context)
  const complete = makeEvenSample(randomBytes('complete', 500), 100)
  const partial = makeEvenSample(randomBytes('partial', 550), 100)
  const author = makeAuthor(256)
  const growing = { manifest: author.manifest, bytes: randomBytes('growing', 500) }
  const store = await openStore({ ...OPTIONS, directory })
  const full = await store.create(complete.manifest, { name: 'c' })
  await full.write(0, complete.manifest.knownChunks, partsOf(complete, 0, complete.manifest.knownChunks))
  fs.utimesSync(full.path, 1000, 1000) // a time that copies keep
  await full.finish()
  const half = await store.create(partial.manifest, { name: 'p' })
  await half.write(1, 2, partsOf(partial, 1, 2))
  const open = await store.create(author.manifest, { name: 'g' })
  for (let at = 0; at < 400; at += 100) {
    author.append(100, hash(growing.bytes.subarray(at, at + 100)))
    author.flush()
    await open.manifestGrew()
    await open.write(at / 100, 1, [growing.bytes.subarray(at, at + 100)])
  }
  for (const content of [half, open]) fs.utimesSync(content.path, 2000, 2000)
  if (end === 'close') {
    await store.close()
    return { directory, complete, partial, growing }
  }
  // Makes side files as a running node leaves them: closing flushes them, and then the earlier journal is put back.
  const journal = fs.readFileSync(join(directory, 'journal'))
  await store.close()
  fs.writeFileSync(join(directory, 'journal'), journal)
  return { directory, complete, partial, growing }
}

/** Opens a damaged directory and compares every byte that it serves with the original. Then completes the named contents. */
async function checkSound(
  directory: string,
  bed: Bed,
  what: string,
  completed: readonly Sample[] = [bed.complete, bed.partial],
): Promise<StoreEvent[]> {
  const events: StoreEvent[] = []
  const store = await openStore({ ...OPTIONS, directory, onEvent: (event) => events.push(event) })
  try {
    await store.settled()
    for (const sample of [bed.complete, bed.partial, bed.growing]) await checkServed(store, sample, what)
    for (const sample of completed) {
      const content = await store.create(sample.manifest, { name: 'again' })
      const count = sample.manifest.knownChunks
      await content.write(0, count, partsOf(sample, 0, count))
      for (let chunk = 0; chunk < count; chunk++) {
        if (!content.have.has(chunk)) assert.fail(`${what}: chunk ${chunk} is missing after it was written`)
      }
      await content.finish()
      assert.ok(Buffer.from(await content.readBytes(0, sample.bytes.length)).equals(sample.bytes), what)
    }
  } finally {
    await store.close()
  }
  assert.deepEqual(
    events.filter((event) => event.type === 'failed'),
    [],
    what,
  )
  return events
}

async function checkServed(store: Store, sample: Sample, what: string): Promise<void> {
  const content = store.find(Buffer.from(sample.manifest.swarmId).toString('hex'))
  if (content === undefined) return
  assert.ok(content.have.length <= sample.manifest.knownChunks, what)
  for (const [first, count] of content.have.ranges()) {
    const start = sample.manifest.chunkOffset(first)
    const bytes = await content.read(first, count)
    assert.ok(
      Buffer.from(bytes).equals(sample.bytes.subarray(start, start + bytes.length)),
      `${what}: a wrong byte in chunks ${first} to ${first + count - 1}`,
    )
  }
}

/** The bytes of a damaged file. */
interface Damage {
  readonly what: string
  readonly file: string
  readonly bytes: Uint8Array
}

/** One file of the bed, damaged in every way: cut at every length, bits flipped. */
function damagesOf(bed: Bed, file: string): Damage[] {
  const whole = fs.readFileSync(join(bed.directory, file))
  const all: Damage[] = []
  for (let length = 0; length < whole.length; length++)
    all.push({ what: `${file} cut at ${length}`, file, bytes: whole.subarray(0, length) })
  // In a short file every bit is flipped in turn, and in a long file one bit in every `FLIP_STRIDE` bytes.
  const stride = whole.length < SHORT_BYTES ? 1 : 8 * FLIP_STRIDE + 1
  for (let bit = 0; bit < whole.length * 8; bit += stride) {
    const bytes = Buffer.from(whole)
    bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7))
    all.push({ what: `${file} with bit ${bit} flipped`, file, bytes })
  }
  return all
}

/**
 * Damages a file of records in every way. The store sees the file only through `decodeRecords`, and many damages decode to the same result.
 * Only the first and the last of each such group are tested: the shortest torn tail, and the longest one or a flipped bit.
 */
function damageRecords(context: TestContext, bed: Bed, file: string, completed: readonly Sample[]): Promise<void> {
  const alike = new Map<string, Damage[]>()
  for (const damage of damagesOf(bed, file)) {
    const { bodies, validBytes, isDamaged } = decodeRecords(damage.bytes)
    const key = JSON.stringify([bodies.map((body) => body.toString('hex')), validBytes < damage.bytes.length, isDamaged])
    alike.set(key, [alike.get(key)?.[0] ?? damage, damage])
  }
  return checkDamages(context, bed, [...new Set([...alike.values()].flat())], completed)
}

function damageBytes(context: TestContext, bed: Bed, sample: Sample): Promise<void> {
  return checkDamages(context, bed, sampleOf(damagesOf(bed, fileOf(sample, 'data'))), [sample])
}

async function checkDamages(context: TestContext, bed: Bed, variants: readonly Damage[], completed: readonly Sample[]): Promise<void> {
  const base = fastDirectory(context)
  let next = 0
  const work = async (): Promise<void> => {
    while (next < variants.length) {
      const directory = join(base, String(next))
      const { what, file, bytes } = variants[next++]!
      fs.mkdirSync(directory)
      copyDataDirectory(bed.directory, directory)
      fs.writeFileSync(join(directory, file), bytes)
      await checkSound(directory, bed, what, completed)
      fs.rmSync(directory, { recursive: true })
    }
  }
  await Promise.all(Array.from({ length: PARALLEL }, work))
}

function fileOf(sample: Sample, name: string): string {
  return join('contents', Buffer.from(sample.manifest.swarmId).toString('hex'), name)
}

test('an undamaged data directory opens as it was left', async (context) => {
  for (const end of ['crash', 'close'] as const) {
    const bed = await makeBed(context, end)
    const { store, events } = await openSample(context, bed.directory)
    await store.settled()
    assert.deepEqual(
      store
        .contents()
        .map((info) => `${info.name} ${info.state}`)
        .toSorted(),
      ['c complete', 'g partial', 'p partial'],
    )
    assert.deepEqual(store.find(Buffer.from(bed.partial.manifest.swarmId).toString('hex'))?.have.ranges(), [[1, 2]])
    assert.deepEqual(store.find(Buffer.from(bed.growing.manifest.swarmId).toString('hex'))?.have.ranges(), [[0, 4]])
    const recovered = events.filter((event) => event.type === 'recovered').length
    assert.equal(recovered, end === 'crash' ? 2 : 0, 'what was closed in order is not read again')
    await store.close()
  }
})

for (const end of ['crash', 'close'] as const) {
  test(`after a ${end}, the store survives damage anywhere in its journal`, async (context) => {
    const bed = await makeBed(context, end)
    await damageRecords(context, bed, 'journal', [bed.partial])
  })
}

test("the store survives damage anywhere in a complete content's manifest", async (context) => {
  const bed = await makeBed(context, 'crash')
  await damageRecords(context, bed, fileOf(bed.complete, 'manifest'), [bed.complete])
})

test("the store survives damage anywhere in a growing content's manifest", async (context) => {
  const bed = await makeBed(context, 'close')
  await damageRecords(context, bed, fileOf(bed.growing, 'manifest'), [])
})

for (const end of ['crash', 'close'] as const) {
  test(`after a ${end}, the store survives damage anywhere in a partial content's side files`, async (context) => {
    const bed = await makeBed(context, end)
    await damageRecords(context, bed, fileOf(bed.partial, 'have'), [bed.partial])
    await damageRecords(context, bed, fileOf(bed.partial, 'manifest'), [bed.partial])
  })
}

test(sampled('the store survives damage anywhere in complete or partial data, however it was closed'), async (context) => {
  const crashed = await makeBed(context, 'crash')
  await damageBytes(context, crashed, crashed.partial)
  const closed = await makeBed(context, 'close')
  await damageBytes(context, closed, closed.complete)
})

test('the store survives the loss of any one of its files', async (context) => {
  for (const end of ['crash', 'close'] as const) {
    const bed = await makeBed(context, end)
    const files = [
      'journal',
      ...[bed.complete, bed.partial, bed.growing].flatMap((sample) =>
        ['data', 'manifest', 'have', '.'].map((name) => fileOf(sample, name)),
      ),
    ]
    for (const file of files) {
      const directory = fastDirectory(context)
      copyDataDirectory(bed.directory, directory)
      fs.rmSync(join(directory, file), { recursive: true, force: true })
      await checkSound(directory, bed, `without ${file}`)
    }
  }
})

test('a side file that claims chunks which were never written is not believed after a crash', async (context) => {
  const bed = await makeBed(context, 'crash')
  fs.copyFileSync(join(bed.directory, fileOf(bed.complete, 'have')), join(bed.directory, fileOf(bed.partial, 'have')))
  const events = await checkSound(bed.directory, bed, 'claims of another content')
  assert.ok(events.some((event) => event.type === 'recovered' && event.droppedChunks > 0))
})

test('a content whose journal was lost is found, verified and complete again, with its name', async (context) => {
  const bed = await makeBed(context, 'crash')
  fs.rmSync(join(bed.directory, 'journal'))
  const { store } = await openSample(context, bed.directory)
  await store.settled()
  assert.deepEqual(
    store
      .contents()
      .map((info) => `${info.name} ${info.state}`)
      .toSorted(),
    ['c complete', 'g partial', 'p partial'],
  )
})

test('when a crash comes between the last chunk and its journal record, the next start completes the content', async (context) => {
  const bed = await makeBed(context, 'crash')
  const journal = fs.readFileSync(join(bed.directory, 'journal'))
  const { store } = await openSample(context, bed.directory)
  const content = await store.create(bed.partial.manifest, { name: 'p' })
  await content.write(0, bed.partial.manifest.knownChunks, partsOf(bed.partial, 0, bed.partial.manifest.knownChunks))
  await store.close()
  fs.writeFileSync(join(bed.directory, 'journal'), journal)
  const again = await openSample(context, bed.directory)
  await again.store.settled()
  assert.deepEqual(
    again.store
      .contents()
      .filter((info) => info.name === 'p')
      .map((info) => info.state),
    ['complete'],
  )
})

test('when a manifest loses its end, its valid part and the bytes are kept, and the rest can be added again', async (context) => {
  const directory = fastDirectory(context)
  const sample = makeSample(randomBytes('two pages', 600_000), 256)
  const { store } = await openSample(context, directory)
  const content = await store.create(sample.manifest, { name: 'x' })
  await content.write(0, sample.manifest.knownChunks, partsOf(sample, 0, sample.manifest.knownChunks).slice(0, sample.manifest.knownChunks))
  await content.finish()
  await store.close()
  const path = join(directory, 'contents', content.id, 'manifest')
  fs.truncateSync(path, fs.statSync(path).size - 1)
  const again = await openSample(context, directory)
  await again.store.settled()
  const found = again.store.find(content.id)
  assert.ok(found !== undefined && !found.isComplete)
  assert.equal(found.have.count, found.manifest.knownChunks)
  assert.ok(found.have.count >= 1024 && found.have.count < sample.manifest.knownChunks)
  const whole = await again.store.create(Manifest.sealed(sample.manifest.rootBytes() as Uint8Array, hash) as Manifest, { name: 'x' })
  assert.equal(whole, found)
  await again.store.create(sample.manifest, { name: 'x' })
  const missing = found.have.nextClear(0)
  await found.write(missing, sample.manifest.knownChunks - missing, partsOf(sample, missing, sample.manifest.knownChunks - missing))
  await found.finish()
  assert.equal(again.store.contents()[0]?.state, 'complete')
})

test("when a crash loses a content's seal, its content id no longer finds it, but can be used to fetch it", async (context) => {
  const directory = fastDirectory(context)
  const author = makeAuthor(256)
  const { store } = await openSample(context, directory)
  const content = await store.create(author.manifest, { name: 'g' })
  const manifestPath = join(directory, 'contents', content.id, 'manifest')
  const unsealed = fs.readFileSync(manifestPath)
  author.append(100, hash(randomBytes('growing', 100)))
  author.flush()
  author.finish()
  await content.manifestGrew()
  const { id } = content.info()
  await store.close()
  // The journal has the content id, but the last parts of the manifest were not written.
  fs.writeFileSync(manifestPath, unsealed)

  const again = (await openSample(context, directory)).store
  assert.equal(again.find(id)?.id, undefined)
  assert.equal(again.find(content.id)?.info().id, content.id)
  const fetched = await again.create(Manifest.sealed(author.manifest.rootBytes()!, hash) as Manifest, { name: 'g' })
  assert.equal(fetched.manifest.addPage(0, author.manifest.page(0)!), 1)
})

test('when a crash loses the entries of claimed chunks, the claims are not trusted once the entries return', async (context) => {
  const directory = fastDirectory(context)
  const author = makeAuthor(256)
  const bytes = randomBytes('growing', 400)
  const { store } = await openSample(context, directory)
  const content = await store.create(author.manifest, { name: 'g' })
  const manifestPath = join(directory, 'contents', content.id, 'manifest')
  let savedAt: Buffer | undefined
  for (let chunk = 0; chunk < 4; chunk++) {
    const part = bytes.subarray(chunk * 100, chunk * 100 + 100)
    author.append(100, hash(part))
    author.flush()
    await content.manifestGrew()
    if (chunk === 1) savedAt = fs.readFileSync(manifestPath)
    await content.write(chunk, 1, [part])
  }
  const journal = fs.readFileSync(join(directory, 'journal'))
  await store.close()
  // This mimics a power loss in which the claims reached the disk, but the last entries and bytes did not.
  fs.writeFileSync(join(directory, 'journal'), journal)
  fs.writeFileSync(manifestPath, savedAt!)
  fs.truncateSync(content.path, 200)

  const again = (await openSample(context, directory)).store
  await again.settled()
  const found = await again.create(author.manifest, { name: 'g' })
  assert.equal(found.have.count, 2)
  await again.close()
  const later = (await openSample(context, directory)).store
  await later.settled()
  assert.equal(later.find(content.id)!.have.count, 2)
})

test('a store that was closed in order opens without rewriting its journal, and rewrites it after a crash', async (context) => {
  const directory = fastDirectory(context)
  const journal = join(directory, 'journal')
  const sample = makeEvenSample(randomBytes('complete', 500), 100)
  const first = await openStore({ ...OPTIONS, directory })
  const content = await first.create(sample.manifest, { name: 'c' })
  await content.write(0, 5, partsOf(sample, 0, 5))
  await content.finish()
  const crashed = fs.readFileSync(journal)
  await first.close()
  const isRewritten = async (): Promise<boolean> => {
    const before = fs.statSync(journal).ino
    const store = await openStore({ ...OPTIONS, directory })
    const after = fs.statSync(journal).ino
    await checkServed(store, sample, 'opened again')
    await store.close()
    return after !== before
  }
  assert.deepEqual([await isRewritten(), await isRewritten()], [false, false])
  fs.writeFileSync(journal, crashed)
  assert.equal(await isRewritten(), true)
})
