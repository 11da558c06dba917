/** An output tells the machine's changes to bytes and modes from its own. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { withoutUndefined } from '../core/lib/testing/without-undefined.ts'
import { formatLine } from './delivered.ts'
import { differencesAt } from './differences.ts'
import { MIN_BATCH_ENTRIES } from './disk/file-batches.ts'
import { lookOf } from '../system/files/look.ts'
import { writeOutput, type OutputOptions } from './output.ts'
import { SampleHost, SampleSource, temporaryDirectory, treeOf, type Files } from './testing/sample-source.ts'

const modeOf = (path: string): string => (fs.statSync(path).mode & 0o7777).toString(8)

function makeSite(context: TestContext) {
  const [site, host] = [join(temporaryDirectory(context), 'site'), new SampleHost(temporaryDirectory(context))]
  const deliver = async (source: Files | string, options: OutputOptions = {}) => {
    const content = typeof source === 'string' ? new SampleSource(Buffer.from(source)) : treeOf(source)
    return (await writeOutput(content, site, { overwrite: true, ...options }, host)).files
  }
  return { site, host, deliver }
}

/** Changes a file's first byte, and restores its mtime, which must be a whole second. */
function editUnseen(path: string): void {
  const { mtime, ctimeNs } = fs.statSync(path, { bigint: true })
  fs.writeFileSync(path, '!', { flag: 'r+' })
  do fs.utimesSync(path, mtime, mtime)
  while (fs.statSync(path, { bigint: true }).ctimeNs === ctimeNs)
}

for (const count of [0, MIN_BATCH_ENTRIES]) {
  test(`an edit that keeps size and mtime is found, and a chmod is no edit (beside ${count} files)`, async (context) => {
    const { site, host, deliver } = makeSite(context)
    const others = Object.fromEntries(Array.from({ length: count }, (_, index) => [`others/${index}`, 'same']))
    const file = { mode: 0o644, text: 'v1', modifiedAtUs: 1e15 }
    fs.mkdirSync(site)
    fs.writeFileSync(join(site, 'found'), 'v1')
    await deliver({ ...others, edited: file, found: file, here: file, private: file }, { placing: { times: true } })
    for (const name of ['edited', 'here']) editUnseen(join(site, name))
    for (const name of ['edited', 'found', 'private']) fs.chmodSync(join(site, name), 0o600)
    assert.deepEqual((await differencesAt(site, host.records, 'bytes'))?.changed.toSorted(), ['edited', 'here'])
    assert.deepEqual(withoutUndefined(await deliver({ ...others, here: 'v2' })), {
      written: 1,
      unchanged: count,
      removed: 2,
      changedHere: 1,
    })
    assert.equal(fs.readFileSync(join(site, 'edited'), 'utf8'), '!1')
  })
}

test('a record without checksums, as version 0.2 wrote it, judges files by their size and mtime', async (context) => {
  const { site, host, deliver } = makeSite(context)
  await deliver({ edited: 'v1', touched: 'v1' })
  const { entries, ...head } = (await host.records.read(site))!
  const lines = [...entries].map(([path, [entry]]) => Buffer.from(`${formatLine(path, { ...entry!, checksum: undefined })}\n`))
  await host.records.write(site, head, () => lines, false)
  fs.linkSync(join(site, 'touched'), join(site, '..', 'snapshot'))
  fs.writeFileSync(join(site, 'edited'), 'edited')
  await deliver({ next: 'v2' })
  assert.deepEqual(fs.readdirSync(site), ['edited', 'next'])
})

test("an entry's mode follows the source, except where the machine has chosen it", async (context) => {
  const { site, deliver } = makeSite(context)
  const names = ['new', 'open', 'private', 'touched', 'folder', '.']
  const modesAfter = async (mode: number, text: string, options?: OutputOptions): Promise<string[]> => {
    const [file, directory] = [{ mode, text }, mode | ((mode & 0o444) >> 2)]
    await deliver(
      { new: file, open: file, private: file, touched: file, folder: { directory } },
      { attributes: { mode: directory, modifiedAtMs: 0 }, ...options },
    )
    return names.map((name) => modeOf(join(site, name)))
  }
  await deliver({}, { attributes: { mode: 0o700, modifiedAtMs: 0 } })
  for (const [name, mode] of Object.entries({ open: 0o644, private: 0o600 })) {
    fs.writeFileSync(join(site, name), 'of the machine')
    fs.chmodSync(join(site, name), mode)
  }
  assert.deepEqual(await modesAfter(0o600, 'v1'), ['600', '600', '600', '600', '700', '700'])
  fs.chmodSync(join(site, 'touched'), 0o640)
  assert.deepEqual(await modesAfter(0o644, 'v1'), ['644', '644', '600', '640', '755', '755'])
  assert.deepEqual(await modesAfter(0o600, 'v2'), ['600', '600', '600', '600', '700', '755'])
  assert.deepEqual(await modesAfter(0o644, 'v3', { placing: { replace: true } }), ['644', '644', '600', '640', '755', '755'])
})

test('a private file stays private if the next source has no mode, and an ordered mode survives a wider source', async (context) => {
  const { site, deliver } = makeSite(context)
  const mode = (bits: number): OutputOptions => ({ attributes: { mode: bits, modifiedAtMs: 0 } })
  await deliver('v1', mode(0o600))
  await deliver('from a URL')
  assert.equal(modeOf(site), '600')
  fs.rmSync(site)
  await deliver('v1', { ...mode(0o600), placing: { mode: '0600' } })
  await deliver('v2', mode(0o644))
  assert.equal(modeOf(site), '600')
})

test('links and directories that are there already get the times of their source', async (context) => {
  const { site, deliver } = makeSite(context)
  const source = { link: { target: 'a', modifiedAtUs: 1e15 }, theirs: { directory: 0o755, modifiedAtUs: 1e15 } }
  fs.mkdirSync(join(site, 'theirs'), { recursive: true })
  await deliver(source)
  await deliver(source, { placing: { times: true } })
  for (const name of ['link', 'theirs']) assert.equal(fs.lstatSync(join(site, name)).mtimeMs, 1e12, name)
})

test('a comparison for some names does not count the missing files of other names', async (context) => {
  const { site, host, deliver } = makeSite(context)
  await deliver({ ours: 'v1', theirs: 'v1' })
  fs.rmSync(join(site, 'theirs'))
  assert.equal((await differencesAt(site, host.records, 'names', ['ours']))?.missing, 0)
  assert.equal((await differencesAt(site, host.records, 'names', ['ours', 'theirs']))?.missing, 1)
})

test('in a root, several sources remove no entry that they only name, make no link, and make nothing outside', async (context) => {
  const { site, deliver } = makeSite(context)
  fs.mkdirSync(join(site, 'own'), { recursive: true })
  fs.utimesSync(join(site, '..'), 1, 1)
  const attributes = { mode: 0o700, modifiedAtMs: 0, hasSeveralSources: true } as const
  const placing = { delete: true, spare: ['/*', '!/a', '!/own'] }
  const options = { roots: [site], attributes, placing, writer: { name: 'w', id: '0'.repeat(16) } }
  await deliver({ a: 'v1' }, options)
  await assert.rejects(deliver({ a: { target: 'own' } }, options), /dest-not-writable/)
  await assert.rejects(deliver({ a: 'v2' }, { ...options, placing: { delete: true } }), /dest-outside-root/)
  assert.deepEqual([fs.readdirSync(site), fs.statSync(join(site, '..')).mtimeMs], [['a', 'own'], 1000])
})

for (const count of [2, MIN_BATCH_ENTRIES + 1])
  test(`of ${count} files, a doubted one is written again if its bytes are wrong, although it has its recorded stamp`, async (context) => {
    const { site, host, deliver } = makeSite(context)
    const files = Object.fromEntries(Array.from({ length: count }, (_, index) => [`f${index}`, `text ${index}`]))
    await deliver(files)
    fs.writeFileSync(join(site, 'f0'), '!', { flag: 'r+' })
    // Only a disk can keep a ctime, so the record is given the new stamp.
    const stamps = ['f0', 'f1'].map((name) => lookOf(fs.statSync(join(site, name), { bigint: true })))
    const { entries, ...head } = (await host.records.read(site))!
    const lines = [...entries].map(([path, [entry]]) => `${formatLine(path, path === 'f0' ? { ...entry!, stamp: stamps[0] } : entry!)}\n`)
    await host.records.write(site, { ...head, at: head.at + 5000 }, () => [Buffer.from(lines.join(''))], false)
    assert.equal((await deliver(files)).written, 0)

    await host.records.doubt(stamps)
    const found = await differencesAt(site, host.records, 'names')
    assert.deepEqual([found?.damaged, found?.changed], [1, []])
    const { written, changedHere } = await deliver(files)
    assert.deepEqual([written, changedHere, fs.readFileSync(join(site, 'f0'), 'utf8')], [1, 0, 'text 0'])
    assert.equal((await differencesAt(site, host.records, 'names'))?.damaged, 0)
  })
