import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { packTar, type TarHeader } from 'modern-tar'
import { Random } from '../../../core/lib/random.ts'
import type { InboundRecord, OrderRecord } from '../../deliveries/orders/ledger/ledger-records.ts'
import { Ledger } from '../../deliveries/orders/ledger/ledger.ts'
import type { Change } from '../../cluster/records/records.ts'
import { claimRecord } from '../../security/trust/claims.ts'
import { recordedRights, restoreMarkIn } from '../../security/trust/name-rights.ts'
import { tokenRecord } from '../../security/trust/token-records.ts'
import { RecordStore } from '../../cluster/records/record-store.ts'
import { encodeRecord } from '../../../system/files/file-framing.ts'
import { lockDirectory } from '../../transfer/store/lock.ts'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { makeBackup } from './make-backup.ts'
import { restoreBackup, type Restored } from './restore-backup.ts'
import { cutState } from './state-cut.ts'

const HEAD = { format: 1, storeFormat: 1, version: '9.9.9', createdAt: 0 }

function directoryWith(t: TestContext, files: Record<string, string | Buffer>): string {
  const directory = temporaryDirectory(t)
  for (const [name, content] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(directory, name)), { recursive: true })
    fs.writeFileSync(join(directory, name), content)
  }
  return directory
}

const backupOf = (directory: string): Promise<Buffer> => buffer(makeBackup({ directory, contents: 'all', version: '1' }, () => undefined))
const entriesOf = (directory: string): string[] => (fs.readdirSync(directory, { recursive: true }) as string[]).toSorted()

function restore(archive: Buffer, directory: string): Promise<Restored> {
  return restoreBackup({ directory, source: { file: 'b.tgz', bytes: Readable.from([archive]) }, ask: [], isAlone: true })
}

async function archiveOf(head: object, ...headers: Omit<TarHeader, 'size'>[]): Promise<Buffer> {
  const body = JSON.stringify(head)
  const entries = [{ name: 'journal' }, ...headers].map((header) => ({ header: { ...header, size: 0 } }))
  return gzipSync(await packTar([{ header: { name: 'backup.json', size: body.length }, body }, ...entries]))
}

test('a cut or damaged archive is refused and leaves nothing, wherever the damage is', async (t) => {
  const tags = JSON.stringify([...Array(3000).keys()])
  const archive = await backupOf(directoryWith(t, { 'gossip/tags': tags }))
  const parent = temporaryDirectory(t)
  const random = new Random('damage')
  for (const length of [0, 1, 20, archive.length >> 1, archive.length - 9, archive.length - 1])
    await assert.rejects(restore(archive.subarray(0, length), join(parent, 'data')), { code: 'backup-invalid' }, `${length} bytes`)
  for (let round = 0; round < 25; round++) {
    const damaged = Buffer.from(archive)
    // The first ten bytes of gzip have no checksum, and most of them no meaning.
    damaged[10 + random.below(damaged.length - 10)]! ^= 0xff
    await assert.rejects(restore(damaged, join(parent, 'data')), { code: 'backup-invalid' })
  }
  await assert.rejects(restore(archive.subarray(0, -100), parent), /b\.tgz cannot be restored: it is cut off/)
  await assert.rejects(restore(Buffer.from('{"format":"polycast-catalog"}'), parent), /it is not a Polycast backup/)
  assert.deepEqual(entriesOf(parent), [])
})

test('no name or link of an archive leads out of the target', async (t) => {
  const parent = temporaryDirectory(t)
  const outside = join(parent, 'outside')
  const wrong: Omit<TarHeader, 'size'>[] = [
    ...['../outside', '../../outside', outside, 'trust/../../../outside', 'placed/../../../outside'].map((name) => ({ name })),
    ...['lock', 'files/app', 'moving', 'journal', 'catalog\n', `contents/${'a'.repeat(64)}/places`].map((name) => ({ name })),
    { name: 'trust', type: 'symlink', linkname: parent },
    { name: 'catalog', type: 'symlink', linkname: outside },
    { name: 'catalog', type: 'link', linkname: '../outside' },
    { name: 'catalog', type: 'fifo' },
  ]
  for (const header of wrong) {
    await assert.rejects(restore(await archiveOf(HEAD, header), join(parent, 'data')), { code: 'backup-invalid' }, header.name)
    assert.deepEqual(entriesOf(parent), [])
  }
})

test('a later format is refused, of a backup and of a directory', async (t) => {
  const target = temporaryDirectory(t)
  for (const later of [{ format: 2 }, { storeFormat: 2 }])
    await assert.rejects(restore(await archiveOf({ ...HEAD, ...later }), target), { code: 'backup-newer', message: /Polycast 9\.9\.9/ })
  assert.deepEqual(entriesOf(target), [])
  const journal = encodeRecord(Buffer.from('{"t":"store","version":2}'))
  await assert.rejects(backupOf(directoryWith(t, { journal })), /a later version of Polycast \(format 2/)
})

test('a directory that no agent has used has no backup, and a link in one is not followed', async (t) => {
  const directory = temporaryDirectory(t)
  await assert.rejects(backupOf(directory), { code: 'backup-empty' })
  await assert.rejects(backupOf(join(directory, 'none')), { code: 'backup-empty' })
  fs.symlinkSync(join(directoryWith(t, { other: 'x' }), 'other'), join(directory, 'catalog'))
  await assert.rejects(backupOf(directory), /it is a symbolic link/)
})

test('the values of keys come back, and other files of their folder do not', async (t) => {
  const target = temporaryDirectory(t)
  const files = { 'gossip/tags': '{}', 'chains/values/0123456789ab': 'values', 'chains/values/0123456789ab.tmp': 'half' }
  await restore(await backupOf(directoryWith(t, files)), target)
  assert.deepEqual(entriesOf(join(target, 'chains/values')), ['0123456789ab'])
  assert.equal(fs.readFileSync(join(target, 'chains/values/0123456789ab'), 'utf8'), 'values')
})

test("the list of machines that have had the authority's key comes back, and tokens do not", async (t) => {
  const target = temporaryDirectory(t)
  await restore(await backupOf(directoryWith(t, { 'trust/key-holders': 's1\ns2\n', 'trust/tokens': 'old', 'api-token': 'old' })), target)
  assert.deepEqual(entriesOf(target), ['catalog', 'catalog.synced', 'journal', 'migrated', 'reserve', 'trust', 'trust/key-holders'])
  assert.equal(fs.readFileSync(join(target, 'trust/key-holders'), 'utf8'), 's1\ns2\n')
})

test('each name that earlier versions have backed up is accepted', async (t) => {
  const within = (folder: string, names: string): string[] => names.split(' ').map((name) => `${folder}/${name}`)
  const names = [
    ...within('trust', 'authorities.pem node.pem node.key gossip-keys revoked changed seeds authority.key names hosts'),
    ...within('gossip', 'owner tags snapshot generation'),
    ...within('chains', 'own clears subscriptions closed workers sightings drops values/0123456789ab'),
    ...within(`contents/${'a'.repeat(64)}`, 'manifest data have'),
    ...['catalog', 'records', `placed/${'a'.repeat(40)}`],
  ]
  const target = temporaryDirectory(t)
  await restore(await archiveOf(HEAD, ...names.map((name) => ({ name }))), target)
  for (const name of names) assert.ok(fs.existsSync(join(target, name)), name)
})

test('a target that is in use or not empty stays as it is; delivered files and lost+found do not count', async (t) => {
  const archive = await backupOf(directoryWith(t, { 'gossip/tags': '{}' }))
  const foreign = directoryWith(t, { 'notes.txt': 'mine', lock: 'mine' })
  await assert.rejects(restore(archive, foreign), { code: 'restore-not-empty', message: /it holds notes\.txt/ })
  assert.deepEqual(entriesOf(foreign), ['lock', 'notes.txt'])

  const used = directoryWith(t, { journal: 'theirs' })
  const lock = await lockDirectory(used, () => assert.fail('the lock was taken'))
  await assert.rejects(restore(archive, used), { code: 'data-dir-locked' })
  lock.release()
  await assert.rejects(restore(archive, used), { code: 'restore-not-empty' })
  assert.deepEqual(entriesOf(used), ['journal', 'reserve'])

  const mounted = directoryWith(t, { 'files/app': 'mine', 'lost+found/1': '' })
  await restore(archive, mounted)
  assert.equal(fs.readFileSync(join(mounted, 'files/app'), 'utf8'), 'mine')
  assert.equal(fs.statSync(join(mounted, 'gossip/tags')).mode & 0o777, 0o600)
})

test('a restore clears the remains of one that was killed while it moved its entries, and nothing else', async (t) => {
  const archive = await backupOf(directoryWith(t, { 'gossip/tags': 'new' }))
  const remains = { 'restoring/moving': 'gossip\ntrust\njournal', 'restoring/journal': '', 'gossip/tags': 'old', 'trust/node.key': 'old' }
  const target = directoryWith(t, remains)
  await assert.rejects(backupOf(target), { code: 'restore-unfinished' })
  await restore(archive, target)
  assert.deepEqual(entriesOf(target), ['catalog', 'catalog.synced', 'gossip', 'gossip/tags', 'journal', 'migrated', 'reserve'])
  assert.equal(fs.readFileSync(join(target, 'gossip/tags'), 'utf8'), 'new')
  await assert.rejects(restore(archive, directoryWith(t, { ...remains, journal: 'theirs' })), /it holds journal/)
})

test('root gives the restored files to the owner of the target', { skip: process.getuid?.() !== 0 && 'NOT RUN: needs root' }, async (t) => {
  const target = temporaryDirectory(t)
  fs.chownSync(target, 1234, 5678)
  await restore(await backupOf(directoryWith(t, { 'gossip/tags': '{}' })), target)
  for (const name of entriesOf(target)) assert.equal(fs.statSync(join(target, name)).uid, 1234, name)
})

test('open work and tokens for joining do not come back; history, names and tokens for orders do', async (t) => {
  const directory = temporaryDirectory(t)
  const ledger = await Ledger.open(join(directory, 'catalog'))
  const order = (id: string, more: object): Promise<void> => ledger.put({ id, members: {}, ...more } as OrderRecord)
  await order('ended', { ended: { at: 1, isCancelled: false, sentBytes: 0 } })
  await order('copied', { lead: { voters: ['a', 'b'] } })
  await order('alone', { lead: { voters: ['a'] } })
  for (const inbound of [{ id: 'told', isAcknowledged: true }, { id: 'arriving' }, { id: 'placing', isPlacing: true }])
    await ledger.record({ t: 'inbound', inbound: inbound as unknown as InboundRecord })
  await ledger.record({ t: 'get', get: { id: 'get', source: { kind: 'id', id: 'x' }, isFresh: false, isAttended: false, createdAt: 1 } })
  await ledger.close()
  const records = await RecordStore.open(join(directory, 'records'))
  const put = (subject: string, key: string, value: unknown, isPinned = false): Promise<boolean> =>
    records.put(subject, [{ key, value: JSON.stringify(value), by: 'a', term: 0, stamp: 1, at: 1, isPinned }])
  await put('delivery/running', 'order', {}, true)
  await put('delivery/ended', 'order', {})
  await put('name/app', 'content', 'a'.repeat(64), true)
  await put('token/join', 'made', { role: 'node' })
  await put('token/removed', 'removed', true)
  await put('token/orders', 'made', { role: 'deliver', serial: '01' })
  await records.close()

  const target = temporaryDirectory(t)
  assert.deepEqual((await restore(await backupOf(directory), target)).openDeliveries, ['copied', 'alone', 'running'])
  const [after, kept] = [await Ledger.open(join(target, 'catalog')), await RecordStore.open(join(target, 'records'))]
  await Promise.all([after.close(), kept.close()])
  assert.notEqual(after.series, ledger.series)
  const orders = [...after.orders.values()].map(({ id, ended, lead }) => [id, ended?.isCancelled, lead])
  assert.deepEqual(orders, [
    ['ended', false, undefined],
    ['alone', true, undefined],
  ])
  assert.deepEqual([...after.inbounds.keys()], ['told'])
  assert.equal(after.gets.get('get')?.ended?.isCancelled, true)
  assert.deepEqual([...kept.subjects()], ['delivery/ended', 'name/app', 'token/removed', 'token/orders'])
})

test('the rights of a name outlast the token that told them, and are marked as those of the backup', async (t) => {
  const directory = temporaryDirectory(t)
  const records = await RecordStore.open(join(directory, 'records'))
  const put = (subject: string, { key, value }: Change): Promise<boolean> =>
    records.put(subject, [{ key, value: JSON.stringify(value), by: 'a', term: 0, stamp: 1, at: 1 }])
  const rights = { tags: { role: 'till' }, memberLimits: {} }
  await put('token/join', tokenRecord({ id: 'fleet', role: 'node', createdAt: 1, expiresAt: 2, ...rights }))
  await put('machine/till', claimRecord('first', { name: 'till', who: 'key', at: 1, token: 'fleet' }))
  await records.close()
  const target = temporaryDirectory(t)
  const { createdAt } = await restore(await backupOf(directory), target)
  const kept = await RecordStore.open(join(target, 'records'))
  const till = kept.get('machine/till')!
  await kept.close()
  assert.deepEqual([recordedRights(till), restoreMarkIn(till)], [rights, { at: createdAt, hasEnded: false }])
})

test('the state files are those of one instant, although another process writes them', async (t) => {
  const directory = directoryWith(t, { 'trust/names': '', records: '' })
  // The writer keeps the first file at the length of the second, or one byte ahead. It pauses between bursts, as an agent does.
  const script = `const fs = require('node:fs'); console.log('ready')
    setInterval(() => { for (let i = 0; i < 200; i++) for (const name of ['trust/names', 'records']) fs.appendFileSync(name, 'x') }, 2)`
  const writer = spawn(process.execPath, ['-e', script], { cwd: directory, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(writer, 'close')
  try {
    await once(writer.stdout, 'data')
    for (const seen = new Set<number>(); seen.size < 20;) {
      const cut = await cutState(directory)
      const [first = 0, second = 0] = ['trust/names', 'records'].map((name) => cut.get(name)?.stats.size)
      for (const { fd } of cut.values()) fs.closeSync(fd)
      assert.ok(first === second || first === second + 1, `${first} and ${second}`)
      seen.add(first)
    }
  } finally {
    writer.kill('SIGKILL')
    await ended
  }
})
