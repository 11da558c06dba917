import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { fail } from '../../../../system/errors.ts'
import type { Listing } from '../../sources/kinds/listed-source.ts'
import { prefixObjects } from '../../sources/s3/prefix-objects.ts'
import { answer, serve, UnrulyServer, type Handler, type Served } from '../../sources/testing/unruly-server.ts'
import type { Store } from '../../store/contract.ts'
import { FormerPrefix, notePrefix } from './former-prefixes.ts'
import { readPrefix } from './prefix-source.ts'

const MIB = 1024 * 1024
const VERSION = 'a'.repeat(64)
const OBJECTS = { a: Buffer.from('first'), b: Buffer.alloc(9 * MIB, 'large.'), c: Buffer.alloc(0), d: Buffer.from('last') }
const WHOLE = Buffer.concat([Buffer.from('tree'), ...Object.values(OBJECTS)])

async function prefixFor(t: TestContext): Promise<{ server: UnrulyServer; listed: Listing }> {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  for (const [key, bytes] of Object.entries(OBJECTS)) server.on(`/${key}`, serve({ bytes, etag: `"${key}"`, writeBytes: MIB }))
  const files = Object.entries(OBJECTS).map(([key, { length }]) => ({ key, bytes: length, etag: key, modifiedAt: 0 }))
  const at = server.url('/').href
  return { server, listed: { location: 's3://x', name: 'x', at, tree: Buffer.from('tree'), files, version: VERSION } }
}

function read(listed: Listing, former?: FormerPrefix): Promise<Buffer> {
  return buffer(
    readPrefix(listed, { openObjects: prefixObjects, http: {}, former, metered: (chunks) => chunks, signal: new AbortController().signal }),
  )
}

/** A store with the whole prefix, of which only the first bytes can be read. */
async function storeFor(t: TestContext, listed: Listing, goodBytes: number): Promise<Store> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-test-'))
  t.after(() => rm(directory, { recursive: true }))
  const readBytes = (offset: number, length: number): Promise<Uint8Array> =>
    offset + length <= goodBytes
      ? Promise.resolve(WHOLE.subarray(offset, offset + length))
      : Promise.reject(fail('content-incomplete', { id: 'x', have: goodBytes, total: WHOLE.length }))
  const store = { directory, find: () => ({ readBytes }) } as unknown as Store
  await notePrefix(store, listed, 'b'.repeat(64))
  return store
}

test('an object that is not the one that was listed ends the stream, and its connections', async (t) => {
  const { server, listed } = await prefixFor(t)
  const others = [
    answer(404),
    serve({ bytes: OBJECTS.a, etag: '"new"' }),
    serve({ bytes: OBJECTS.d }),
    serve({ bytes: OBJECTS.b, announced: 'none' }),
  ]
  for (const handler of others) {
    server.on('/a', handler)
    await assert.rejects(read(listed), { code: 'source-changed', message: /s3:\/\/x\/a / })
    await server.deserted()
  }
})

test('bytes that the store has lost come from the source, from the middle of an object on', async (t) => {
  const { server, listed } = await prefixFor(t)
  const former = await FormerPrefix.open(await storeFor(t, listed, 3 * MIB), VERSION)
  assert.ok((await read(listed, former)).equals(WHOLE))
  assert.deepEqual(
    server.requests.map(({ path }) => path),
    ['/b', '/d'],
  )
})

test('an object arrives as it is stored, where the store would unpack it or a server in front would pack it', async (t) => {
  const { server, listed } = await prefixFor(t)
  const byCoding =
    (plain: Served, packed: Served): Handler =>
    (request, ...rest) =>
      serve(request.headers['accept-encoding'] === 'gzip' ? { ...packed, headers: { 'content-encoding': 'gzip' } } : plain)(
        request,
        ...rest,
      )
  const other = Buffer.from('other bytes')
  server.on('/a', byCoding({ bytes: other, etag: 'W/"a"' }, { bytes: OBJECTS.a, etag: '"a"' }))
  server.on('/d', byCoding({ bytes: OBJECTS.d, etag: '"d"', announced: 'none' }, { bytes: other, etag: 'W/"d"' }))
  assert.ok((await read(listed)).equals(WHOLE))
})

test('a note that is cut or damaged counts as none', async (t) => {
  const store = await storeFor(t, (await prefixFor(t)).listed, Infinity)
  const path = join(store.directory, 's3-prefixes', VERSION)
  const note = await readFile(path)
  for (const damaged of [note.subarray(0, 10), note.subarray(0, -22), Buffer.from(note).fill(1, note.length - 1)]) {
    await writeFile(path, damaged)
    assert.equal(await FormerPrefix.open(store, VERSION), undefined)
  }
})
