/** Releases by logins of one group. The test runs as root, and only pretends to be another user; test/testbed has real ones. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { HISTORY } from '../../../outputs/release-links.ts'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { Bed, versionOf } from './testing/bed.ts'

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }
const COLLEAGUE = 4322

function bedAt(t: TestContext, mode: number, isLogin: boolean = true): Bed {
  const bed = new Bed(temporaryDirectory(t), '', isLogin)
  fs.mkdirSync(bed.place.path)
  fs.chmodSync(bed.place.path, mode)
  return bed
}

test('only a login at a destination of its group opens the history and the releases to that group', async (t) => {
  for (const [mode, isLogin, expected] of [
    [0o2775, true, [0o640, 0o775]],
    [0o2775, false, [0o600, 0o755]],
    [0o775, true, [0o600, 0o755]],
  ] as const) {
    const bed = bedAt(t, mode, isLogin)
    await bed.deliver('v1')
    assert.deepEqual(
      [HISTORY, 'releases'].map((name) => fs.statSync(bed.at(name)).mode & 0o777),
      expected,
    )
  }
})

test("a release never takes a colleague's folder, and leaves an old one that it may not remove whole", AS_ROOT, async (t) => {
  const bed = bedAt(t, 0o2775)
  await bed.deliver('v1')
  fs.chownSync(bed.folderOf('v1'), COLLEAGUE, 0)
  t.mock.method(process as { getuid(): number }, 'getuid', () => 4321)
  assert.equal((await bed.deliver('v1', { deliveryId: 'again' })).path, `${bed.folderOf('v1')}-2`)
  const { access } = fs.promises
  const isClosed = (path: fs.PathLike): boolean => fs.statSync(path).uid === COLLEAGUE
  t.mock.method(fs.promises, 'access', (path: fs.PathLike, mode: number) =>
    isClosed(path) ? Promise.reject(new Error()) : access(path, mode),
  )
  await bed.deliver('v2', { keep: 2 })
  await bed.deliver('v3', { keep: 2 })
  assert.deepEqual([bed.kept, bed.warnings], [['v1', 'v2', 'v3'], []])
  assert.equal((await bed.switchTo('v1', { deliveryId: 'back', undoes: 'v3' })).path, bed.folderOf('v1'))
})

test("a colleague's link `shared` is followed only to a directory that the group may write", AS_ROOT, async (t) => {
  const bed = bedAt(t, 0o2775)
  const target = join(bed.place.roots[0]!, 'private')
  fs.mkdirSync(target, 0o700)
  fs.symlinkSync(target, bed.at('shared'))
  fs.lchownSync(bed.at('shared'), COLLEAGUE, 0)
  await bed.stage('v1')
  const content = { write: bed.writer(versionOf('v1')), samples: async function* () {} }
  const ready = (): Promise<unknown> => bed.releases.ready(bed.place, bed.order('v1', { shared: ['lib/'] }), content)
  await assert.rejects(ready(), /link of the user 4322/)
  // A login other than root has a rule of its own.
  const effective = t.mock.method(process as { geteuid(): number }, 'geteuid', () => COLLEAGUE + 1)
  await assert.rejects(ready(), /another user has made it/)
  effective.mock.restore()
  assert.deepEqual(fs.readdirSync(target), [])
  fs.chmodSync(target, 0o770)
  await ready()
  assert.deepEqual(fs.readdirSync(target), ['lib'])
})
