import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import type { ApiClient } from '../client/api-client.ts'
import { MIN_TAKEN_BYTES, takeStoreCopy } from './store-copy.ts'

const CONTENT = { contentId: 'ab'.repeat(32), totalBytes: MIN_TAKEN_BYTES, mediaType: 'application/octet-stream' }

/** An agent whose store has one file. `offer` gives the path with which it answers a key. */
function makeBed(t: TestContext, offer?: (data: string, key: string) => string) {
  const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'polycast-store-copy-')))
  t.after(() => fs.rmSync(folder, { recursive: true }))
  const [store, dest] = [join(folder, 'store'), join(folder, 'out')]
  const data = join(store, 'data')
  fs.mkdirSync(store, { mode: 0o700 })
  fs.writeFileSync(data, 'bytes', { mode: 0o600 })
  const ends: (string | undefined)[] = []
  const json = async (route: string, { body }: { body: { key: string; takenTo?: string } }): Promise<unknown> => {
    if (route.startsWith('GET')) return { ...CONTENT, path: data, pinned: false }
    if (route.endsWith('/end')) return ends.push(body.takenTo)
    if (offer !== undefined) return { path: offer(data, body.key) }
    fs.linkSync(data, data + body.key)
    return { path: data + body.key }
  }
  const take = (replaces = true): Promise<boolean> =>
    takeStoreCopy({ json } as unknown as ApiClient, CONTENT, dest, replaces, async (fd) => fs.fchmodSync(fd, 0o644))
  return { store, data, dest, ends, take }
}

test('the offered file gets its rights and its name, and the agent is told where it is', async (t) => {
  const { data, dest, ends, take } = makeBed(t)
  assert.equal(await take(), true)
  assert.deepEqual([fs.statSync(dest).ino, fs.statSync(dest).mode & 0o777, ends], [fs.statSync(data).ino, 0o644, [dest]])
})

test("when the name is taken and nothing may be replaced, the store's file keeps its mode and the offer ends", async (t) => {
  const { data, dest, ends, take } = makeBed(t)
  fs.writeFileSync(dest, 'old')
  await assert.rejects(take(false), { code: 'EEXIST' })
  assert.deepEqual([fs.readFileSync(dest, 'utf8'), fs.statSync(data).mode & 0o777, ends], ['old', 0o600, [undefined]])
})

test('a file whose name lacks the key, or that lies in a directory open to others, is not taken', async (t) => {
  const inOpenDirectory = (data: string, key: string): string => {
    fs.mkdirSync(`${data}.open`)
    fs.chmodSync(`${data}.open`, 0o777)
    fs.linkSync(data, `${data}.open/${key}`)
    return `${data}.open/${key}`
  }
  for (const offer of [(data: string) => data, inOpenDirectory]) {
    const { data, dest, take } = makeBed(t, offer)
    assert.deepEqual([await take(), fs.existsSync(dest), fs.statSync(data).mode & 0o777], [false, false, 0o600])
  }
})

test('when the agent does not know the route, or offers a file that is not there, nothing is taken', async (t) => {
  assert.equal(await makeBed(t, () => assert.fail('no such route')).take(), false)
  assert.equal(await makeBed(t, (data, key) => data + key).take(), false)
})

test("root does not take another user's file", { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }, async (t) => {
  const { store, dest, take } = makeBed(t)
  fs.chownSync(store, 4321, 4321)
  assert.deepEqual([await take(), fs.existsSync(dest)], [false, false])
})
