import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { keepGiven, keepSeedPlaces, seedGossipAddresses } from './seed-places.ts'
import { TrustFiles } from './trust-files.ts'

test('when learned addresses are replaced, those from the operator stay and borrow their gossip port', async (t) => {
  const files = new TrustFiles(await mkdtemp(join(tmpdir(), 'polycast-seeds-')))
  t.after(() => rm(files.dataDirectory, { recursive: true }))
  await keepGiven(files, 'given-seeds', [{ host: '10.0.0.2', port: 9001 }])
  await keepGiven(files, 'given-seeds', [{ host: 'seed.example.test', port: 9001 }])
  for (const host of ['10.0.0.1', '10.0.0.2']) await keepSeedPlaces(files, [{ host, gossipPort: 9000, swarmPort: 9001 }])
  assert.deepEqual(await seedGossipAddresses(files), ['10.0.0.2:9000', 'seed.example.test:9000'])
})
