import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { decodeTree, type TreeEntry } from '../../../../core/content/tree.ts'
import { Selection } from '../../../../outputs/selection.ts'
import type { HttpSourceOptions } from '../http-source.ts'
import { MockHub } from '../testing/mock-hub.ts'
import { serve, UnrulyServer } from '../testing/unruly-server.ts'
import type { HubAccess } from './hub-access.ts'
import { HubApi } from './hub-api.ts'
import { readHubFile } from './hub-file.ts'
import { listHub, type HubListing } from './hub-listing.ts'
import { formatHubUrl, parseHubLocation, parseHubUrl } from './hub-url.ts'

const WEIGHTS = Buffer.alloc(5000, 'weights')
const FILES = { 'README.md': '# A', 'config.json': '{}', 'model.bin': WEIGHTS, 'onnx/a #1.json': '[]', 'onnx/deep/b.bin': WEIGHTS }
const { signal } = new AbortController()

async function hubFor(t: TestContext): Promise<MockHub> {
  const hub = await MockHub.start()
  t.after(() => hub.close())
  hub.commit('o/n', FILES)
  return hub
}

function list(hub: MockHub, url: string, access: HubAccess = {}, http: HttpSourceOptions = {}): Promise<HubListing> {
  const source = parseHubUrl(formatHubUrl(parseHubLocation(url), { ...access, endpoint: hub.endpoint }, false))
  const headers: Record<string, string> = access.token === undefined ? {} : { authorization: `Bearer ${access.token}` }
  const api = new HubApi(source, { retryPauseMs: 1, headers, ...http }, signal)
  return listHub(api, source).finally(() => api.close())
}

function pathsOf({ tree }: HubListing): string[] {
  return (decodeTree(tree) as TreeEntry[]).flatMap(({ kind, path }) => (kind === 'file' ? path : []))
}

test('all pages are of the commit that the revision had at first', async (t) => {
  const hub = await hubFor(t)
  hub.pageEntries = 2
  hub.fault = ({ route }) => void (route === 'tree' && hub.commit('o/n', { other: '' }))
  const listing = await list(hub, 'hf://o/n')
  assert.deepEqual(pathsOf(listing), Object.keys(FILES))
  assert.deepEqual(listing.files[2], { key: 'model.bin', bytes: 5000, etag: `sha256:${hash('sha256', WEIGHTS)}`, modifiedAt: 0 })
  assert.equal(hub.requests.filter(({ route }) => route === 'tree').length, 4)
  assert.equal(hub.requests.filter(({ route }) => route === 'cdn').length, 0)
})

test('a revision is a branch, a tag, a pull request or a commit, also of a renamed dataset', async (t) => {
  const hub = await hubFor(t)
  const commit = hub.commit('datasets/o/old', { a: '' }, ['fix/it', 'refs/tags/v1', 'refs/pr/1'])
  hub.rename('datasets/o/old', 'datasets/o/new')
  for (const revision of ['fix%2Fit', 'v1', 'refs/pr/1', commit])
    assert.equal((await list(hub, `hf://datasets/o/old@${revision}`)).commit, commit)
})

test('a path names a folder or one file', async (t) => {
  const hub = await hubFor(t)
  for (const path of ['onnx', 'onnx/']) assert.deepEqual(pathsOf(await list(hub, `hf://o/n/${path}`)), ['a #1.json', 'deep/b.bin'])
  assert.deepEqual(pathsOf(await list(hub, 'hf://o/n/onnx', { include: ['deep/'] })), ['deep/b.bin'])
  for (const path of ['model.bin', 'onnx/a #1.json']) {
    const { tree, files } = await list(hub, `hf://o/n/${path}`)
    assert.deepEqual([tree.length, files.map(({ key }) => key)], [0, [path]])
  }
})

test('members spare the files that are left out, and all files if those are too many to name', async (t) => {
  const hub = await hubFor(t)
  const listing = await list(hub, 'hf://o/n', { include: ['*.json'], exclude: ['*.log'] })
  const spared = new Selection(listing.rules)
  assert.deepEqual(pathsOf(listing), ['config.json', 'onnx/a #1.json'])
  assert.deepEqual(
    [...Object.keys(FILES), 'own.log', 'gone.json'].filter((path) => spared.excludes(path, false)),
    ['README.md', 'model.bin', 'onnx/deep/b.bin', 'own.log'],
  )
  hub.commit('o/many', Object.fromEntries(Array.from({ length: 400 }, (_, index) => [`${index}`.padEnd(100, 'x'), ''])))
  const { rules, warnings } = await list(hub, 'hf://o/many', { include: ['0*'] })
  assert.deepEqual([rules, warnings.length], [['*'], 1])
})

test('an error names what is missing', async (t) => {
  const hub = await hubFor(t)
  hub.commit('o/empty', {})
  for (const [url, access, message] of [
    ['hf://o/x', {}, /no such repository, or it is private and the order has no token/],
    ['hf://o/n@v9', {}, /no revision "v9"/],
    ['hf://o/n/onnx/x', {}, /no such file or folder/],
    ['hf://o/n/model.bin/', {}, /no such folder/],
    ['hf://o/n', { include: ['*.gguf'] }, /none of its 5 files matches --include "\*\.gguf"/],
    ['hf://o/n', { exclude: ['*'] }, /--exclude "\*" leaves none/],
    ['hf://o/empty', {}, /has no files/],
  ] as const)
    await assert.rejects(list(hub, url, access), { code: 'hub-not-found', message })
  await assert.rejects(list(hub, 'hf://o/n/model.bin', { include: ['*'] }), { code: 'usage' })
})

test('a gated or private repository needs a token that the hub accepts', async (t) => {
  const hub = await hubFor(t)
  hub.tokens.add('other')
  hub.repository('o/n', { access: 'gated', readers: ['good'] })
  for (const url of ['hf://o/n', 'hf://o/n/config.json']) {
    await assert.rejects(list(hub, url), { code: 'hub-refused', message: /gated, and the order has no token/ })
    await assert.rejects(list(hub, url, { token: 'other' }), { code: 'hub-refused', message: /gated, and the token has no access/ })
    await assert.rejects(list(hub, url, { token: 'wrong' }), { code: 'hub-refused', message: /the token is not valid/ })
    await list(hub, url, { token: 'good' })
  }
  await list(hub, 'hf://o/n/README.md')
  // The largest of these two files is public.
  await assert.rejects(list(hub, 'hf://o/n', { include: ['README.md', 'config.json'] }), { code: 'hub-refused' })
  hub.repository('o/n', { access: 'private', readers: ['good'] })
  await assert.rejects(list(hub, 'hf://o/n', { token: 'other' }), { code: 'hub-not-found', message: /the token may not read it/ })
  await list(hub, 'hf://o/n', { token: 'good' })
  hub.fault = () => ({ status: 403, headers: { 'x-error-message': 'Bearer good is blocked' } })
  await assert.rejects(list(hub, 'hf://o/n', { token: 'good' }), { message: /Bearer … is blocked/ })
})

test('a token does not follow a mirror to the hub, and the refusal says so', async (t) => {
  const [mirror, hub] = [await hubFor(t), await hubFor(t)]
  hub.repository('o/n', { access: 'private', readers: ['good'] })
  mirror.fault = () => ({ status: 308, headers: { location: `${hub.endpoint}/api/models/o/n/revision/main` } })
  await assert.rejects(list(mirror, 'hf://o/n', { token: 'good' }), {
    code: 'hub-refused',
    message: new RegExp(`redirects to ${hub.endpoint}, which wants a token`),
  })
})

test('a listing with a hostile path, without hashes or without an end is refused whole', async (t) => {
  const hub = await hubFor(t)
  const file = (path: string, oid = '0'.repeat(40)): object => ({ type: 'file', path, size: 0, oid })
  const paths = ['../x', '/etc/x', 'a/../../x', 'a//b', '.', 'a\0', '.GIT/hooks/x', 'x'.repeat(256), '\ud800', 'model.bin/x', 'model.bin']
  for (const other of [...paths.map((path) => file(path)), file('a', '*'), { type: 'file' }]) {
    hub.fault = ({ route }) => (route === 'tree' ? { status: 200, json: [file('model.bin'), other] } : undefined)
    await assert.rejects(list(hub, 'hf://o/n'), { code: 'source-failed' }, JSON.stringify(other))
  }
  hub.fault = ({ route }) => (route === 'tree' ? { status: 200, json: [file('model.bin')] } : undefined)
  await assert.rejects(list(hub, 'hf://o/n/onnx'), { message: /not below the folder/ })
  hub.fault = ({ route }) => (route === 'tree' ? { headers: { link: '<?cursor=>; rel="next"' } } : undefined)
  await assert.rejects(list(hub, 'hf://o/n'), { message: /does not come to an end/ })
  hub.pageEntries = 2
  hub.fault = ({ url }) => (url.includes('cursor') ? { status: 404 } : undefined)
  await assert.rejects(list(hub, 'hf://o/n'), { code: 'hub-not-found' })
})

test('the next page is asked of the endpoint, wherever its link leads', async (t) => {
  const hub = await hubFor(t)
  hub.pageEntries = 4
  const link = `<${hub.cdnOrigin}/tree?recursive=true&cursor=${Buffer.from('4').toString('base64url')}>; rel="next"`
  hub.fault = ({ route, url }) => (route === 'tree' && !url.includes('cursor') ? { headers: { link } } : undefined)
  assert.deepEqual(pathsOf(await list(hub, 'hf://o/n')), Object.keys(FILES))
  assert.equal(hub.xetCalls, 0)
})

test('behind a mirror that ignores the cursor, the further pages come from the hub, without the token', async (t) => {
  const [mirror, hub] = [await hubFor(t), await UnrulyServer.start()]
  t.after(() => hub.close())
  const entry = (path: string, type = 'file') => ({ type, path, size: 1, oid: 'a'.repeat(40) })
  const link = `<${hub.url('/tree?cursor=2').href}>; rel="next"`
  mirror.commit('o/n', { a: 'a', b: 'b' })
  mirror.tokens.add('secret')
  mirror.fault = ({ route }) =>
    route === 'tree' ? { status: 200, json: [entry('a'), entry('odd', 'unknown')], headers: { link } } : undefined
  hub.on('/tree?cursor=2', serve({ bytes: Buffer.from(JSON.stringify([entry('b')])) }))
  assert.deepEqual(pathsOf(await list(mirror, 'hf://o/n', { token: 'secret' })), ['a', 'b'])
  assert.deepEqual(
    hub.requests.map(({ headers }) => headers.authorization),
    [undefined],
  )
})

test('a busy hub and a cut page are asked again, and the address filter applies', async (t) => {
  const hub = await hubFor(t)
  const faults = [{ status: 429, retryAfterSec: 0 }, { status: 503 }, undefined, { cutAt: 10 }]
  hub.fault = () => faults.shift()
  assert.deepEqual(pathsOf(await list(hub, 'hf://o/n')), Object.keys(FILES))
  hub.fault = () => ({ status: 429, headers: { ratelimit: '"api";r=0;t=700' } })
  await assert.rejects(list(hub, 'hf://o/n'), { code: 'source-failed', message: /429 and asks to wait 700 s/ })
  await assert.rejects(list(hub, 'hf://o/n', {}, { allowAddress: () => false }), { code: 'source-refused' })
})

test('a file resumes with a new link, and must have its listed length', async (t) => {
  const hub = await hubFor(t)
  const file = { url: `${hub.endpoint}/o/n/resolve/main/model.bin`, location: 'hf://o/n/model.bin', bytes: WEIGHTS.length }
  const read = (bytes: number): Promise<Buffer> => buffer(readHubFile({ ...file, bytes }, 100, { retryPauseMs: 1 }, signal))
  const faults = [{ cutAt: 1000 }, { status: 403 }, { status: 429, retryAfterSec: 0 }]
  hub.fault = ({ route }) => (route === 'cdn' ? faults.shift() : undefined)
  assert.deepEqual(await read(WEIGHTS.length), WEIGHTS.subarray(100))
  await assert.rejects(read(4000), { code: 'source-failed', message: /4000 bytes in the listing, and the hub sends 5000/ })
  hub.fault = ({ route }) => (route === 'cdn' ? { status: 403 } : undefined)
  await assert.rejects(read(WEIGHTS.length), { code: 'hub-refused' })
})
