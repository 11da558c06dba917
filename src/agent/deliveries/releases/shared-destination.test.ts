/** Several members have their destination of releases on one network disk. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { test, type TestContext } from 'node:test'
import { fastDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { Bed, versionIn } from './testing/bed.ts'

function makeMembers(context: TestContext): [Bed, Bed, Bed] {
  const directory = fastDirectory(context)
  return [new Bed(directory, 'web1'), new Bed(directory, 'web2'), new Bed(directory, 'web3')]
}

const callsOf = ({ calls }: Bed): string[] => calls.splice(0).map(({ action, path }) => `${action} ${versionIn(path)}`)

test('one member writes and switches, the others name it, and each runs its own hook', async (context) => {
  const members = makeMembers(context)
  for (const version of ['v1', 'v2']) {
    const staged = await Promise.all(members.map((member) => member.stage(version)))
    const writer = staged.findIndex(({ files }) => files?.written === 2)
    const found = { written: 0, unchanged: 2, removed: 0, changedHere: 0, found: 2, writtenBy: `web${writer + 1}` }
    assert.deepEqual(
      staged.toSpliced(writer, 1).map(({ files }) => files),
      [found, found],
    )
    const switched = await Promise.all(members.map((member) => member.switchTo(version)))
    assert.equal(switched.filter(({ switchedBy, error }) => switchedBy !== undefined && error === undefined).length, 2)
    assert.deepEqual(members.flatMap(callsOf), Array(3).fill(`deliver ${version}`))
  }
  const undone = await Promise.all(members.map((member) => member.undo('v2')))
  assert.deepEqual(
    undone.map(({ path, error }) => error ?? versionIn(path!)),
    ['v1', 'v1', 'v1'],
  )
  assert.deepEqual(
    [members.flatMap(callsOf), fs.readdirSync(members[0].at())],
    [Array(3).fill('undo v1'), ['.polycast-releases.json', 'current', 'releases']],
  )
})

test("a release that the first member rolled back fails on the others, but a later member's failure leaves the link", async (context) => {
  const [first, second, third] = makeMembers(context)
  await first.deliver('v1')
  await first.deliver('bad')
  assert.match((await second.deliver('bad')).error?.message ?? '', /that was on web1/)
  assert.deepEqual([second.current, second.calls], ['v1', []])
  await first.deliver('v2')
  third.hook = () => 1
  assert.match((await third.deliver('v2')).error?.message ?? '', /the link stays, because web1/)
  assert.equal(third.current, 'v2')
})

test('a member that gives up leaves the folder to those that still wait, and the last one removes it', async (context) => {
  const [first, second] = makeMembers(context)
  await first.deliver('v1')
  for (const member of [first, second]) await member.stage('v2')
  await first.releases.abandon(first.place, 'v2')
  assert.deepEqual(first.kept, ['v1', 'v2'])
  await second.releases.abandon(second.place, 'v2')
  assert.deepEqual(first.kept, ['v1'])
})

test('a member that gets a release after another member has switched to a newer one does not report it as done', async (context) => {
  const [first, second] = makeMembers(context)
  for (const version of ['v1', 'v2']) await first.deliver(version)
  assert.match((await second.deliver('v1')).error?.message ?? '', /not in use after its switch/)
  assert.deepEqual([second.current, second.calls], ['v2', []])
})

test('a member without a record of the folder still finds that it lacks files', async (context) => {
  const [first, second] = makeMembers(context)
  for (const version of ['v1', 'v2']) await first.deliver(version)
  fs.rmSync(`${first.folderOf('v1')}/lib`, { recursive: true })
  await assert.rejects(second.undo('v2'), /lacks 1 of its 2 files/)
})

test('a member that has found the folder whole is not named as its writer', async (context) => {
  const [first, second, third] = makeMembers(context)
  for (const version of ['v1', 'v2']) await first.deliver(version)
  await second.stage('v1', { deliveryId: 'again' })
  const { files } = await third.stage('v1', { deliveryId: 'again' })
  assert.deepEqual([files?.found, files?.writtenBy], [2, undefined])
})
