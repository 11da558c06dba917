/** Deliveries to real file systems on loop devices: shared blocks, subvolumes and a power cut. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { MIN_BATCH_ENTRIES } from '#src/outputs/disk/file-batches.js'
import type { OutputOptions } from '#src/outputs/open-job.js'
import { writeOutput } from '#src/outputs/output.js'
import { mount, SampleHost, temporaryDirectory, treeOf, type Files } from '#src/outputs/testing/sample-source.js'
import { Cluster, KIB, sampleBytes, until } from '../testing/cluster.ts'

const onlyRoot = { skip: process.getuid?.() !== 0 && 'NOT RUN: only root can mount file systems' }

/** Mounts a new file system of this type at a new path in a temporary directory. If that fails, it skips the test loudly. */
function mountNew(context: TestContext, type: 'xfs' | 'btrfs' | 'ext4'): string | undefined {
  const root = temporaryDirectory(context)
  const [image, point] = [join(root, 'image'), join(root, 'disk')]
  fs.mkdirSync(point)
  fs.writeFileSync(image, '')
  fs.truncateSync(image, 320 * 1024 * 1024)
  if (spawnSync(`mkfs.${type}`, ['-q', image]).status === 0) return mount(context, point, '-o', 'loop', image) ? point : undefined
  context.skip(`NOT TESTED: there is no mkfs.${type}`)
  return undefined
}

function makeBed(context: TestContext, disk: string) {
  const [site, host] = [join(disk, 'site'), new SampleHost(temporaryDirectory(context))]
  const deliver = (files: Files, options: OutputOptions = {}, dest: string = site) =>
    writeOutput(treeOf(files), dest, { overwrite: true, ...options }, host)
  return { site, deliver }
}

for (const type of ['xfs', 'btrfs'] as const) {
  test(`on ${type} a copy of a directory shares the blocks of equal files, and not of others`, onlyRoot, async (context) => {
    const disk = mountNew(context, type)
    if (disk === undefined) return
    const { site, deliver } = makeBed(context, disk)
    const usedBytes = (): number => {
      spawnSync('sync', ['-f', disk])
      const { blocks, bfree, bsize } = fs.statfsSync(disk)
      return (blocks - bfree) * bsize
    }
    const same = Object.fromEntries(
      Array.from({ length: MIN_BATCH_ENTRIES }, (_, index) => [`lib/${index}`, randomBytes(index === 0 ? 8e6 : 1e5)]),
    )
    await deliver({ ...same, small: randomBytes(5000), large: randomBytes(1.1e6) })
    const [before, next] = [usedBytes(), { ...same, small: randomBytes(5000), large: randomBytes(1.1e6) }]
    await deliver(next, { similar: [join(disk, 'missing'), site] }, join(disk, 'copy'))
    await deliver(next, { placing: { replace: true } })
    for (const [path, bytes] of Object.entries(next))
      for (const dest of [site, join(disk, 'copy')]) assert.ok(fs.readFileSync(join(dest, path)).equals(bytes), path)
    assert.ok(usedBytes() - before < 4e6, `two copies of 15 MB take ${usedBytes() - before} bytes`)
  })
}

test('a subvolume of Btrfs that is replaced stays a subvolume', onlyRoot, async (context) => {
  const disk = mountNew(context, 'btrfs')
  if (disk === undefined) return
  const { site, deliver } = makeBed(context, disk)
  assert.equal(spawnSync('btrfs', ['subvolume', 'create', site]).status, 0)
  await deliver({ old: 'v1' })
  await deliver({ new: 'v2' }, { placing: { replace: true } })
  assert.deepEqual([fs.statSync(site).ino, fs.readdirSync(site), fs.readdirSync(disk)], [256, ['new'], ['site']])
})

test("after a power cut during a directory's delivery, the restarted agent removes the stage and lock", onlyRoot, async (context) => {
  if (spawnSync('xfs_io', ['-V']).status !== 0) return context.skip('NOT RUN: there is no xfs_io')
  const cluster = await Cluster.open(context)
  const disk = mountNew(context, 'ext4')
  if (disk === undefined) return
  const sender = await cluster.start('sender', { flags: ['--upload-rate', '16mbit'] })
  const member = await cluster.start('member', { join: [sender], dataDirectory: join(disk, 'member') })
  await cluster.joined(sender, member)
  for (let index = 0; index < 200; index++) await cluster.file(`site/${index}`, sampleBytes(`${index}`, 30 * KIB))
  const { id } = await sender.begin(join(cluster.directory, 'site'), { selector: 'name=member' })
  const names = (): string[] => fs.readdirSync(member.received('.'))
  await until('the stage is made', () => names().some((name) => /^\.polycast-[0-9a-f]{8}$/.test(name)))
  // This simulates a power cut: the file system keeps the names in its journal, and loses all data that was not synced.
  assert.equal(spawnSync('xfs_io', ['-x', '-c', 'shutdown -f', disk]).status, 0)
  await member.end('SIGKILL')
  await until('the disk is free', () => spawnSync('umount', [disk]).status === 0)
  // Another process's mount namespace may keep the dead file system alive, and a mount of the same image would then get that one.
  const copy = join(disk, '..', 'image-after')
  assert.equal(spawnSync('cp', ['--sparse=always', join(disk, '..', 'image'), copy]).status, 0)
  assert.equal(spawnSync('mount', ['-o', 'loop', copy, disk]).status, 0)
  await member.start()
  // The member may have reported the dead disk before it was killed.
  if ((await sender.ended(id)).state !== 'done') await sender.send(join(cluster.directory, 'site'), { selector: 'name=member' })
  await until('only the directory is left', () => names().join() === 'site')
  assert.equal(spawnSync('diff', ['-r', join(cluster.directory, 'site'), member.received('site')]).status, 0)
})
