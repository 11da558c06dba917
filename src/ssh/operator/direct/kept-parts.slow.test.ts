/** A large delivery, or one with a time limit, goes on where its last try has stopped. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fail } from '../../../system/errors.ts'
import { SendingPace } from '../../shared/sending-pace.ts'
import type { SentBatch } from './direct-transfer.ts'
import { LocalHost, skipWithout, type Tools } from './testing/local-host.ts'

const GNU = { skip: skipWithout('gnu') }
const LARGE_BYTES = 2 * 1024 * 1024

/** A host with a delivery of `app` that was cut off in its large file. Returns the bytes that have arrived. */
async function broken(t: TestContext, tools: Tools = 'gnu'): Promise<{ host: LocalHost; arrived: number; total: number }> {
  const host = new LocalHost(t, tools)
  fs.mkdirSync(join(host.sources, 'app/a'), { recursive: true })
  for (const name of ['a/one', 'a/two', 'z']) fs.writeFileSync(join(host.sources, 'app', name), 'small')
  fs.symlinkSync('z', join(host.sources, 'app/link'))
  fs.writeFileSync(join(host.sources, 'app/large'), randomBytes(LARGE_BYTES))
  let arrived = 0
  const sent = async ({ bytes }: SentBatch): Promise<void> => {
    if ((arrived += bytes) > 1000) host.shell!.abort(fail('ssh-lost', { host: 'web1', reason: 'cut' }))
  }
  await assert.rejects(host.send('app', 'app', { order: { hasTimeLimit: true }, watch: { sent } }), { code: 'ssh-lost' })
  return { host, arrived, total: LARGE_BYTES + 15 }
}

function assertWhole(host: LocalHost): void {
  execFileSync('diff', ['-r', join(host.sources, 'app'), host.at('app')])
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['app', 'cache'])
  assert.deepEqual(fs.readdirSync(join(host.records, '../..')), ['data'])
}

for (const tools of ['gnu', 'busybox'] as const)
  test(`with ${tools}, the next try sends only the rest`, { skip: skipWithout(tools) }, async (t) => {
    const { host, arrived, total } = await broken(t, tools)
    let bytes = 0
    await host.send('app', 'app', { watch: { sent: async (batch) => void (bytes += batch.bytes) } })
    assert.equal(arrived + bytes, total)
    assertWhole(host)
  })

test('bytes of an older source are not kept, although it has the same sizes', GNU, async (t) => {
  const { host } = await broken(t)
  fs.writeFileSync(join(host.sources, 'app/large'), randomBytes(LARGE_BYTES))
  fs.writeFileSync(join(host.sources, 'app/a/one'), 'other')
  await host.send('app', 'app', { order: { hasTimeLimit: true } })
  assertWhole(host)
})

/** Cuts off the delivery of the file `large` once a third of it has arrived. Returns the bytes that have. */
async function cutOff(host: LocalHost, bytes: Buffer): Promise<number> {
  fs.writeFileSync(join(host.sources, 'large'), bytes)
  let [arrived, isTold] = [0, false]
  const sent = async (batch: SentBatch): Promise<void> => {
    if ((arrived += batch.bytes) > bytes.length / 3) host.shell!.abort(fail('ssh-lost', { host: 'web1', reason: 'cut' }))
  }
  const order = { pace: new SendingPace(4 * bytes.length) }
  await assert.rejects(host.send('large', 'large', { order, watch: { sent, onKept: () => (isTold = true) } }), { code: 'ssh-lost' })
  assert.ok(isTold)
  return arrived
}

test('a large delivery resumes without a time limit too', GNU, async (t) => {
  const [host, bytes] = [new LocalHost(t), randomBytes(8 * LARGE_BYTES)]
  const arrived = await cutOff(host, bytes)
  assert.equal((await host.send('large', 'large')).receivedBytes, bytes.length - arrived)
  assert.ok(fs.readFileSync(host.at('large')).equals(bytes))
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['cache', 'large'])
})

test("a broken delivery's bytes give way to another file that needs their room, but not to a dry run", GNU, async (t) => {
  const host = new LocalHost(t)
  await cutOff(host, randomBytes(8 * LARGE_BYTES))
  const [stage] = fs.readdirSync(host.home).filter((name) => /^\.polycast-[\da-f]{8}$/.test(name))
  host.fake('df', `[ -e "${host.at(stage!)}" ] && echo /dev/sda 9000 9000 0 100% / || real "$@"`)
  fs.writeFileSync(join(host.sources, 'next'), randomBytes(LARGE_BYTES))
  assert.equal((await host.send('next', 'next', { order: { isDryRun: true } })).error?.code, 'no-space')
  await host.send('next', 'next')
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['cache', 'next'])
})

test('when the source was rebuilt after a break, the bytes that have arrived serve as its older version', GNU, async (t) => {
  const [host, bytes] = [new LocalHost(t), randomBytes(8 * LARGE_BYTES)]
  const arrived = await cutOff(host, bytes)
  const rebuilt = Buffer.concat([Buffer.from('a new beginning'), bytes])
  fs.writeFileSync(join(host.sources, 'large'), rebuilt)
  const { reusedBytes } = await host.send('large', 'large', { order: { differences: 'always' } })
  assert.ok(reusedBytes > arrived - 8192, `${reusedBytes} of ${arrived}`)
  assert.ok(fs.readFileSync(host.at('large')).equals(rebuilt))
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['cache', 'large'])
})

test('stages that have filled the disk do not stay', GNU, async (t) => {
  const host = new LocalHost(t)
  host.fake('dd', 'echo "dd: error writing: No space left on device" >&2; exit 1')
  fs.writeFileSync(join(host.sources, 'large'), randomBytes(4 * LARGE_BYTES))
  await assert.rejects(host.send('large', 'large'), { code: 'no-space' })
  assert.deepEqual(fs.readdirSync(host.home), ['cache'])
  assert.deepEqual(fs.readdirSync(join(host.records, '../..')), ['data'])
})

test('a try without a time limit resumes stages that are older than a week', GNU, async (t) => {
  const { host } = await broken(t)
  host.fake('find', 'real "$@"')
  const slot = join(host.records, '../..')
  for (const name of fs.readdirSync(slot)) fs.utimesSync(join(slot, name), 1, 1)
  await host.send('app', 'app')
  assertWhole(host)
})

test('a source with other files removes the kept stages', GNU, async (t) => {
  const { host } = await broken(t)
  fs.rmSync(join(host.sources, 'app/large'))
  await host.send('app', 'app')
  assertWhole(host)
})

test('stages that nobody resumes go with any delivery after a week, and at once with --ssh-clean', GNU, async (t) => {
  for (const isCleaning of [false, true]) {
    const { host } = await broken(t)
    host.fake('find', 'real "$@"')
    const slot = join(host.records, '../..')
    await host.send('app/z', 'first')
    const [note] = fs.readdirSync(slot).filter((name) => name.startsWith('kept.'))
    if (!isCleaning) fs.utimesSync(join(slot, note!), 1, 1)
    await host.send('app/z', 'second', { order: { isCleaning } })
    assert.deepEqual(
      fs.readdirSync(host.home).filter((name) => /^\.polycast-[\da-f]+$/.test(name)),
      [],
    )
  }
})
