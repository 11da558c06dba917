/** A release or an undo is done only if `current` leads to a folder that has its files. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { treeOf } from '../../../outputs/testing/sample-source.ts'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { ReleaseOrder } from './release-staging.ts'
import type { Switched } from './releases.ts'
import { Bed, versionOf } from './testing/bed.ts'

async function bedWith(context: TestContext, ...versions: string[]): Promise<Bed> {
  const bed = new Bed(fastDirectory(context))
  for (const version of versions) await bed.deliver(version)
  return bed
}

const removeLib = (folder: string): void => fs.rmSync(join(folder, 'lib'), { recursive: true })
const undoTo = (bed: Bed, version: string): ReleaseOrder => bed.order(version, { deliveryId: 'undo', undoes: 'v2' })

test('a folder that has lost files while it waited for its turn is written again', async (context) => {
  const bed = await bedWith(context, 'v1')
  await bed.stage('v2')
  removeLib(bed.folderOf('v2'))
  const { files } = await bed.releases.ready(bed.place, bed.order('v2'), {
    write: bed.writer(versionOf('v2')),
    samples: async function* () {},
  })
  assert.deepEqual(
    [files?.written, (await bed.switchTo('v2')).differingFiles, fs.existsSync(bed.at('current/lib/same'))],
    [1, undefined, true],
  )
})

test('files that are missing after the switch fail the release, unless a hook may have removed them', async (context) => {
  const bed = await bedWith(context, 'v1')
  const { hook: _hook, ...withoutHook } = bed.order('v2')
  await bed.stage('v2')
  removeLib(bed.folderOf('v2'))
  assert.match((await bed.releases.switchTo(bed.place, withoutHook)).error?.message ?? '', /is damaged: .* lacks 1 of its 2 files/)
  bed.hook = ({ path }) => (removeLib(path), 0)
  const { error, differingFiles } = await bed.deliver('v3')
  assert.deepEqual([error, differingFiles], [undefined, 1])
})

test('a link that leads elsewhere after the hook fails the release', async (context) => {
  const bed = await bedWith(context, 'v1')
  bed.hook = ({ previousPath }) => {
    fs.rmSync(bed.at('current'))
    fs.symlinkSync(previousPath!, bed.at('current'))
    return 0
  }
  assert.match((await bed.deliver('v2')).error?.message ?? '', /not in use after its switch: .*current leads to/)
})

test('when a hook points the link at a folder inside the release, the release is done', async (context) => {
  const bed = await bedWith(context, 'v1')
  bed.hook = ({ path }) => {
    fs.rmSync(bed.at('current'))
    fs.symlinkSync(join(path, 'lib'), bed.at('current'))
    return 0
  }
  assert.deepEqual([(await bed.deliver('v2')).error, fs.existsSync(bed.at('current/same'))], [undefined, true])
})

test('when an earlier version has not counted the missing files of a release without hooks, an undo returns to it', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  removeLib(bed.folderOf('v1'))
  const file = bed.at('.polycast-releases.json')
  const isOld = (key: string): boolean => !['files', 'missingWhenLeft', 'alteredByHooks'].includes(key)
  const history = JSON.parse(fs.readFileSync(file, 'utf8')) as { folders: object[] }
  const folders = history.folders.map((folder) => Object.fromEntries(Object.entries(folder).filter(([key]) => isOld(key))))
  fs.writeFileSync(file, JSON.stringify({ ...history, folders }))
  const { hook: _hook, ...order } = undoTo(bed, 'v1')
  assert.equal(await bed.releases.reserve(bed.place, order, true), 1)
  await bed.releases.ready(bed.place, order, undefined)
  const { error, differingFiles } = await bed.releases.switchTo(bed.place, order)
  assert.deepEqual([bed.current, error, differingFiles], ['v1', undefined, 1])
})

test('an undo refuses a folder that has lost files since it was last in use, even as a last resort', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  removeLib(bed.folderOf('v1'))
  assert.equal(await bed.releases.reserve(bed.place, undoTo(bed, 'v1')), undefined)
  await assert.rejects(bed.releases.reserve(bed.place, undoTo(bed, 'v1'), true), /lacks 1 of its 2 files/)
  await assert.rejects(bed.undo('v2'), /lacks 1 of its 2 files/)
  assert.equal(bed.current, 'v2')
})

test('as a last resort, an undo accepts a folder whose files were already missing while it was in use', async (context) => {
  const bed = await bedWith(context, 'v1')
  removeLib(bed.folderOf('v1'))
  await bed.deliver('v2')
  const order = undoTo(bed, 'v1')
  assert.deepEqual([await bed.releases.reserve(bed.place, order), await bed.releases.reserve(bed.place, order, true)], [undefined, 1])
  await bed.releases.ready(bed.place, order, undefined)
  const { error, differingFiles } = await bed.releases.switchTo(bed.place, order)
  assert.deepEqual([bed.current, error, differingFiles], ['v1', undefined, 1])
})

test('an undo fails if its release is still in use and the history has lost the switch', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  fs.rmSync(bed.at('.polycast-releases.json'))
  const undoing = bed.releases.undo(bed.place, { deliveryId: 'undo', undoes: 'v2', switchedTo: bed.folderOf('v2') })
  await assert.rejects(undoing, { code: 'undo-impossible' })
})

const PROGRAM = treeOf({ version: 'v1', run: { mode: 0o755, text: '#!/bin/sh' }, 'lib/same': 'always' })
const modeOfRun = (bed: Bed): number => fs.statSync(bed.at('current/run')).mode & 0o777
const programOrder = (bed: Bed, deliveryId: string): ReleaseOrder =>
  bed.order('v1', { deliveryId, contentId: PROGRAM.id, ...(deliveryId === 'undo' && { undoes: 'v2' }) })

/** Takes the steps of a member. An undo writes the content only if the folder cannot be used as it is. */
async function sendProgram(bed: Bed, deliveryId: string): Promise<Switched & { isFetched: boolean }> {
  const order = programOrder(bed, deliveryId)
  const isFetched = order.undoes === undefined || (await bed.releases.reserve(bed.place, order)) === undefined
  const content = isFetched ? { write: bed.writer(PROGRAM), samples: async function* () {} } : undefined
  if (content !== undefined) await bed.releases.stage(bed.place, order, content.write)
  await bed.releases.ready(bed.place, order, content)
  return { ...(await bed.releases.switchTo(bed.place, order)), isFetched }
}

/**
 * Removes the executable bit of `run`. A chmod is detected only by a new ctime, and the kernel's clock is coarse, so this repeats until the
 * ctime changes.
 */
function takeBit(folder: string): void {
  const ctimeOf = (): bigint => fs.statSync(join(folder, 'run'), { bigint: true }).ctimeNs
  for (const before = ctimeOf(); ctimeOf() === before;) fs.chmodSync(join(folder, 'run'), 0o640)
}

function breakLink(folder: string, path: string): void {
  fs.rmSync(join(folder, path), { recursive: true })
  fs.symlinkSync('../../nowhere', join(folder, path))
}

for (const [way, isInUse] of [
  ['undo', false],
  ['undo', true],
  ['again', false],
  ['again', true],
] as const) {
  test(`a lost executable bit and a link that leads nowhere are repaired: ${way}, in use: ${isInUse}`, async (context) => {
    for (const path of [undefined, 'lib/same', 'lib']) {
      const bed = await bedWith(context)
      const { path: folder = '' } = await sendProgram(bed, 'v1')
      if (!isInUse) await bed.deliver('v2')
      takeBit(folder)
      if (path !== undefined) breakLink(folder, path)
      const { error, differingFiles } = await sendProgram(bed, way)
      const text = fs.readFileSync(bed.at('current/lib/same'), 'utf8')
      assert.deepEqual([error, differingFiles, modeOfRun(bed), text], [undefined, undefined, 0o750, 'always'])
    }
  })
}

test('when the content is unavailable, an undo restores an executable bit but fails on a dangling link', async (context) => {
  const bed = await bedWith(context)
  const { path: folder = '' } = await sendProgram(bed, 'v1')
  await bed.deliver('v2')
  takeBit(folder)
  assert.deepEqual([(await bed.undo('v2')).error, modeOfRun(bed)], [undefined, 0o750])
  await bed.deliver('v3')
  breakLink(folder, 'run')
  await assert.rejects(bed.releases.reserve(bed.place, programOrder(bed, 'undo'), true), /leads nowhere in the place of run/)
  await assert.rejects(bed.undo('v3'), /leads nowhere in the place of run/)
})

test('modes and links that a hook has changed do not count as damage', async (context) => {
  const bed = await bedWith(context)
  bed.hook = ({ path }) => (takeBit(path), breakLink(path, 'lib/same'), 0)
  const sent = await sendProgram(bed, 'v1')
  bed.hook = () => 0
  await bed.deliver('v2')
  const { error, differingFiles, isFetched } = await sendProgram(bed, 'undo')
  assert.deepEqual([sent.error, sent.differingFiles, error, differingFiles], [undefined, undefined, undefined, undefined])
  assert.deepEqual([isFetched, modeOfRun(bed)], [false, 0o640])
})
