/** One content that is published, fetched, changed and collected at the same time, on data nodes in the test's own thread. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { TICK_MS } from '../sources/source-file.ts'
import type { Ticket } from './data-plane.ts'
import { fetch, openNode, type TestNode } from './testing/thread-node.ts'

const MIB = 1024 * 1024

async function publish({ node }: TestNode, path: string): Promise<Ticket & { contentId: string }> {
  let ticket: Ticket | undefined
  const sealed = await node.publishing.publish({ path }, {}, (begun) => (ticket = begun.ticket))
  return { ...ticket!, contentId: sealed!.contentId }
}

async function fileOf({ directory }: TestNode, name: string, bytes: Uint8Array): Promise<string> {
  await writeFile(join(directory, name), bytes)
  return join(directory, name)
}

test('a directory that is published again from its index has a ticket that a new member can use', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const path = join(origin.directory, 'app')
  await mkdir(path)
  await fileOf(origin, 'app/data', randomBytes(2 * MIB))
  await symlink('../shared', join(path, 'storage'))
  await sleep(2 * TICK_MS) // The index trusts only stamps that are a tick old.
  const first = await publish(origin, path)
  const second = await publish(origin, path)
  assert.equal((await fetch(receiver, second)).contentId, first.contentId)
  assert.equal(second.swarmId, first.contentId, 'its files were not read again')
})
