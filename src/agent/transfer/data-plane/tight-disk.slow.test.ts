/** A directory needs room only for the files that its destination lacks. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { isPolycastError } from '../../../system/errors.ts'
import { freeBytes } from '../store/space/free-space.ts'
import { fastDirectory, mountDisk } from '../store/testing/store-fixture.ts'
import type { Ticket } from './data-plane.ts'
import { openNode, type TestNode } from './testing/thread-node.ts'

const MIB = 1024 * 1024

function fill(directory: string): void {
  fs.mkdirSync(directory, { recursive: true })
  for (let index = 0; index < 6; index++) fs.writeFileSync(join(directory, `${index}`), randomBytes(2 * MIB))
}

/** A source of 12 MiB, and a receiver with a disk of 20 MiB. */
async function openBed(t: TestContext) {
  const opened: TestNode[] = []
  // This hook has to run before the one that unmounts.
  t.after(() => opened[0]?.node.close())
  const disk = mountDisk(t, 'size=20m')
  if (disk === undefined) return undefined
  const [site, dest] = [join(fs.realpathSync(fastDirectory(t)), 'site'), join(disk, 'site')]
  const [sender, receiver] = [await openNode(t, 's'), await openNode(t, 'r', {}, disk)]
  opened.push(receiver)
  fill(site)
  const deliver = async (name: string = 'site'): Promise<number | undefined> => {
    let ticket!: Ticket
    await sender.node.publishing.publish({ path: site }, {}, (begun) => (ticket = begun.ticket))
    const { contentId } = await receiver.node.fetching.fetch({ ...ticket, name }, { dest }, () => undefined, new AbortController().signal)
    const { files } = await receiver.node.contents.output(contentId, dest, { overwrite: true })
    execFileSync('diff', ['-r', site, dest])
    return files?.written
  }
  return { site, dest, disk, receiver, deliver }
}

test('a small change fits beside the files of another program, of another name, or of a forgotten content', async (t) => {
  const bed = await openBed(t)
  if (bed === undefined) return
  const { site, dest, receiver, deliver } = bed
  fs.cpSync(site, dest, { recursive: true })
  fs.writeFileSync(join(site, 'note'), 'first')
  assert.equal(await deliver(), 1)
  fs.writeFileSync(join(site, 'note'), 'another name')
  assert.equal(await deliver('build-2'), 1)
  for (const { id } of await receiver.node.contents.contents()) await receiver.node.contents.remove(id, { force: true })
  fs.writeFileSync(join(site, 'note'), 'forgotten')
  assert.equal(await deliver(), 1)
})

test('a delivered directory is repaired, and taken over again from another program, without room for a copy', async (t) => {
  const bed = await openBed(t)
  if (bed === undefined) return
  const { site, dest, deliver } = bed
  await deliver()
  fs.writeFileSync(join(dest, '2'), 'edited')
  assert.equal(await deliver(), 1)
  fill(site)
  fs.cpSync(site, dest, { recursive: true })
  assert.equal(await deliver(), 0)
})

test('a directory that shares too little with its destination is refused, and fits once another program has copied it', async (t) => {
  const bed = await openBed(t)
  if (bed === undefined) return
  const { site, dest, disk, deliver } = bed
  fill(dest)
  await assert.rejects(deliver(), (error) => isPolycastError(error, 'no-space') && /are needed/.test(error.message))
  assert.ok((await freeBytes(disk)) > 0)
  fs.cpSync(site, dest, { recursive: true })
  assert.equal(await deliver(), 0)
})
