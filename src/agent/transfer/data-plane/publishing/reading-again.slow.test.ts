/** A path that is read again for an order, after its next version has begun. The cases run side by side, because each waits a second. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { requireFinished } from '../../sources/finished-source.ts'
import { isSettled } from '../../sources/source-file.ts'
import { unwatched } from '../../sources/watched-call.ts'
import { temporaryDirectory } from '../../store/testing/store-fixture.ts'
import { openNode } from '../testing/thread-node.ts'
import { TreeReader, type ListedTree } from './tree-reader.ts'

const NOBODY = 65_534

interface Case {
  /** The source is the directory, and not its file `a`. */
  readonly isTree?: true
  /** The directory's first reading has ended. */
  readonly wasRead?: true
  readonly change: (at: (name: string) => string, t: TestContext) => void
  /** Without it, the source is read. */
  readonly refusal?: RegExp
}

function beginWriting(t: TestContext, path: string): void {
  const fd = fs.openSync(path, 'w')
  t.after(() => fs.closeSync(fd))
  fs.writeSync(fd, 'the first part')
}

const CASES: Record<string, Case> = {
  'a finished file': { change: (at) => fs.writeFileSync(at('a'), 'new') },
  'an open file': { change: (at, t) => beginWriting(t, at('a')), refusal: /\/a .*open for writing/ },
  'an emptied file': { change: (at) => fs.truncateSync(at('a')), refusal: /\/a .*empty now/ },
  'a directory with a finished file': { isTree: true, change: (at) => fs.writeFileSync(at('a'), 'new') },
  'a directory with an open file': { isTree: true, change: (at, t) => beginWriting(t, at('sub/b')), refusal: /\/b .*open for writing/ },
  'a directory with one more file': { isTree: true, wasRead: true, change: (at) => fs.writeFileSync(at('sub/c'), '') },
  'a directory that lacks a file': { isTree: true, wasRead: true, change: (at) => fs.rmSync(at('sub/b')), refusal: /\/b .*missing now/ },
  'a directory that may lack a file': { isTree: true, change: (at) => fs.rmSync(at('sub/b')), refusal: /\/sub .*may be missing/ },
  'a directory that is unchanged beside its open log': { isTree: true, change: () => undefined },
}

test('a changed source is read again only if it is finished', { concurrency: true, skip: process.platform !== 'linux' }, async (t) => {
  const { node } = await openNode(t, 'origin')
  const run = async (each: TestContext, { isTree, wasRead, change, refusal }: Case): Promise<void> => {
    const root = temporaryDirectory(t)
    const at = (name: string): string => join(root, name)
    const path = isTree ? root : at('a')
    fs.mkdirSync(at('sub'))
    for (const name of ['a', 'sub/b']) fs.writeFileSync(at(name), randomBytes(600_000))
    beginWriting(each, at('log'))
    await until(() => isSettled(fs.statSync(at('log'), { bigint: true }).ctimeNs, Date.now()))
    const orderedAt = Date.now()
    if (wasRead) await node.publishing.publish({ path }, {}, () => undefined)
    change(at, each)
    const reading = node.publishing.publish({ path, orderedAt, allow: ['source-open'] }, {}, () => assert.equal(refusal, undefined))
    await (refusal === undefined ? reading : assert.rejects(reading, { code: 'path-changed', message: refusal }))
  }
  await Promise.all(Object.entries(CASES).map(([name, one]) => t.test(name, (each) => run(each, one))))
})

test('a file that is truncated while the changes of its directory are read is not listed anew', async (t) => {
  const [path, indexes] = [temporaryDirectory(t), temporaryDirectory(t)]
  fs.writeFileSync(join(path, 'kept'), randomBytes(3000))
  await until(() => isSettled(fs.statSync(join(path, 'kept'), { bigint: true }).ctimeNs, Date.now()))
  const changed = join(path, 'changed')
  let calls = 0
  // The first call on the file is its listing, and the second one opens it.
  const reader = new TreeReader((at, work) => {
    if (at === changed && ++calls === 2) fs.truncateSync(changed, 10)
    return work()
  })
  const request = { path, indexes, hasTimes: false, isFresh: false, orderedAt: undefined }
  const { totalBytes } = await new Promise<ListedTree>((listed) => void reader.open(1, request, listed, t.signal))
  reader.remember(1, { lengths: [totalBytes], hashes: new Uint8Array(32) })
  fs.writeFileSync(changed, randomBytes(1000))
  await assert.rejects(
    reader.open(2, request, () => assert.fail('it was listed'), t.signal),
    { code: 'path-changed' },
  )
})

test(
  'a file that was sent with a writer is read again, although its stamp is the same',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const [path, indexes] = [temporaryDirectory(t), temporaryDirectory(t)]
    fs.writeFileSync(join(path, 'closed'), randomBytes(3000))
    beginWriting(t, join(path, 'mapped'))
    await until(() => isSettled(fs.statSync(join(path, 'mapped'), { bigint: true }).ctimeNs, Date.now()))
    const reader = new TreeReader(unwatched)
    const request = { path, indexes, hasTimes: false, isFresh: false, orderedAt: undefined, allow: ['source-open'] }
    const list = (id: number): Promise<ListedTree> => new Promise((listed) => void reader.open(id, request, listed, t.signal))
    const { totalBytes, version } = await list(1)
    reader.remember(1, { lengths: [totalBytes], hashes: new Uint8Array(32) })
    assert.deepEqual([version, (await list(2)).cut?.changedFiles], [undefined, [1]])
  },
)

test('a directory without files is not finished, although its times are old', async (t) => {
  const source = { files: new FileList(), directories: new Map([['/mnt', 1n]]), emptyAt: '/mnt' }
  await assert.rejects(requireFinished(source, { orderedAt: Date.now(), watched: unwatched, signal: t.signal }), /no files now/)
})

test('a file that changes after its listing is not finished, although its writer has closed it', async (t) => {
  const path = join(temporaryDirectory(t), 'a')
  fs.writeFileSync(path, 'the first part')
  const stamp = { ...fs.statSync(path, { bigint: true }), ctimeNs: 1n }
  const source = { files: FileList.of([{ path, offset: 0, bytes: 14, stamp }]), directories: new Map() }
  await assert.rejects(requireFinished(source, { orderedAt: 0, watched: unwatched, signal: t.signal }), /keeps changing/)
})

test(
  "an agent that is not root sees root's writer of its own file, and trusts no other file",
  { skip: process.geteuid?.() !== 0 },
  async (t) => {
    const root = temporaryDirectory(t)
    fs.chmodSync(root, 0o755)
    const paths = ['own-closed', 'own-open', 'foreign'].map((name) => join(root, name))
    for (const path of paths) fs.writeFileSync(path, 'bytes', { mode: 0o644 })
    for (const path of paths.slice(0, 2)) fs.chownSync(path, NOBODY, NOBODY)
    beginWriting(t, paths[1]!)
    // The first call loads koffi, which that user may be unable to read.
    const script = `const { writersOf } = await import(process.argv[1])
    const look = () => writersOf(process.argv.slice(2))
    look()
    process.setuid(${NOBODY})
    console.log(look().join())`
    const module = new URL('../../sources/file-writers.js', import.meta.url).href
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script, module, ...paths])
    assert.equal(stdout.trim(), 'closed,open,unknown')
  },
)
