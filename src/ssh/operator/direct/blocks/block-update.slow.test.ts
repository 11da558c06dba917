/** A large file that replaces an older one goes as its changed blocks, with the real tools of a host. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { variation, variationIf } from '../../../../core/lib/testing/sampling.ts'
import { fail } from '../../../../system/errors.ts'
import { randomBytes } from '../../../../agent/transfer/store/testing/store-fixture.ts'
import { SendingPace } from '../../../shared/sending-pace.ts'
import type { DirectOutcome } from '../direct-delivery.ts'
import type { SentBatch } from '../direct-transfer.ts'
import { LocalHost, skipWithout, type LocalWish } from '../testing/local-host.ts'

const GNU = { skip: skipWithout('gnu') }
const MIB = 1024 * 1024
const ALWAYS: LocalWish = { order: { differences: 'always' } }
const noise = (seed: string, bytes: number): Buffer => Buffer.from(randomBytes(seed, bytes))
const OLDER = noise('older', 2 * MIB)
const TEXT = Buffer.from(OLDER.toString('hex'))

/** Inserts, changes and removes some bytes. */
function edited(bytes: Buffer): Buffer {
  const parts = [bytes.subarray(0, 300_001), Buffer.from('new'), bytes.subarray(300_001, 900_000), bytes.subarray(950_000)]
  return Buffer.concat(parts).fill('x', 1_500_000, 1_500_010)
}

const packed = (input: Buffer, level = 6): Buffer => execFileSync('gzip', [`-${level}`], { input, maxBuffer: 16 * MIB })

function prepare(host: LocalHost, older: Buffer, newer: Buffer, name: string): void {
  for (const [path, bytes] of [
    [host.at(name), older],
    [join(host.sources, name), newer],
  ] as const) {
    fs.mkdirSync(dirname(path), { recursive: true })
    fs.writeFileSync(path, bytes)
  }
}

/** Sends `newer` to a host that has `older`. The host must then have just that file. */
async function update(host: LocalHost, older: Buffer, newer: Buffer, wish = ALWAYS, name = "it's a file"): Promise<DirectOutcome> {
  prepare(host, older, newer, name)
  const [top = ''] = name.split('/')
  const outcome = await host.send(top, top, wish)
  assert.ok(fs.readFileSync(host.at(name)).equals(newer))
  assert.deepEqual(
    fs.readdirSync(dirname(host.at(name))).filter((one) => one.startsWith('.polycast-')),
    [],
  )
  return outcome
}

for (const tools of ['gnu', 'busybox', 'bsd'] as const)
  test(
    variationIf(tools !== 'gnu', `with ${tools}, only the changed blocks of a file in a directory travel`),
    { skip: skipWithout(tools) },
    async (t) => {
      const host = new LocalHost(t, tools)
      // Debian builds BusyBox without these two.
      for (const tool of ['split', 'cksum']) host.fake(tool, 'real "$@"')
      const { receivedBytes, difference, noDifference } = await update(host, OLDER, edited(OLDER), ALWAYS, 'app/lib/data')
      assert.ok(receivedBytes < 20_000, String(receivedBytes))
      assert.deepEqual([difference?.rebuiltBytes, noDifference], [edited(OLDER).length, undefined])
    },
  )

test('a slow link makes a comparison without a flag, and off makes none', GNU, async (t) => {
  const slow = { pace: new SendingPace(MIB) }
  const compared = await update(new LocalHost(t), OLDER, edited(OLDER), { order: { pace: new SendingPace(MIB / 8) } })
  assert.ok(compared.receivedBytes < MIB / 2, String(compared.receivedBytes))
  assert.equal((await update(new LocalHost(t), OLDER, edited(OLDER), { order: { ...slow, differences: 'off' } })).reusedBytes, 0)
})

for (const level of [6, 9])
  test(variationIf(level === 9, `a gzip file of level ${level} is compared unpacked, and keeps its own header`), GNU, async (t) => {
    const newer = packed(edited(TEXT), level)
    newer.writeUInt32LE(1_700_000_000, 4)
    const { receivedBytes } = await update(new LocalHost(t), packed(TEXT, level), newer)
    assert.ok(receivedBytes < 160_000, String(receivedBytes))
  })

test("a gzip file that the host's gzip packs in another way is not sent unpacked", GNU, async (t) => {
  const host = new LocalHost(t)
  const [older, newer] = [TEXT, Buffer.concat([Buffer.from('new'), TEXT])].map((bytes) => gzipSync(bytes, { memLevel: 4 })) as [
    Buffer,
    Buffer,
  ]
  const { receivedBytes, noDifference } = await update(host, older, newer)
  assert.deepEqual([receivedBytes, noDifference], [newer.length, 'unlike'])
})

test(variation('a gzip file whose first megabytes have changed is still compared'), GNU, async (t) => {
  const [older, newer] = ['one', 'two'].map((seed) => packed(Buffer.concat([Buffer.from(noise(seed, MIB).toString('hex')), TEXT])))
  const { receivedBytes } = await update(new LocalHost(t), older!, newer!)
  assert.ok(receivedBytes < newer!.length / 2, String(receivedBytes))
})

test(variation('the next try of a gzip file reuses the unpacked bytes that have arrived'), GNU, async (t) => {
  const [host, added] = [new LocalHost(t), Buffer.from(noise('added', 2 * MIB).toString('hex'))]
  const newer = packed(Buffer.concat([TEXT, added]))
  prepare(host, packed(TEXT), newer, 'data')
  let wireBytes = 0
  const sent = async (batch: SentBatch): Promise<void> => {
    if ((wireBytes += batch.wireBytes) > MIB) host.shell!.abort(fail('ssh-lost', { host: 'web1', reason: 'cut' }))
  }
  const order = { differences: 'always', pace: new SendingPace(MIB) } as const
  await assert.rejects(host.send('data', 'data', { order, watch: { sent } }), { code: 'ssh-lost' })
  const { receivedBytes } = await host.send('data', 'data', ALWAYS)
  assert.ok(receivedBytes < packed(added).length - MIB / 2, String(receivedBytes))
  assert.deepEqual(fs.readdirSync(host.home).toSorted(), ['.local', 'cache', 'data'])
  assert.ok(fs.readFileSync(host.at('data')).equals(newer))
})

test(variation('room for one copy of the older version is enough'), GNU, async (t) => {
  const host = new LocalHost(t)
  host.fake('df', 'echo /dev/sda 9000 4700 4300 52% /')
  assert.ok((await update(host, OLDER, edited(OLDER))).receivedBytes < 30_000)
})

for (const tool of ['tar', 'xargs'])
  test(
    variationIf(tool !== 'tar', `if the disk fills up under ${tool}, the blocks give way, and the file travels whole`),
    GNU,
    async (t) => {
      const host = new LocalHost(t)
      host.fake(tool, 'case $1 in cat | -xmof) echo No space left on device >&2; exit 1; esac; real "$@"')
      const { noDifference, reusedBytes } = await update(host, OLDER, edited(OLDER))
      assert.deepEqual([noDifference, reusedBytes], ['no-room', 0])
    },
  )

test('a file of several gzip members arrives as it is', GNU, async (t) => {
  const second = packed(Buffer.from(noise('second', 2 * MIB).toString('hex')))
  await update(new LocalHost(t), Buffer.concat([packed(TEXT), second]), Buffer.concat([packed(edited(TEXT)), second]))
})

const FAULTS = {
  'no-tools': (host: LocalHost) => fs.rmSync(join(host.home, '../bin/split')),
  'no-room': (host: LocalHost) => host.fake('df', 'echo /dev/sda 9000 6000 3000 66% /'),
  'not-reproduced': (host: LocalHost) => host.fake('xargs', 'real "$@"; [ "$1" != cat ] || echo more'),
}

for (const [reason, spoil] of Object.entries(FAULTS))
  test(`with the fault ${reason}, the file travels whole, and the receipt says why`, GNU, async (t) => {
    const host = new LocalHost(t)
    spoil(host)
    const { difference, noDifference, reusedBytes } = await update(host, OLDER, edited(OLDER))
    assert.deepEqual([difference, noDifference, reusedBytes], [undefined, reason, 0])
  })

test(variation('of an unrelated file the host reads only a sample'), GNU, async (t) => {
  const host = new LocalHost(t)
  host.fake('cksum', `echo $# >>"${host.at('summed')}"; real "$@"`)
  assert.equal((await update(host, OLDER, noise('other', 2 * MIB))).noDifference, 'unlike')
  assert.equal(fs.readFileSync(host.at('summed'), 'utf8'), '16\n')
})

test('an update that is cut off leaves the older file, and the next try goes on behind the bytes that have arrived', GNU, async (t) => {
  const host = new LocalHost(t)
  const newer = Buffer.concat([noise('start', 100_000), OLDER, noise('end', 100_000)])
  prepare(host, OLDER, newer, 'data')
  const sent = async (): Promise<void> => host.shell!.abort(fail('ssh-lost', { host: 'web1', reason: 'cut' }))
  await assert.rejects(host.send('data', 'data', { order: { differences: 'always', hasTimeLimit: true }, watch: { sent } }), {
    code: 'ssh-lost',
  })
  assert.ok(fs.readFileSync(host.at('data')).equals(OLDER))
  const { receivedBytes } = await host.send('data', 'data', ALWAYS)
  assert.deepEqual([receivedBytes, fs.readdirSync(host.home).toSorted()], [200_000 - 64 * 1024, ['.local', 'cache', 'data']])
  assert.ok(fs.readFileSync(host.at('data')).equals(newer))
})
