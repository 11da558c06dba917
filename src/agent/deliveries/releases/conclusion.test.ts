/** A release or an undo is done only if `current` leads to a folder that has its files. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { ReleaseOrder } from './release-staging.ts'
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

test('files that are missing after the switch fail it, unless a hook may have removed them', async (context) => {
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

test('an undo takes no folder that has lost files since it last ran, not even as its last resort', async (context) => {
  const bed = await bedWith(context, 'v1', 'v2')
  removeLib(bed.folderOf('v1'))
  assert.equal(await bed.releases.reserve(bed.place, undoTo(bed, 'v1')), undefined)
  await assert.rejects(bed.releases.reserve(bed.place, undoTo(bed, 'v1'), true), /lacks 1 of its 2 files/)
  await assert.rejects(bed.undo('v2'), /lacks 1 of its 2 files/)
  assert.equal(bed.current, 'v2')
})

test('as its last resort an undo takes a folder that has run without the missing files', async (context) => {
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
