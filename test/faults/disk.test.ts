/** Disks, paths and sources that fail: named errors, nothing half-written, and a store that stays sound. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdir, readdir, readFile, rm, statfs, symlink, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import { inTurn, serve, UnrulyServer, type Handler } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { Random } from '#src/core/lib/random.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, KIB, MIB, receiptOf, sampleBytes, sha256, startCli, until, type Agent } from '../testing/cluster.ts'
import { NO_DISK, smallDisk } from './testing/small-disk.ts'

/** Asserts that the contents of an agent match their hashes. */
async function assertSound(agent: Agent): Promise<void> {
  const { code, stdout, stderr } = await agent.cli('content', 'verify')
  assert.equal(code, 0, stdout + stderr)
}

test('a full destination is named, nothing is left there, and the delivery works once there is space', async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 4 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const [sender, member, other] = await cluster.startAll(['s', 'n1', 'n2'], (name) => ({
    flags: name === 'n1' ? ['--dest-root', disk] : ['--dest-root', path.join(cluster.directory, 'elsewhere')],
  }))
  const bytes = sampleBytes('full', 6 * MIB)
  const file = await cluster.file('app.bin', bytes)
  await writeFile(path.join(disk, 'app.bin'), 'the version before')
  const full = await sender!.send(file, { selector: 'all', dest: 'app.bin' })
  assert.equal(full.state, 'partial')
  const receipt = receiptOf(full, 'n1')
  assert.equal(receipt.status, 'failed')
  assert.equal(receipt.error?.code, 'no-space')
  assert.match(receipt.error.message, /disk/)
  assert.deepEqual(await readdir(disk), ['app.bin'])
  assert.equal(await readFile(path.join(disk, 'app.bin'), 'utf8'), 'the version before')
  assert.equal(receiptOf(full, 'n2').status, 'done')
  assert.equal(await hashOf(path.join(cluster.directory, 'elsewhere/app.bin')), sha256(bytes))
  await assertSound(member!)
  await assertSound(other!)

  assert.equal(spawnSync('mount', ['-o', 'remount,size=32m', disk]).status, 0)
  const again = await sender!.send(file, { selector: 'all', dest: 'app.bin' })
  assert.equal(again.state, 'done', JSON.stringify(again.members))
  assert.equal(receiptOf(again, 'n1').receivedBytes, bytes.length, 'nothing had been fetched for a disk without room')
  assert.equal(await hashOf(path.join(disk, 'app.bin')), sha256(bytes))
})

test(variation('an agent with a small data directory'), async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 6 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const [sender, member] = await cluster.startAll(['s', 'n1'], (name) =>
    name === 'n1' ? { dataDirectory: path.join(disk, 'data'), flags: ['--dest-root', path.join(cluster.directory, 'files')] } : {},
  )
  await t.test('a full data directory is named, and the agent lives and takes smaller contents', async () => {
    const large = await sender!.send(await cluster.file('large', sampleBytes('large', 12 * MIB)), { selector: 'all', dest: 'large' })
    assert.equal(large.state, 'failed')
    assert.equal(receiptOf(large, 'n1').error?.code, 'no-space')
    assert.ok(member!.isRunning)
    await assertSound(member!)
    const small = sampleBytes('small', 500 * KIB)
    const delivery = await sender!.send(await cluster.file('small', small), { selector: 'all', dest: 'small' })
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
    assert.equal(await hashOf(path.join(cluster.directory, 'files/small')), sha256(small))
  })

  await t.test('a directory of many files is sent from where it lies, however full the disk of the sender is', async () => {
    const bytes = sampleBytes('many', 300 * 40 * KIB)
    for (let i = 0; i < 300; i++) await cluster.file(`site/${i}`, bytes.subarray(i * 40 * KIB, (i + 1) * 40 * KIB))
    const delivery = await member!.send(path.join(cluster.directory, 'site'), { selector: 'all', dest: 'site' })
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.error ?? delivery.members))
    assert.equal(await hashOf(sender!.received('site/299')), sha256(bytes.subarray(299 * 40 * KIB)))
  })
})

test(variation('contents of earlier days make way, and some of the disk stays free'), async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 40 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  const agent = await cluster.start('n1', { dataDirectory: path.join(disk, 'data') })
  const fetch = async (name: string): Promise<string> => {
    server.on(`/${name}`, serve({ bytes: sampleBytes(name, 3 * MIB) }))
    const got = await agent.get(server.url(`/${name}`).href)
    assert.equal(got.state, 'done', JSON.stringify(got.error))
    return got.result!.contentId
  }
  const pinned = await fetch('pinned')
  assert.equal((await agent.cli('content', 'pin', pinned)).code, 0)
  for (let day = 1; day <= 20; day++) {
    await fetch(`day-${day}`)
    const { bavail, blocks } = await statfs(disk)
    assert.ok(bavail >= 0.1 * blocks, `${bavail} of ${blocks} blocks are free on day ${day}`)
  }
  const names = (await agent.contents()).map(({ name }) => name)
  assert.ok(names.includes('pinned') && names.includes('day-20') && !names.includes('day-1'), names.join())
  // More than the quota's share, which refuses nothing that the disk can hold.
  const large = sampleBytes('large', 25 * MIB)
  server.on('/large', serve({ bytes: large }))
  assert.equal((await agent.get(server.url('/large').href)).state, 'done')
  await assertSound(agent)
})

test(variation('the next version of a delivery is quick, whatever else the machine has fetched'), async (t) => {
  const cluster = await Cluster.open(t)
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  const [sender, member] = await cluster.startAll(['s', 'n1'], (name) => ({ flags: name === 'n1' ? ['--quota', '3MiB'] : [] }))
  const deliver = async (index: number, version: number): Promise<number> => {
    const bytes = sampleBytes(`app ${index}`, MIB)
    bytes.writeUInt32LE(version)
    const delivery = await sender!.send(await cluster.file(`app-${index}`, bytes), { selector: 'all', dest: `app-${index}` })
    assert.equal(delivery.state, 'done')
    return receiptOf(delivery, 'n1').receivedBytes
  }
  for (let index = 0; index < 5; index++) await deliver(index, 1)
  for (let index = 0; index < 12; index++) {
    server.on(`/${index}`, serve({ bytes: sampleBytes(`other ${index}`, MIB) }))
    assert.equal((await member!.get(server.url(`/${index}`).href)).state, 'done')
  }
  for (let index = 0; index < 5; index++) assert.ok((await deliver(index, 2)) < 100 * KIB)
  const last = (await member!.contents()).filter(({ kept, keptAt }) => kept === 'last-version' && keptAt === member!.received('app-4'))
  assert.equal(last.length, 1)
})

test('an agent starts on a disk without any room, and what it cannot write is refused and lost nowhere', async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 6 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const agent = await cluster.start('n1', { dataDirectory: path.join(disk, 'data') })
  assert.equal((await agent.cli('tags', '--set', 'role=web')).code, 0)
  await agent.end('SIGKILL')
  // Like the first start of a newer version, which has more files to write.
  for (const name of ['owner', 'tags.copy']) await rm(path.join(agent.dataDirectory, 'gossip', name))
  spawnSync('dd', ['if=/dev/zero', `of=${path.join(disk, 'rest')}`, 'bs=1k'])
  await agent.start()
  const refused = await agent.cli('tags', '--set', 'role=db')
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /is full/)
  assert.equal((await agent.cli('tags')).stdout, 'role=web\n')
  await rm(path.join(disk, 'rest'))
  assert.equal((await agent.cli('tags', '--set', 'role=db')).code, 0)
})

test('a publisher that was killed starts on a full disk, and keeps its messages', async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 6 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const agent = await cluster.start('n1', { dataDirectory: path.join(disk, 'data'), flags: ['--keep-free', '0'] })
  for (const payload of ['one', 'two']) assert.equal((await agent.cli('pub', 'T', payload)).code, 0)
  await agent.end('SIGKILL')
  for (let starts = 0; starts < 2; starts++) {
    spawnSync('dd', ['if=/dev/zero', `of=${path.join(disk, 'rest')}`, 'bs=1k'])
    await agent.start()
    assert.equal((await agent.cli('sub', 'T', '--from', '0', '--count', '2')).stdout, 'one\ntwo\n')
    await rm(path.join(disk, 'rest'))
    await agent.end('SIGTERM')
  }
  await agent.start()
  assert.equal((await agent.cli('pub', 'T', 'three')).code, 0)
  assert.equal((await agent.cli('sub', 'T', '--from', '0', '--count', '3')).stdout, 'one\ntwo\nthree\n')
})

test('a second agent on a data directory refuses to start', async (t) => {
  const cluster = await Cluster.open(t)
  const first = await cluster.start('first')
  await assert.rejects(
    cluster.start('second', { dataDirectory: first.dataDirectory }),
    /ended with 1: [^]*data directory .* is in use by another agent \(process \d+\)/,
  )
  assert.equal((await fetch(`http://${first.http}/readyz`)).status, 200)
  await first.end('SIGKILL')
  await first.start()
  assert.ok(first.isRunning, 'a killed agent leaves no lock behind')
})

test('a sender and a member', async (t) => {
  const cluster = await Cluster.open(t)
  const disk = await smallDisk(t, 4 * MIB)
  const [apps, data, other] = ['apps', 'data', 'other'].map((name) => path.join(cluster.directory, name)) as [string, string, string]
  for (const directory of [path.join(apps, 'site'), data, other]) await mkdir(directory, { recursive: true })
  const roots = [path.join(cluster.directory, 'data-n1/files'), apps, data, ...(disk === undefined ? [] : [disk])]
  const [sender, member] = await cluster.startAll(['s', 'n1'], (name) => ({
    flags: name === 'n1' ? roots.flatMap((root) => ['--dest-root', root]) : [],
  }))
  const limit = (upload: string): Promise<unknown> => sender!.api('PUT', '/v1/rates', { upload })
  const sentBytes = (): Promise<number> => sender!.metric('polycast_swarm_sent_bytes_total')
  const hasPartOf = async (file: string): Promise<boolean> => {
    const { id } = (await sender!.contents()).find(({ name }) => name === file) ?? {}
    return (await member!.contents()).some((content) => content.id === id && content.haveBytes > MIB)
  }
  const folderAt = async (dest: string): Promise<string> => {
    await mkdir(member!.received(dest))
    return member!.received(dest)
  }

  await t.test('destinations that cannot be are refused by name', async () => {
    const file = await cluster.file('refused', sampleBytes('refused', 300 * KIB))
    await mkdir(member!.received('folder'), { recursive: true })
    await writeFile(member!.received('plain'), 'a file')
    const cases: [dest: string, code: string][] = [
      ['none/app.bin', 'dest-missing-directory'],
      ['../app.bin', 'dest-outside-root'],
      [path.join(cluster.directory, 'outside.bin'), 'dest-outside-root'],
      ['plain/app.bin', 'dest-missing-directory'],
      ['folder', 'dest-exists-as-directory'],
    ]
    for (const [dest, code] of cases) {
      const delivery = await sender!.send(file, { selector: 'all', dest })
      assert.equal(receiptOf(delivery, 'n1').error?.code, code, dest)
      assert.equal(receiptOf(delivery, 'n1').receivedBytes, 0, 'nothing is fetched for a destination that cannot be')
    }
    assert.deepEqual((await readdir(member!.received('.'))).toSorted(), ['folder', 'plain'])
    assert.equal(await readFile(member!.received('plain'), 'utf8'), 'a file')
  })

  await t.test('a link in a directory that is delivered to is followed to all allowed directories, and nowhere else', async () => {
    const site = path.dirname(await cluster.file('site/uploads/.keep', Buffer.from('')))
    await symlink(data, path.join(apps, 'site/uploads'))
    const delivery = await sender!.send(path.dirname(site), { selector: 'all', dest: path.join(apps, 'site') })
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
    assert.deepEqual(await readdir(data), ['.keep'])
    await rm(path.join(apps, 'site/uploads'))
    await symlink(other, path.join(apps, 'site/uploads'))
    const refused = await sender!.send(path.dirname(site), { selector: 'all', dest: path.join(apps, 'site') })
    assert.equal(receiptOf(refused, 'n1').error?.code, 'dest-outside-root')
    assert.deepEqual(await readdir(other), [])
  })

  await t.test('a destination on a read-only file system is not writable', async (t) => {
    if (disk === undefined) return t.skip(NO_DISK)
    assert.equal(spawnSync('mount', ['-o', 'remount,ro', disk]).status, 0)
    const file = await cluster.file('read-only', sampleBytes('read-only', 300 * KIB))
    const delivery = await sender!.send(file, { selector: 'all', dest: path.join(disk, 'app.bin') })
    assert.equal(receiptOf(delivery, 'n1').error?.code, 'dest-not-writable')
    assert.deepEqual(await readdir(disk), [])
    await assertSound(member!)
  })

  await t.test('Ctrl-C in the middle of a get leaves no file, and the same get goes on from there', async () => {
    await limit('1MiB')
    const sentBefore = await sentBytes()
    const bytes = sampleBytes('interrupted', 8 * MIB)
    const { state, result } = await sender!.get(`file://${await cluster.file('interrupted', bytes)}`)
    assert.equal(state, 'done')
    const id = result!.contentId
    await mkdir(path.join(cluster.directory, 'out'))
    const output = path.join(cluster.directory, 'out/app.bin')
    const getting = startCli('get', id, '-o', output, '--api', member!.http)
    await until('a part has arrived', () => hasPartOf('interrupted'))
    getting.kill('SIGINT')
    const interrupted = await getting.result
    assert.equal(interrupted.code, 130, interrupted.stderr)
    assert.deepEqual(await readdir(path.join(cluster.directory, 'out')), [])
    await limit('0')
    const done = await member!.get(id, { output })
    assert.equal(done.state, 'done', JSON.stringify(done.error))
    assert.equal(await hashOf(output), sha256(bytes))
    assert.ok((await sentBytes()) - sentBefore < 1.5 * bytes.length, 'what had arrived was kept')
    await assertSound(member!)
  })

  await t.test('Ctrl-C in the middle of a send cancels it everywhere, and the same send goes on from there', async () => {
    await limit('1MiB')
    const folder = await folderAt('cancelled')
    const bytes = sampleBytes('cancelled', 8 * MIB)
    const file = await cluster.file('cancelled', bytes)
    const sending = startCli(
      'send',
      file,
      '--to',
      'all',
      '--no-here',
      '--dest',
      'cancelled/app.bin',
      '--id',
      'first',
      '--api',
      sender!.http,
    )
    await until('a part has arrived', () => hasPartOf('cancelled'))
    sending.kill('SIGINT')
    const interrupted = await sending.result
    assert.equal(interrupted.code, 130, interrupted.stderr)
    assert.equal((await sender!.ended('first')).state, 'cancelled')
    assert.deepEqual(await readdir(folder), [])
    await limit('0')
    const again = await sender!.send(file, { selector: 'all', dest: 'cancelled/app.bin' })
    assert.equal(again.state, 'done', JSON.stringify(again.members))
    assert.ok(receiptOf(again, 'n1').receivedBytes < bytes.length, 'what had arrived was kept')
    assert.equal(await hashOf(member!.received('cancelled/app.bin')), sha256(bytes))
  })

  await t.test(variation('Ctrl-C at any point of a send leaves all of the file or nothing'), async () => {
    const random = new Random('interrupt')
    const folder = await folderAt('any')
    const bytes = sampleBytes('any point', 4 * MIB)
    const file = await cluster.file('any-point', bytes)
    for (let round = 0; round < 12; round++) {
      const sending = startCli('send', file, '--to', 'all', '--no-here', '--dest', `any/app-${round}.bin`, '--api', sender!.http)
      await new Promise((resolve) => setTimeout(resolve, random.below(500)))
      sending.kill('SIGINT')
      const { code, signal, stderr } = await sending.result
      assert.ok(code === 130 || code === 0 || signal === 'SIGINT', `${code} ${signal} ${stderr}`)
    }
    await until('no delivery runs', async () => {
      const { deliveries } = await sender!.api<DeliveryList>('GET', '/v1/deliveries')
      return deliveries.every(({ state }) => state !== 'running')
    })
    for (const name of await readdir(folder)) {
      assert.match(name, /^app-\d+\.bin$/, 'nothing half-written')
      assert.equal(await hashOf(path.join(folder, name)), sha256(bytes))
    }
    assert.equal((await sender!.send(file, { selector: 'all', dest: 'last.bin' })).state, 'done')
    assert.equal(await hashOf(member!.received('last.bin')), sha256(bytes))
    await assertSound(member!)
  })
})

const SOURCE = sampleBytes('source', 3 * MIB)
const CHANGED = sampleBytes('changed', 3 * MIB)

const STALLING = serve({ bytes: SOURCE, etag: '"1"', cutAt: MIB, ending: 'stall' })

/**
 * Behaviours of a source, each with the error code that a get ends with. Without a code the get succeeds.
 * With `isReset` the test resets the connection once the agent has read some bytes. An earlier reset would leave nothing to resume.
 */
const sources: { name: string; handler: Handler; isReset?: true; code?: string }[] = [
  { name: 'a reset', handler: inTurn(STALLING, serve({ bytes: SOURCE, etag: '"1"' })), isReset: true },
  {
    name: 'a reset by a server that does not know Range',
    handler: inTurn(STALLING, serve({ bytes: SOURCE, etag: '"1"', knowsRange: false })),
    isReset: true,
  },
  {
    name: 'another version after a reset',
    handler: inTurn(STALLING, serve({ bytes: CHANGED, etag: '"2"' })),
    isReset: true,
    code: 'source-changed',
  },
  {
    name: 'another version after a reset before the first byte',
    handler: inTurn(serve({ bytes: CHANGED, etag: '"2"', cutAt: 0 }), serve({ bytes: SOURCE, etag: '"1"' })),
  },
]

test(variation('polycast get of sources that break off'), async (t) => {
  const cluster = await Cluster.open(t)
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  const agent = await cluster.start('s', { flags: ['--source-retry-pause', '10ms', '--source-retries', '3'] })
  const receivedBytes = (): Promise<number> => agent.metric('polycast_source_received_bytes_total')
  for (const [index, { name, handler, isReset, code }] of sources.entries()) {
    await t.test(name, async () => {
      server.on(`/${index}`, handler)
      const output = path.join(cluster.directory, `out-${index}`)
      const bytesBefore = await receivedBytes()
      const getting = agent.startCli('get', server.url(`/${index}`).href, '-o', output, '--json')
      if (isReset) {
        await until('the agent has read some bytes', async () => (await receivedBytes()) > bytesBefore)
        server.resetConnections()
      }
      const got = await getting.result
      if (isReset) assert.match(server.requestsFor(`/${index}`)[1]?.range ?? '', /^bytes=[1-9]/)
      const last = JSON.parse(got.stdout.trim().split('\n').at(-1) ?? '{}') as { event: string; error?: { code: string } }
      assert.equal(last.error?.code, code, got.stdout)
      assert.equal(got.code, code === undefined ? 0 : 1)
      if (code === undefined) assert.equal(await hashOf(output), sha256(SOURCE))
      else await assert.rejects(readFile(output), { code: 'ENOENT' })
    })
  }
  assert.ok(agent.isRunning)
  await assertSound(agent)
})
