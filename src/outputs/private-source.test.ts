import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { writeOutput } from './output.ts'
import type { Placing } from './placing.ts'
import { modesOfSource, type SourceAccess } from './private-source.ts'
import { SampleHost, SampleSource, temporaryDirectory, treeOf, type Files } from './testing/sample-source.ts'

const PUBLIC: Placing = { hasNoModes: true }
const PRIVATE: Placing = { isPrivate: true }

function makeBed(context: TestContext, umask: number) {
  const [root, host, before] = [temporaryDirectory(context), new SampleHost(temporaryDirectory(context)), process.umask(umask)]
  context.after(() => process.umask(before))
  /** Returns the modes of the destination, and of the entries of a directory. */
  const deliver = async (name: string, files: Files | string, placing: Placing): Promise<string> => {
    const source = typeof files === 'string' ? new SampleSource(Buffer.from(files)) : treeOf(files)
    await writeOutput(source, join(root, name), { overwrite: true, placing }, host)
    const paths = typeof files === 'string' ? [] : fs.readdirSync(join(root, name), { recursive: true, encoding: 'utf8' }).toSorted()
    return ['', ...paths].map((path) => (fs.statSync(join(root, name, path)).mode & 0o777).toString(8)).join(' ')
  }
  return { deliver, at: (name: string) => join(root, name) }
}

test('a login, a header, a token in the query, keys and a token of the hub are credentials', () => {
  const plain = 'https://example.com/app.tar'
  const secret: SourceAccess[] = [
    { source: 'https://ann:secret@example.com/app.tar' },
    { source: 'ftp://ann@example.com/app.tar' },
    ...['private_token=1', 'v=2&X-Amz-Signature=1', 'sv=1&sig=1', 'apiKey=1'].map((query) => ({ source: `${plain}?${query}` })),
    { source: plain, headers: { 'X-JFrog-Art-Api': '1' } },
    { source: 's3://bucket/key' },
    { source: 'hf://owner/model@main', hub: { token: '1' } },
  ]
  const open: SourceAccess[] = [
    ...['/srv/a@b?token', 'file:///srv/a?token=1', 'ftp://anonymous:a@example.com/x', 'hf://owner/model@main'].map((source) => ({
      source,
    })),
    { source: `${plain}?raw=true&v=2`, headers: { Accept: '*/*', 'User-Agent': 'me' } },
    { source: 's3://bucket/key', s3: { anonymous: true } },
  ]
  assert.deepEqual(
    [...secret, ...open].filter((one) => modesOfSource(one).isPrivate),
    secret,
  )
})

test('the umask applies to new entries that have no mode at their source, and to no others', async (context) => {
  const { deliver, at } = makeBed(context, 0o027)
  assert.equal(await deliver('file', 'v1', PUBLIC), '640')
  assert.equal(await deliver('by-id', 'v1', {}), '640')
  for (const text of ['v1', 'v2']) assert.equal(await deliver('model', { 'sub/weights': text }, PUBLIC), '750 750 640')
  assert.equal(await deliver('tree-by-id', { 'sub/page': 'v1' }, {}), '750 755 644')
  fs.chmodSync(at('file'), 0o644)
  assert.equal(await deliver('file', 'v2', PUBLIC), '644')
  assert.equal(await deliver('tree-by-id', { 'sub/page': 'v2' }, PUBLIC), '750 755 644')
})

test('a source with credentials is delivered as one with the modes 0600 and 0700', async (context) => {
  const { deliver, at } = makeBed(context, 0o022)
  assert.equal(await deliver('key', 'v1', PRIVATE), '600')
  assert.equal(await deliver('model', { 'sub/weights': 'v1' }, PRIVATE), '700 700 600')
  assert.equal(await deliver('site', { 'sub/page': 'v1' }, PUBLIC), '755 755 644')
  assert.equal(await deliver('site', { 'sub/page': 'v1' }, PRIVATE), '755 700 600')
  fs.writeFileSync(at('tool'), 'old', { mode: 0o755 })
  assert.equal(await deliver('tool', 'v1', PRIVATE), '700')
  // A right that the machine gives after a delivery stays.
  fs.chmodSync(at('key'), 0o640)
  assert.equal(await deliver('key', 'v2', PRIVATE), '640')
})
