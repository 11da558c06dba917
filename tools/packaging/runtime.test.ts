import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { fileOf, packArchive } from '#src/system/tar/tar-gzip.js'
import { NODE_VERSION } from '#src/ssh/operator/program/pinned-packages.js'
import { putFile } from './file-tree.ts'
import { runtimeFor } from './runtime.ts'

const TOP = `node-v${NODE_VERSION}-linux-x64`
const FROM_NPM = `node-${NODE_VERSION}-linux-x64`
const ARCHIVE = await buffer(packArchive(['README.md', 'bin/node', 'LICENSE'].map((name) => fileOf(`${TOP}/${name}`, `official ${name}`))))
const SUMS = `${'0'.repeat(64)}  ${TOP}.tar.xz\n${hash('sha256', ARCHIVE)}  ${TOP}.tar.gz\n`

/** Serves the two files as nodejs.org lays them out. The clone has a wrong Node from npm already, so no test asks the registry. */
async function cloneAndSite(t: TestContext, sums?: string, archive?: Buffer): Promise<{ root: string; site: string }> {
  const files: Record<string, unknown> = {
    [`/dist/v${NODE_VERSION}/SHASUMS256.txt`]: sums,
    [`/dist/v${NODE_VERSION}/${TOP}.tar.gz`]: archive,
  }
  const server = createServer(({ url = '' }, response) => response.writeHead(files[url] === undefined ? 404 : 200).end(files[url]))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const root = await mkdtemp(path.join(tmpdir(), 'polycast-runtime-'))
  t.after(async () => {
    server.close().closeAllConnections()
    await rm(root, { recursive: true })
  })
  await putFile(path.join(root, '.work', FROM_NPM, 'bin/node'), 'from npm')
  return { root, site: `http://127.0.0.1:${(server.address() as AddressInfo).port}/dist` }
}

test('when the site has Node with its published sum, that Node is used even if one from npm is kept', async (t) => {
  const { root, site } = await cloneAndSite(t, SUMS, ARCHIVE)
  const { binary, licence, origin } = await runtimeFor(root, 'x64', site)
  assert.deepEqual([await readFile(binary, 'utf8'), await readFile(licence, 'utf8')], ['official bin/node', 'official LICENSE'])
  assert.equal((await stat(binary)).mode & 0o777, 0o755)
  assert.ok(origin.includes(site), origin)
})

for (const [situation, sums, archive, message] of [
  ['the archive has another sum', SUMS, ARCHIVE.subarray(1), /but SHASUMS256.txt says/],
  ['the sums do not list the archive', '<html>', ARCHIVE, /does not list/],
  ['the listed archive is missing', SUMS, undefined, /tar.gz cannot be fetched \(HTTP 404\)/],
] as const) {
  test(`when ${situation}, the build fails, keeps nothing and does not turn to npm`, async (t) => {
    const { root, site } = await cloneAndSite(t, sums, archive)
    await assert.rejects(runtimeFor(root, 'x64', site), message)
    assert.deepEqual(await readdir(path.join(root, '.work')), [FROM_NPM])
  })
}

test('when the site gives no sums, the Node from npm is taken, and must have the pinned hash', async (t) => {
  const { root, site } = await cloneAndSite(t)
  await assert.rejects(runtimeFor(root, 'x64', site), new RegExp(`has the SHA-256 ${hash('sha256', 'from npm')}, not`))
})
