/** Seeded random faults while a delivery, a get and a blob read one source: every run ends, with the right bytes and few reads. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { Random } from '../../../core/lib/random.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { pass, passUntil } from '../../../system/testing/test-time.ts'
import { digestOf, readAll } from '../contents/testing/blob-bed.ts'
import { Bed, KIB, receiptOf, URL_A } from './testing/test-bed.ts'

const SEEDS = [1, 2]
const CLIENTS = ['n1', 'n2', 'n3']

/** The bytes that a client got, or the code of its error. */
type Outcome = Buffer | string

/** Each way starts to bring the source to all clients, and returns the function that waits for one of them. */
const WAYS: Record<string, (bed: Bed, bytes: Buffer) => (client: string) => Promise<Outcome>> = {
  delivery(bed) {
    const sent = bed.send('origin', { source: URL_A, selector: 'name=n1,name=n2,name=n3', dest: 'a.bin' })
    return async (client) => receiptOf(await sent, client).error?.code ?? bed.delivered(client, 'a.bin')
  },
  get: (bed) => async (client) => {
    const output = join(bed.directory, `${client}.bin`)
    await bed.of(client).get({ source: URL_A, output }).done
    return readFile(output)
  },
  blob: (bed, bytes) => async (client) => {
    const order = { digest: digestOf(bytes), size: bytes.length, source: { url: URL_A, headers: {} } }
    const blob = await bed.of(client).contents.blobs.open(order, new AbortController().signal)
    return readAll(blob).finally(() => blob.release())
  },
}

/** For each fault: the most reads of the source, and the errors with which a client may end. */
const FAULTS = {
  'the reader dies': { maxReads: 2, errors: [] },
  'the reader dies before gossip knows': { maxReads: 2, errors: [] },
  'a signature expires': { maxReads: 2, errors: [] },
  'the source changes': { maxReads: 2, errors: ['source-changed', 'digest-mismatch'] },
  'the source refuses': { maxReads: 1, errors: ['source-forbidden'] },
  'a disk fills': { maxReads: 1, errors: [] },
} satisfies Record<string, { maxReads: number; errors: string[] }>

async function run(t: TestContext, way: string, fault: keyof typeof FAULTS, seed: number): Promise<void> {
  const random = new Random(seed).fork(`${way} ${fault}`)
  const bed = await Bed.open(t, ['seed1', 'seed2', 'origin', ...CLIENTS])
  const bytes = randomBytes((20 + random.below(20)) * KIB)
  let endReading = (_error?: Error): void => undefined
  const reading = new Promise<void>((resolve, reject) => (endReading = (error) => (error === undefined ? resolve() : reject(error))))
  const source = bed.cluster.source(URL_A, bytes, reading)
  let fullDisk: string | undefined
  const [diskIsFull, refusal] = [fail('no-space', { path: 'the store' }), fail('source-forbidden', { url: URL_A, status: 403 })]
  bed.cluster.pieceGate = async (name) => {
    if (name === fullDisk) throw diskIsFull
  }

  const outcomes = new Map<string, Outcome>()
  const waitFor = WAYS[way]!(bed, bytes)
  for (const client of CLIENTS)
    void waitFor(client)
      .catch((error: unknown) => asPolycastError(error).code)
      .then((outcome) => outcomes.set(client, outcome))
  await passUntil(bed.clock, () => CLIENTS.every((client) => bed.node(client).disk.contents.size > 0))
  for (let steps = random.below(4); steps > 0; steps--) await pass(bed.clock, random.below(1_500))

  const reader = [...bed.nodes.values()].find(({ publishing }) => publishing.size > 0)!.name
  const others = CLIENTS.filter((client) => client !== reader)
  delete source.gate
  if (fault === 'the reader dies') bed.kill(reader)
  if (fault === 'the reader dies before gossip knows') bed.crash(reader)
  if (fault === 'the source refuses') source.failure = refusal
  if (fault === 'the source refuses' || fault === 'a signature expires') endReading(refusal)
  if (fault === 'the source changes') {
    source.bytes = randomBytes(bytes.length)
    endReading(fail('source-changed', { url: URL_A, reason: 'its ETag changed' }))
  }
  if (fault === 'a disk fills') {
    fullDisk = others[random.below(others.length)]
    endReading()
  }

  const living = CLIENTS.filter((client) => bed.services.has(client))
  await passUntil(bed.clock, () => living.every((client) => outcomes.has(client)))
  const { maxReads, errors } = FAULTS[fault]
  for (const client of living) {
    const outcome = outcomes.get(client)!
    if (client === fullDisk) assert.equal(outcome, 'no-space')
    else if (typeof outcome === 'string') assert.ok((errors as string[]).includes(outcome), `${client} ended with ${outcome}`)
    else assert.ok(errors.length === 0 && outcome.equals(bytes), `${client} got bytes that it must not have`)
  }
  assert.ok(source.fetches <= maxReads, `the source was read ${source.fetches} times`)
}

for (const way of Object.keys(WAYS))
  for (const fault of Object.keys(FAULTS) as (keyof typeof FAULTS)[])
    for (const seed of SEEDS) test(`a ${way} ends when ${fault} (seed ${seed})`, (t) => run(t, way, fault, seed))
