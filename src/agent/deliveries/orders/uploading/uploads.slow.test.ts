/** Uploads from their client's source to a real store, without HTTP. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { appendFile, chmod, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { toHex } from '../../../../core/lib/bytes.ts'
import { pass, until } from '../../../../system/testing/test-time.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { loopbackSettings } from '../../../transfer/data-plane/testing/plane-settings.ts'
import { encodeManifest, proofOf } from '../../../transfer/data-plane/uploads/upload-format.ts'
import { UploadSource } from '../../../transfer/data-plane/uploads/upload-source.ts'
import { UploadWindows } from '../../../transfer/data-plane/uploads/upload-windows.ts'
import { Bed, KIB } from '../testing/test-bed.ts'
import { testUploads } from '../testing/test-uploads.ts'
import type { UploadRequest } from './upload-info.ts'
import type { UploadBody } from './uploads.ts'

const bodyOf = (bytes: Uint8Array): UploadBody => ({ bytes: bytes.length, read: async () => bytes })
const REQUEST: UploadRequest = { order: { source: '/build/app', selector: 'all' }, totalBytes: 1, isTree: false, files: 0 }

function signerOf(name: string, destinations?: string[]): OrderSigner {
  return { certificate: { fingerprint256: name }, identity: { name, role: 'deliver', destinations } } as unknown as OrderSigner
}

async function setUp(t: TestContext) {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const { uploads, dataPlane } = await testUploads(t, bed.of('n1'))
  const begin = async (path: string, hasTimes = false, signer?: OrderSigner, brought?: string[]) => {
    const source = await UploadSource.open(path, { hasTimes, signal: t.signal })
    const manifest = await source.manifest()
    const { id } = await uploads.begin({ ...REQUEST, totalBytes: source.totalBytes }, signer)
    const plan = (await uploads.setManifest(id, signer, bodyOf(encodeManifest(manifest)), brought)).plan!
    const windows = new UploadWindows(manifest, plan)
    /** Sends so many windows, and returns the bytes of their missing chunks. */
    const send = async (count = Infinity): Promise<number> => {
      let sentBytes = 0
      for await (const window of windows.cut(source.read(), () => 64 * KIB)) {
        if (count-- === 0) break
        await uploads.take(id, signer, window.run, bodyOf(windows.bodyOf(window)))
        sentBytes += windows.missingBytesOf(window.run)
      }
      return sentBytes
    }
    return { id, source, manifest, plan, send, contentId: toHex(manifest.swarmId), finish: () => uploads.finish(id, signer) }
  }
  return { bed, uploads, dataPlane, begin }
}

test('an upload gives the content that the agent makes of the same path', async (t) => {
  const { bed, dataPlane, begin } = await setUp(t)
  const tree = join(bed.directory, 'tree')
  await mkdir(join(tree, 'empty'), { recursive: true })
  await writeFile(join(tree, 'large'), randomBytes(1500 * KIB))
  await writeFile(join(tree, 'run'), '#!/bin/sh')
  await chmod(join(tree, 'run'), 0o750)
  await symlink('run', join(tree, 'link'))
  const paths = [tree, join(tree, 'empty'), join(tree, 'large'), join(tree, 'link'), await bed.file('nothing', Buffer.alloc(0))]
  for (const [path, hasTimes] of [...paths.map((one) => [one, false] as const), [tree, true] as const]) {
    const upload = await begin(path, hasTimes)
    await upload.send()
    assert.deepEqual((await dataPlane.verify(await upload.finish())).bad, [])
    assert.equal((await (await dataPlane.publish({ path, hasTimes }, {})).sealed).contentId, upload.contentId, path)
  }
})

test('a finished upload is kept until its order begins, or for a minute', async (t) => {
  const { bed, uploads, begin } = await setUp(t)
  const finished = async (name: string): Promise<string> => {
    const upload = await begin(await bed.file(name, randomBytes(KIB)))
    await upload.send()
    await upload.finish()
    await uploads.end(upload.id, undefined)
    return upload.contentId
  }
  const ids = [await finished('ordered'), await finished('abandoned')]
  const wants = (): unknown[] => ids.map((id) => bed.node('n1').watchers.get(id)?.size)
  assert.deepEqual(wants(), [1, 1])
  // The fake node does not see the bytes, so the order is refused.
  await assert.rejects(bed.awaited(bed.of('n1').send({ source: ids[0]!, selector: 'all' })))
  assert.deepEqual(wants(), [0, 1])
  await pass(bed.clock, 60_000)
  assert.deepEqual(wants(), [0, 0])
})

test('chunks that arrived earlier, lie in another content, or repeat within the upload are not sent', async (t) => {
  const { bed, uploads, dataPlane, begin } = await setUp(t)
  const bytes = Buffer.concat([randomBytes(500 * KIB), Buffer.alloc(900 * KIB, 7)])
  const broken = await begin(await bed.file('a', bytes))
  const early = await broken.send(3)
  await assert.rejects(broken.finish(), /neither sent nor proved/)
  await uploads.end(broken.id, undefined)
  const resumed = await begin(broken.source.path)
  assert.ok(early > 0 && early + (await resumed.send()) < 700 * KIB)
  assert.deepEqual(Buffer.from(await dataPlane.read(await resumed.finish(), 0, bytes.length)), bytes)
  const changed = await begin(await bed.file('b', Buffer.concat([Buffer.from('new'), bytes])))
  assert.ok((await changed.send()) < 200 * KIB)
  assert.equal(await changed.finish(), changed.contentId)
})

test('a limited token is spared only the chunks that it has brought, whatever else the node has', async (t) => {
  const { bed, uploads, begin } = await setUp(t)
  const ci = signerOf('ci', ['app'])
  const secret = randomBytes(600 * KIB)
  const theirs = await begin(await bed.file('secret', secret))
  await theirs.send()
  await theirs.finish()
  const alike = await bed.file('alike', Buffer.concat([Buffer.from('new'), secret]))
  for (const path of [alike, theirs.source.path]) {
    const guess = await begin(path, false, ci)
    assert.deepEqual(guess.plan.held, [])
    await uploads.end(guess.id, ci)
  }
  const broken = await begin(theirs.source.path, false, ci)
  const early = await broken.send(3)
  await uploads.end(broken.id, ci)
  const resumed = await begin(theirs.source.path, false, ci)
  assert.ok(early > 0 && early + (await resumed.send()) === secret.length)
  const next = await begin(alike, false, ci, [await resumed.finish()])
  assert.ok((await next.send()) < 200 * KIB)
  assert.equal(await next.finish(), next.contentId)
})

test('the hashes of a content, and a proof for another upload, do not finish an upload of it', async (t) => {
  const { bed, uploads, begin } = await setUp(t)
  const secret = randomBytes(100 * KIB)
  const path = await bed.file('secret', secret)
  const first = await begin(path)
  await first.send()
  await first.finish()
  const { id, manifest, plan, finish } = await begin(path)
  const all = [0, manifest.knownChunks] as const
  assert.deepEqual([plan.missing, plan.held], [[], [all]])
  const [nonce, earlier] = [Buffer.from(plan.nonce, 'hex'), Buffer.from(first.plan.nonce, 'hex')]
  for (const proof of [proofOf(nonce, []), proofOf(nonce, [manifest.chunkHashes(...all)]), proofOf(earlier, [secret])])
    await assert.rejects(uploads.take(id, undefined, all, bodyOf(proof)), { code: 'upload-mismatch' })
  await assert.rejects(uploads.take(id, undefined, [0, all[1] + 1], bodyOf(nonce)), { code: 'bad-request' })
  await assert.rejects(finish(), /neither sent nor proved/)
  await uploads.take(id, undefined, all, bodyOf(proofOf(nonce, [secret])))
  assert.equal(await finish(), first.contentId)
})

test('a file that changes after it was cut is named', async (t) => {
  const { bed, begin } = await setUp(t)
  const path = await bed.file('log', randomBytes(100 * KIB))
  const upload = await begin(path)
  await appendFile(path, 'more')
  await assert.rejects(upload.send(), { code: 'path-changed', params: { path } })
})

test('an upload is refused at its beginning for its size, its destination or its order, and belongs to its token', async (t) => {
  const { uploads } = await setUp(t)
  const ci = signerOf('ci', ['app'])
  const begin = (order: object, request: object = {}): Promise<string> =>
    uploads.begin({ ...REQUEST, order: { ...REQUEST.order, ...order }, ...request }, ci).then(({ id }) => id)
  await assert.rejects(begin({}, { totalBytes: 2 ** 30 }), { code: 'upload-too-large' })
  await assert.rejects(begin({}, { files: 101 }), { code: 'too-many-files' })
  await assert.rejects(begin({ selector: 'role=none' }), { code: 'selector-empty' })
  await assert.rejects(begin({ placing: { delete: true } }), { code: 'usage' })
  for (const dest of ['apple', 'app/../etc', '/etc/']) await assert.rejects(begin({ dest }), { code: 'dest-outside-root' })
  const [id] = await Promise.all(['', 'app/', '/srv/app/x'].map((dest) => begin({ dest })))
  for (const other of [signerOf('other'), undefined]) await assert.rejects(uploads.show(id!, other), { code: 'upload-not-found' })
  for (let open = 3; open < 32; open++) await begin({})
  await assert.rejects(begin({}), { code: 'overloaded' })
  await uploads.begin(REQUEST, signerOf('other'))
})

test('an abandoned upload ends, and its chunks are removed later', async (t) => {
  const { bed, uploads, dataPlane, begin } = await setUp(t)
  const { id, contentId, send } = await begin(await bed.file('a', randomBytes(300 * KIB)))
  await send(1)
  await assert.rejects(dataPlane.remove(contentId), { code: 'content-in-use' })
  bed.clock.advance(60_000)
  await assert.rejects(uploads.show(id, undefined), { code: 'upload-not-found' })
  assert.equal((await dataPlane.content(contentId))?.state, 'partial')
  await until(() => {
    bed.clock.advance(600_000)
    return readdirSync(join(bed.of('n1').dataDirectory, 'uploads')).length === 0
  })
  assert.equal(await dataPlane.content(contentId), undefined)
})

test('an upload that does not fit into the quota ends at its manifest, and leaves nothing', async (t) => {
  const { bed, dataPlane, begin } = await setUp(t)
  await dataPlane.setLimits({ ...loopbackSettings(bed.directory, 'n1'), storeLimits: { quota: 200 * KIB, keepFree: 0 } })
  await assert.rejects(begin(await bed.file('a', randomBytes(300 * KIB))), { code: 'quota-exceeded' })
  assert.deepEqual(await dataPlane.contents(), [])
})
