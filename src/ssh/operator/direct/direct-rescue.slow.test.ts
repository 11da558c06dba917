/** The direct way saves the bytes that no delivery has written, with every kind of tools. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { formatLine, formatRecord, recordNameOf } from '../../../outputs/delivered.ts'
import { lookOf } from '../../../system/files/look.ts'
import { writeOutput } from '../../../outputs/output.ts'
import { SampleHost, SampleSource, treeOf } from '../../../outputs/testing/sample-source.ts'
import type { DirectOutcome } from './direct-delivery.ts'
import { LocalHost, NOBODY, skipWithout } from './testing/local-host.ts'

const gnu = { skip: skipWithout('gnu') }

function put(directory: string, files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(directory, path)), { recursive: true })
    fs.writeFileSync(join(directory, path), text)
  }
}

function build(host: LocalHost, files: Record<string, string>): void {
  fs.rmSync(join(host.sources, 'site'), { recursive: true, force: true })
  put(join(host.sources, 'site'), files)
}

function saved(host: LocalHost, { files }: DirectOutcome): Record<string, string> {
  const { folder = '', paths = [] } = files?.rescued ?? {}
  const read = (path: string): string => (fs.lstatSync(path).isFile() ? fs.readFileSync(path, 'utf8') : `-> ${fs.readlinkSync(path)}`)
  return Object.fromEntries(paths.map((path) => [path, read(join(folder, host.at('site'), path))]))
}

for (const tools of ['gnu', 'busybox', 'bsd', 'least'] as const) {
  test(`with ${tools} tools, own and edited files are rescued once, and touched ones are not`, { skip: skipWithout(tools) }, async (t) => {
    const host = new LocalHost(t, tools)
    const root = host.at('.local/state/polycast/rescued')
    put(host.at('site'), { "it's own": 'own', equal: 'v1' })
    build(host, { "it's own": 'v1', equal: 'v1', touched: 'v1', edited: 'v1', grows: 'v1', 'shrinks/a': 'v1', 'shrinks/b': 'v1' })
    assert.deepEqual(saved(host, await host.send('site', 'site')), { "it's own": 'own' })
    const own = { "it's own": 'own', edited: 'e1', grows: 'e2', 'shrinks/a': 'e3', 'shrinks/own': 'e4', taken: 'e5' }
    put(host.at('site'), own)
    fs.utimesSync(host.at('site/touched'), 5, 5)
    fs.symlinkSync('mine', host.at('site/link'))
    build(host, { "it's own": 'v2', equal: 'v2', touched: 'v22', edited: 'v2', 'grows/a': 'v2', shrinks: 'v2', 'taken/a': 'v2' })
    fs.symlinkSync('equal', join(host.sources, 'site/link'))
    const { preview } = await host.send('site', 'site', { order: { isDryRun: true } })
    const outcome = await host.send('site', 'site')
    assert.deepEqual(saved(host, outcome), { ...own, link: '-> mine' })
    assert.deepEqual(preview?.rescued, { ...outcome.files?.rescued, folder: root })
    assert.equal(fs.statSync(join(outcome.files!.rescued!.folder, host.at("site/it's own"))).nlink, 2, 'equal bytes are linked')
    put(host.at('site'), { edited: 'e1' })
    assert.deepEqual(saved(host, await host.send('site', 'site', { order: { isCleaning: true } })), { edited: 'e1' })
    assert.deepEqual([fs.readdirSync(root).length, fs.statSync(root).mode & 0o777], [2, 0o700])
  })
}

test('the files of another project are rescued, and those of another checkout are not', gnu, async (t) => {
  const host = new LocalHost(t)
  put(host.sources, { 'shop/index.html': 'shop', 'blog/index.html': 'v1', 'blog/blog.js': 'v1' })
  put(host.sources, { 'checkout/index.html': 'v2', 'checkout/blog.js': 'v2' })
  await host.send('shop', 'site')
  assert.deepEqual(saved(host, await host.send('blog', 'site')), { 'index.html': 'shop' })
  assert.deepEqual(saved(host, await host.send('checkout', 'site')), {})
})

test('an edit during the transfer is rescued, and `delete` rescues nothing', gnu, async (t) => {
  const host = new LocalHost(t)
  build(host, { a: 'v1' })
  await host.send('site', 'site')
  build(host, { a: 'v2' })
  const sent = async (): Promise<void> => put(host.at('site'), { a: 'late' })
  assert.deepEqual(saved(host, await host.send('site', 'site', { watch: { sent } })), { a: 'late' })
  put(host.at('site'), { a: 'edited' })
  assert.deepEqual(saved(host, await host.send('site', 'site', { placing: { delete: true } })), {})
})

test('a file that an agent has delivered is told from an edit by its checksum', gnu, async (t) => {
  const host = new LocalHost(t)
  fs.mkdirSync(host.records, { recursive: true, mode: 0o700 })
  await writeOutput(treeOf({ touched: 'v1', edited: 'v1' }), host.at('site'), {}, new SampleHost(host.records))
  fs.utimesSync(host.at('site/touched'), 5, 5)
  put(host.at('site'), { edited: 'e1' })
  build(host, { touched: 'v2', edited: 'v2' })
  assert.deepEqual(saved(host, await host.send('site', 'site')), { edited: 'e1' })
})

test('a single file without a checksum is told from an edit that keeps its size and mtime by its ctime, on both ways', gnu, async (t) => {
  const host = new LocalHost(t)
  const [dest, request] = [host.at('large'), { overwrite: true, rescueRoots: [host.at('rescued')] }]
  fs.mkdirSync(host.records, { recursive: true, mode: 0o700 })
  put(host.sources, { large: 'v2' })
  const ways = [
    async () => (await host.send('large', 'large')).files,
    async () => (await writeOutput(new SampleSource(Buffer.from('v2')), dest, request, new SampleHost(host.records))).files,
  ]
  const write = (text: string) => {
    fs.writeFileSync(dest, text)
    fs.utimesSync(dest, 5, 5)
    return lookOf(fs.lstatSync(dest, { bigint: true }))
  }
  for (const send of ways)
    for (const isEdited of [false, true]) {
      const stamp = write('v1')
      const lines = [formatLine('', { kind: 'file', mode: 0o644, givenMode: 0o644, stamp })]
      fs.writeFileSync(join(host.records, recordNameOf(dest)), formatRecord(dest, { content: 'c1', isBegun: false, at: 0 }, lines))
      // The kernel's clock for files may stand still for some milliseconds.
      while (isEdited && write('e1').ctimeNs === stamp.ctimeNs);
      assert.equal((await send())?.rescued?.count, isEdited ? 1 : undefined)
    }
})

test(
  'a file that cannot be read is refused, until the order allows its loss',
  { skip: gnu.skip || process.getuid?.() !== 0 },
  async (t) => {
    const host = new LocalHost(t, 'gnu', NOBODY)
    put(host.at('site'), { secret: 'of root' })
    fs.chownSync(host.at('site'), NOBODY, NOBODY)
    fs.chownSync(host.at('site/secret'), 0, NOBODY)
    fs.chmodSync(host.at('site/secret'), 0o600)
    build(host, { secret: 'v1', other: 'v1' })
    assert.equal((await host.send('site', 'site', { order: { isDryRun: true } })).error?.code, 'own-files')
    await assert.rejects(host.send('site', 'site'), { code: 'own-files' })
    assert.deepEqual(fs.readdirSync(host.at('site')), ['secret'])
    assert.equal((await host.send('site', 'site', { allow: ['own-files'] })).status, 'done')
  },
)

test('a dropped file in a directory of the host is removed, and the delivery fails if it cannot be', gnu, async (t) => {
  const host = new LocalHost(t)
  put(host.at('site'), { 'etc/cron.d/own': 'own' })
  build(host, { a: 'v1', 'etc/cron.d/job': 'v1' })
  await host.send('site', 'site')
  build(host, { a: 'v1' })
  host.fake('rm', 'case $* in *cron.d/job*) exit 1 ;; esac; real "$@"')
  await assert.rejects(host.send('site', 'site'), { code: 'dest-unfinished' })
  host.fake('rm', 'real "$@"')
  assert.equal((await host.send('site', 'site')).files?.removed, 1)
  assert.deepEqual(fs.readdirSync(host.at('site/etc/cron.d')), ['own'])
})
