/** The list of delivered files is one for all ways and slots of a user, and other users are told of it. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { recordNameOf } from '../../outputs/delivered.ts'
import { temporaryDirectory } from '../../outputs/testing/sample-source.ts'
import { machineName } from '../shared/private-folder.ts'
import { claimState } from '../shared/state-folder.ts'
import { openLists } from './host-lists.ts'

function makeHost(t: TestContext) {
  const cacheFolder = fs.realpathSync(temporaryDirectory(t))
  const dest = join(cacheFolder, 'site')
  fs.mkdirSync(dest)
  const begin = async (isCleaning = false) => {
    const wishes = { name: 'web1', cacheFolder, isCleaning, tree: { dest } }
    const state = await claimState(wishes)
    const lists = await openLists(state.dataDirectory, wishes)
    const record = join(state.dataDirectory, 'placed', recordNameOf(dest))
    const write = (text: string, at = Date.now() + 1000): void => {
      fs.writeFileSync(record, text)
      fs.utimesSync(record, at / 1000, at / 1000)
    }
    const end = (): Promise<void> => lists.close().finally(() => state.release())
    return { otherUsers: lists.otherUsers, record, write, end, slot: join(state.dataDirectory, '..') }
  }
  return { cacheFolder, dest, begin, twin: `${machineName()}.${recordNameOf(dest)}` }
}

test('two commands at a time have one list, which begins as the newest of any slot', async (t) => {
  const { begin } = makeHost(t)
  const first = await begin()
  first.write('older', 1000)
  const ofSecond = first.record.replace(/\.1\/data/, '.2/data')
  fs.mkdirSync(join(ofSecond, '..'), { recursive: true })
  fs.writeFileSync(ofSecond, 'newer')
  const second = await begin()
  assert.equal(fs.readFileSync(first.record, 'utf8'), 'newer')
  second.write('newest')
  await second.end()
  assert.equal(fs.readFileSync(first.record, 'utf8'), 'newest')
  await first.end()
})

test("a user is told of another user's list only while that is the newer one", async (t) => {
  const { cacheFolder, begin, twin } = makeHost(t)
  fs.mkdirSync(join(cacheFolder, 'polycast-lists-4711'))
  fs.writeFileSync(join(cacheFolder, 'polycast-lists-4711', twin), '')
  const first = await begin()
  assert.deepEqual(first.otherUsers, [4711])
  first.write('list')
  await first.end()
  const own = join(cacheFolder, `polycast-lists-${process.getuid!()}`)
  assert.deepEqual([fs.readdirSync(own), fs.statSync(own).mode & 0o777], [[twin], 0o711])
  if (process.platform === 'linux') assert.equal(fs.statSync(join(own, twin)).mode & 0o7777, 0o1644)
  const second = await begin(true)
  await second.end()
  assert.deepEqual([second.otherUsers, fs.existsSync(own)], [[], false])
})

test('other users are told of a list before it is written, since the agent may be killed, and not afterwards if it never was', async (t) => {
  const { cacheFolder, begin, twin } = makeHost(t)
  const path = join(cacheFolder, `polycast-lists-${process.getuid!()}`, twin)
  const idle = await begin()
  assert.ok(fs.existsSync(path))
  await idle.end()
  assert.ok(!fs.existsSync(path))
  const writing = await begin()
  writing.write('list', 5000)
  await writing.end()
  await (await begin()).end()
  assert.equal(fs.statSync(path).mtimeMs, 5000)
})

test('the stages that the direct way has kept are removed once the relayed way has written the destination', async (t) => {
  const { dest, begin } = makeHost(t)
  const idle = await begin()
  const script = join(idle.slot, `kept.${recordNameOf(dest)}`)
  fs.mkdirSync(join(dest, 'stage'))
  fs.writeFileSync(script, `rmdir '${dest}/stage'`)
  fs.utimesSync(script, Date.now() / 1000 - 60, Date.now() / 1000 - 60)
  await idle.end()
  assert.deepEqual(fs.readdirSync(dest), ['stage'])
  const writing = await begin()
  writing.write('list')
  await writing.end()
  assert.deepEqual([fs.readdirSync(dest), fs.existsSync(script)], [[], false])
})

test('the stages that the direct way has kept at any destination are removed after a week', async (t) => {
  const { dest, begin } = makeHost(t)
  const { slot, end } = await begin()
  for (const days of [6, 8]) {
    const [script, at] = [join(slot, `kept.${days}`), Date.now() / 1000 - days * 86_400]
    fs.mkdirSync(join(dest, `stage-${days}`))
    fs.writeFileSync(script, `rmdir '${dest}/stage-${days}'`)
    fs.utimesSync(script, at, at)
  }
  await end()
  assert.deepEqual(fs.readdirSync(dest), ['stage-6'])
})
