/** The quick calls have to give the same answers and errors as Node's own. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { NODE_CALLS, type Status } from '../mounts/call-series.ts'
import { Directory } from './directory.ts'
import { lookOf } from './look.ts'
import { nativePath } from './native-path.ts'
import { quickestCalls } from './relative-calls.ts'

const quick = quickestCalls(false)
const skip = quick === NODE_CALLS && 'NOT RUN: this system has only the calls of Node'
const LATIN_1 = 'caf\udce9'

async function openFolder(t: TestContext): Promise<{ root: string; prefix: string }> {
  const root = fs.mkdtempSync(join(tmpdir(), 'polycast-relative-'))
  const directory = await Directory.open(root)
  t.after(async () => {
    await directory.close()
    fs.rmSync(root, { recursive: true })
  })
  return { root, prefix: directory.base.prefix }
}

const shown = (status: Status | undefined): unknown => status && lookOf(status)

test('the status of each kind of entry is the one that Node gives, also for a huge file and a time before 1970', { skip }, async (t) => {
  const { root, prefix } = await openFolder(t)
  for (const name of ['huge', 'old', 'größe', LATIN_1]) fs.writeFileSync(nativePath(join(root, name)), 'bytes', { mode: 0o640 })
  fs.truncateSync(join(root, 'huge'), 2 ** 33 + 1)
  fs.utimesSync(join(root, 'old'), 0, new Date(-86_400_123))
  fs.mkdirSync(join(root, 'folder'), 0o1750)
  fs.linkSync(join(root, 'old'), join(root, 'folder/twin'))
  fs.symlinkSync('huge', join(root, 'link'))
  if (process.getuid?.() === 0) fs.chownSync(join(root, 'old'), 3_000_000_000, 70_000)
  for (const path of ['huge', 'old', 'größe', LATIN_1, 'folder', 'folder/twin', 'link', '', 'missing', 'missing/below'])
    for (const before of [prefix, `${root}/`])
      assert.deepEqual(shown(quick.statusIn(before, path)), shown(NODE_CALLS.statusIn(before, path)), path)
  assert.equal(quick.statusIn('', '/dev/null')?.dev, fs.statSync('/dev/null', { bigint: true }).dev)
  const fd = fs.openSync(join(root, 'old'), 'r')
  t.after(() => fs.closeSync(fd))
  assert.deepEqual(shown(quick.statusOfOpen(fd)), shown(NODE_CALLS.statusOfOpen(fd)))
})

test('a rename replaces nothing, not even a link that leads nowhere, and keeps the bytes of a name', async (t) => {
  for (const calls of [quick, NODE_CALLS]) {
    const { root, prefix } = await openFolder(t)
    for (const name of ['part', 'other', 'taken']) fs.writeFileSync(join(root, name), name)
    fs.symlinkSync('nowhere', join(root, 'link'))
    assert.deepEqual(
      ['taken', 'link', LATIN_1].map((name) => calls.renameIfFree(prefix, 'part', name)),
      [false, false, true],
    )
    assert.equal(calls.renameIfFree(prefix, 'other', 'free'), true)
    const texts = ['taken', LATIN_1, 'free'].map((name) => fs.readFileSync(nativePath(join(root, name)), 'utf8'))
    assert.deepEqual(texts, ['taken', 'part', 'other'])
  }
})

test('a new file follows no link, and its descriptor is closed whichever call has opened it', async (t) => {
  const { root, prefix } = await openFolder(t)
  fs.symlinkSync('target', join(root, 'link'))
  assert.throws(() => quick.createFile(prefix, 'link', 0o600), { code: 'EEXIST', syscall: 'open' })
  for (const name of ['plain', LATIN_1]) {
    const fd = quick.createFile(prefix, name, 0o400)
    fs.writeSync(fd, 'bytes')
    quick.close(fd)
    assert.throws(() => fs.fstatSync(fd), { code: 'EBADF' })
    const { mode, size } = fs.statSync(nativePath(join(root, name)))
    assert.deepEqual([mode & 0o777, size], [0o400, 5])
  }
})

test('a call that fails throws the error of Node, and a NUL does not cut a name short', async (t) => {
  const { root, prefix } = await openFolder(t)
  quick.makeDirectory(prefix, 'made', 0o700)
  assert.equal(fs.statSync(join(root, 'made')).mode & 0o777, 0o700)
  assert.throws(() => quick.makeDirectory(prefix, 'made', 0o700), { code: 'EEXIST', syscall: 'mkdir' })
  assert.throws(() => quick.renameIfFree(prefix, 'missing', 'free'), { code: 'ENOENT', syscall: 'rename' })
  assert.throws(() => quick.statusIn(prefix, 'x'.repeat(300)), { code: 'ENAMETOOLONG' })
  assert.throws(() => quick.statusIn(prefix, 'made\0more'), { code: 'ERR_INVALID_ARG_VALUE' })
})
