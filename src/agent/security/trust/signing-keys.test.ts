import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { makeKey } from '../../credentials/certificates/certificates.ts'
import { noteKeyHolders } from '../../credentials/certificates/key-holders.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { until } from '../../../system/testing/test-time.ts'
import { TRUST_KEY, type KeyAnswer } from '../../cluster/calls/key-calls.ts'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import { AgentAccess } from '../access/agent-access.ts'
import { TrustFixture } from '../access/testing/trust-fixture.ts'
import { claimRecord, reservation } from './claims.ts'
import { serveSigningKeys, tellSigningKey } from './signing-keys.ts'
import { tokenRecord } from './token-records.ts'

async function seedOf(t: TestContext) {
  const bed = await RecordBed.open(t, ['s1', 'a'], true)
  const log = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined }
  const partsOf = (name: string) => ({ ...bed.running.get(name)!, clock: bed.clock, log, closing: t.signal, joined: Promise.resolve() })
  const files = new TrustFiles(bed.directory)
  serveSigningKeys(partsOf('s1'), files)
  const ask = (name: string): Promise<KeyAnswer> => partsOf('a').calls.call({ name: 's1' }, TRUST_KEY, { name }, { timeoutMs: 60_000 })
  return { bed, files, partsOf, ask }
}

test('a seed keeps the key of a member until that shows that it runs 0.6.0', async (t) => {
  const { bed, partsOf, ask } = await seedOf(t)
  const privateKey = createPrivateKey(makeKey())
  const recorded = (): string | undefined => bed.of('s1').held('machine/a')?.get('signing')?.value
  void tellSigningKey(partsOf('a'), privateKey)
  await until(() => recorded() !== undefined)
  const key = createPublicKey(privateKey).export({ type: 'spki', format: 'der' }).toString('base64')
  assert.deepEqual(await ask('a'), { key, isMachine: true })
  // The member does not know `node.time`, as an agent of 0.6.0 does not.
  bed.cluster.change({ ...partsOf('a').calls.self, protocol: 8 })
  await until(() => recorded() === '""')
  assert.deepEqual(await ask('a'), { key: '', isMachine: true })
})

test('a name without a key is that of a machine if a seed has given it to one, and not to an access token', async (t) => {
  const { bed, files, ask } = await seedOf(t)
  const records = bed.of('s1')
  await noteKeyHolders(files, ['first'])
  await records.write('machine/joined', [claimRecord('0', { name: 'joined', who: 'key', at: 1, token: 'id' })])
  for (const name of ['early', 'ci']) await records.write(`machine/${name}`, [reservation(name, 1)])
  await records.write('token/ab', [tokenRecord({ id: 'id', role: 'deliver', name: 'ci', serial: 'ab', createdAt: 1, expiresAt: 2 })])
  const answers = await Promise.all(['first', 'joined', 'early', 'ci', 'invented'].map(ask))
  assert.deepEqual(
    answers.map(({ isMachine }) => isMachine),
    [true, true, true, false, false],
  )
})

test('a certificate that a holder shows counts only if it is that of a member of this cluster', () => {
  const [trust, foreign] = [new TrustFixture(Date.now()), new TrustFixture(Date.now())]
  const access = new AgentAccess('unused', trust.material('b'), { now: Date.now, takesFromMembers: () => false })
  assert.deepEqual(
    [trust, foreign].map((one) => access.memberIn(one.material('a').certificate)),
    ['a', undefined],
  )
})
