/** A session whose disk is slower than the bytes that are made for it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeEvenSample, openSample, randomBytes, temporaryDirectory } from '../store/store-fixture.ts'
import { gate, turns } from '../test-time.ts'
import { Session, type SessionHost } from './session.ts'

const MIB = 1024 * 1024

test('bytes that are made here wait for a slow disk, and the session says that it does', async (t) => {
  const { bytes, manifest } = makeEvenSample(randomBytes('slow disk', 8 * MIB), 1024)
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await store.create(manifest, { name: 'layer' })
  const [written, letWrite] = gate()
  const [synced, letSync] = gate()
  const [write, finish] = [stored.write.bind(stored), stored.finish.bind(stored)]
  stored.writeNow = () => false
  stored.write = (...chunks) => written.then(() => write(...chunks))
  stored.finish = () => synced.then(finish)
  const host = { name: 'n1', now: () => 0, uploadLimitOf: () => undefined, sessionEnded: () => undefined } as unknown as SessionHost
  const session = new Session({ host, swarmId: stored.id, stored, isOrigin: false, trackers: [], multicastWaitMs: 0 })
  t.after(() => session.end('the test is over'))
  assert.equal(session.isWaitingForDisk, false)

  const supplied = session.supply()
  const adding = (async () => {
    for (let at = 0; at < bytes.length; at += MIB) await supplied.add(at, bytes.slice(at, at + MIB))
  })()
  await turns()
  assert.deepEqual([session.progress().haveBytes, session.isWaitingForDisk], [5 * MIB, true])

  letWrite()
  await adding
  await session.arrivals.wait(0, bytes.length, new AbortController().signal)
  assert.equal(session.isWaitingForDisk, true, 'it is not synced yet')
  letSync()
  await session.completed()
  assert.equal(session.isWaitingForDisk, false)
})
