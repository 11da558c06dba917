/** The machine's own files outlive their release, and the products of hooks do not. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test } from 'node:test'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import type { ReleaseOrder, Switched } from './releases.ts'
import { Bed, versionOf } from './testing/bed.ts'

function put(path: string, text: string): void {
  fs.mkdirSync(dirname(path), { recursive: true })
  fs.writeFileSync(path, text)
}

async function release(bed: Bed, version: string, more: Partial<ReleaseOrder> = {}): Promise<Switched> {
  await bed.stage(version, more)
  await bed.releases.ready(bed.place, bed.order(version, more), { write: bed.writer(versionOf(version), more), async *samples() {} })
  return bed.switchTo(version, more)
}

/** The texts of the rescued files, by their paths below their release. */
function rescued(bed: Bed): Record<string, string> {
  if (!fs.existsSync(bed.at('rescued'))) return {}
  const paths = fs.readdirSync(bed.at('rescued'), { recursive: true, encoding: 'utf8' })
  const files = paths.filter((path) => fs.statSync(bed.at('rescued', path)).isFile())
  return Object.fromEntries(files.map((path) => [path.replace(/^[^/]*\//, ''), fs.readFileSync(bed.at('rescued', path), 'utf8')]))
}

test('written and edited files are rescued when their release goes, and the receipt says so once', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'v1', { shared: ['log/'] })
  const own = { 'data/2026/invoice': 'paid', 'lib/same': 'edited' }
  for (const [path, text] of Object.entries({ ...own, 'lib/__pycache__/same.pyc': '', 'node_modules/x': '' }))
    put(bed.at('current', path), text)
  fs.chmodSync(bed.at('current/version'), 0o600)
  const said = []
  for (const version of ['v2', 'v3', 'v4', 'v5']) said.push((await release(bed, version)).warnings?.join())
  assert.deepEqual([rescued(bed), bed.kept], [own, ['v3', 'v4', 'v5']])
  assert.deepEqual(said.map(Boolean), [false, false, true, false])
  assert.match(said[2]!, new RegExp(`rescued/${basename(bed.folderOf('v1'))}.* and 1 more$`))
})

test("the products of the hook before are not rescued, unless they have changed or were the application's first", async (context) => {
  const bed = new Bed(fastDirectory(context))
  let runs = 0
  bed.hook = ({ action, path }) => {
    if (action !== 'before') return 0
    runs++
    for (const name of ['vendor/a', 'vendor/b', 'lib/same']) put(join(path, name), 'built'.repeat(runs))
    if (runs === 1) put(join(path, 'state'), 'empty')
    // The application goes on writing while the hook runs in its folder.
    if (runs === 2) for (const name of ['state', 'upload']) fs.appendFileSync(join(path, name), '!')
    return 0
  }
  await release(bed, 'v1', { before: 'restart' })
  put(bed.at('current/state'), 'all orders')
  await release(bed, 'v1', { before: 'restart', deliveryId: 'again' })
  for (const version of ['v2', 'v3', 'v4', 'v5']) await release(bed, version, { before: 'restart' })
  assert.deepEqual(rescued(bed), { state: 'all orders!', upload: '!' })
  assert.equal(fs.readdirSync(bed.at()).filter((name) => name.startsWith('.polycast-built-')).length, 3)
})

test('files are rescued from a release that was undone, and from an old folder that is written again', async (context) => {
  const bed = new Bed(fastDirectory(context))
  await release(bed, 'v1')
  put(bed.at('current/lib/same'), 'edited')
  await release(bed, 'v2')
  await release(bed, 'v3')
  put(bed.at('current/upload'), 'a picture')
  await bed.undo('v3')
  const { warnings } = await release(bed, 'v1', { deliveryId: 'again' })
  assert.deepEqual([rescued(bed), warnings?.length], [{ 'lib/same': 'edited', upload: 'a picture' }, 2])
})

test('a member without a record of the release rescues only the files that are newer than the delivery', async (context) => {
  const directory = fastDirectory(context)
  const [first, second] = [new Bed(directory, 'a'), new Bed(directory, 'b')]
  await release(first, 'v1')
  const deliveredAt = Date.now()
  // The clock of a file system advances in ticks.
  do put(first.at('current/upload'), 'a picture')
  while (fs.statSync(first.at('current/upload')).ctimeMs <= deliveredAt + 1)
  for (const version of ['v2', 'v3', 'v4']) await release(second, version)
  assert.deepEqual(rescued(second), { upload: 'a picture' })
})
