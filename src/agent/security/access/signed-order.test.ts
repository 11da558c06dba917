import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import type { Placing } from '../../../outputs/placing.ts'
import { signerOf, signOrder, type OrderSignature, type OrderWords } from './signed-order.ts'
import { TrustFixture } from './testing/trust-fixture.ts'

const NOW = 1_700_000_000_000
const material = new TrustFixture(NOW).material('seed', 'seed')
const signer = { certificate: new X509Certificate(material.certificate), key: createPrivateKey(material.key) }

function wordsOf(placing: Placing): OrderWords {
  return { kind: 'delivery', id: 'app:1', origin: 'seed', name: 'app', dest: '', createDirectories: false, placing }
}

const sign = (placing: Placing): OrderSignature => signOrder(wordsOf(placing), { selector: 'all' }, signer, NOW)
const holds = (placing: Placing, signed: OrderSignature): boolean => signerOf(wordsOf(placing), signed) !== undefined

test('a node in between cannot allow a hazard that the signer has not allowed', () => {
  assert.ok(!holds({ allow: ['source-empty'] }, sign({})))
  const signed = sign({ allow: ['source-empty'] })
  assert.ok(holds({ allow: ['source-empty'] }, signed))
  assert.ok(!holds({ allow: ['source-empty', 'dest-has-releases'] }, signed))
  assert.ok(!holds({ allow: ['source-empty'], delete: true }, signed))
})

test('when a standby of 0.6.0 has dropped the allowed hazards and their signature, the rest of the order still holds', () => {
  const { checksSignature: _dropped, ...signed } = sign({ mode: '0640', allow: ['source-empty'] })
  assert.ok(holds({ mode: '0640' }, signed))
  assert.ok(!holds({ mode: '0666' }, signed))
})

test('a field that is undefined at the signer is missing at the receiver, and the signature holds there', () => {
  const signed = sign({ mode: '0640', owner: undefined, allow: undefined })
  assert.equal(signed.checksSignature, undefined)
  assert.ok(holds({ mode: '0640' }, signed))
})
