import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Random } from '../../../core/lib/random.ts'
import { casesOf, sampled } from '../../../core/lib/testing/sampling.ts'
import { openSample, randomBytes, temporaryDirectory } from './testing/store-fixture.ts'
import type { StoredContent } from './store.ts'

const KILLS = casesOf(20, 4)
const CONTENT_BYTES = 24_000_000

/** The reports of the processes before they were killed. */
interface Told {
  readonly names: Map<string, string>
  readonly finished: Set<string>
  /** A removal was begun: it may have happened or not. */
  readonly removing: Set<string>
  readonly removed: Set<string>
}

/** Runs a process at work on the directory and kills it after that many lines. */
async function workUntilKilled(directory: string, seed: string, lines: number, told: Told): Promise<void> {
  const script = fileURLToPath(new URL('testing/writes-until-killed.worker.js', import.meta.url))
  const child = spawn(process.execPath, [script, directory, seed, String(CONTENT_BYTES)], { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  let count = 0
  for await (const line of createInterface(child.stdout)) {
    const [event, id = '', name = ''] = line.split(' ')
    if (event === 'created') told.names.set(id, name)
    if (event === 'finished') told.finished.add(id)
    if (event === 'removing') told.removing.add(id)
    if (event === 'removed') told.removed.add(id)
    if (++count === lines) child.kill('SIGKILL')
  }
  assert.deepEqual(await exited, [null, 'SIGKILL'])
}

/** Whether every chunk that a content offers has the bytes that its author wrote. */
async function isTrue(content: StoredContent, name: string): Promise<boolean> {
  const bytes = Buffer.from(randomBytes(name, CONTENT_BYTES))
  for (const [first, count] of content.have.ranges()) {
    const start = content.manifest.chunkOffset(first)
    const read = await content.read(first, count)
    if (!bytes.subarray(start, start + read.length).equals(read)) return false
    for (let chunk = first; chunk < first + count; chunk++) {
      const at = content.manifest.chunkOffset(chunk) - start
      if (!content.manifest.verifyChunk(chunk, read.subarray(at, at + content.manifest.chunkBytes(chunk)))) return false
    }
  }
  return true
}

test(sampled(`killed ${KILLS} times at work, the store serves only what was written, and all that was finished`), async (context) => {
  const directory = temporaryDirectory(context)
  const random = new Random('kill')
  const told: Told = { names: new Map(), finished: new Set(), removing: new Set(), removed: new Set() }
  let partialChunks = 0
  const hasHitWork = (): boolean => told.finished.size > 0.15 * KILLS && partialChunks > KILLS
  // The moment of a kill depends on the machine, so a few kills may all miss the work.
  for (let kill = 0; kill < KILLS || (kill < KILLS + 40 && !hasHitWork()); kill++) {
    await workUntilKilled(directory, `round${kill}`, 1 + random.below(200), told)
    const { store, events } = await openSample(context, directory)
    await store.settled()
    for (const info of store.contents()) {
      const content = store.find(info.id)
      assert.ok(content !== undefined)
      const name = told.names.get(content.id) ?? info.name // created, but killed before it reported that
      assert.ok(await isTrue(content, name), `${info.id} after kill ${kill}`)
      if (info.state === 'partial') partialChunks += content.have.count
    }
    for (const id of told.finished) {
      if (told.removed.has(id)) assert.equal(store.find(id), undefined, `${id} was removed before kill ${kill}`)
      else if (!told.removing.has(id)) assert.equal(store.find(id)?.isComplete, true, `${id} was finished before kill ${kill}`)
    }
    assert.deepEqual(
      events.filter((event) => event.type === 'failed'),
      [],
    )
    // Half of the contents are removed, to save disk and time. The rest go through more kills.
    for (const info of store.contents()) {
      const id = store.find(info.id)?.id ?? info.id
      if (random.below(2) === 0) continue
      await store.remove(id)
      told.removed.add(id)
    }
    await store.close()
  }
  assert.ok(hasHitWork(), 'kills in the middle of things')
})
