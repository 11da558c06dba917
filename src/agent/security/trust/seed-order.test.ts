import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { issue, makeAuthority, makeKey } from '../../credentials/certificates/certificates.ts'
import type { Role } from '../../credentials/certificates/material.ts'
import { checkSeedOrder, signSeedOrder, type SignedSeedOrder } from './seed-order.ts'

test('a seed takes only a fresh, unchanged order of an admin token, from the member where it was given', () => {
  const now = Date.now()
  const authority = makeAuthority(now)
  const material = { authorities: [authority.certificate], certificate: '', key: '', revoked: [] }
  const signed = (role: Role, issuer = authority): SignedSeedOrder => {
    const key = makeKey()
    const certificate = new X509Certificate(issue(issuer, { publicKey: createPublicKey(key), owner: { name: 'ops', role }, now }))
    return signSeedOrder({ action: 'add', name: 'web2' }, 'web1', { certificate, key: createPrivateKey(key) }, now)
  }
  const order = signed('admin')
  checkSeedOrder(order, 'web1', material, now)
  const changed = [{ name: 'web1' }, { action: 'remove' as const }, { certificate: 'none' }].map((change) => ({ ...order, ...change }))
  for (const wrong of [...changed, signed('admin', makeAuthority(now))])
    assert.throws(() => checkSeedOrder(wrong, 'web1', material, now), { code: 'token-refused' })
  assert.throws(() => checkSeedOrder(order, 'web3', material, now), { code: 'token-refused' })
  assert.throws(() => checkSeedOrder(order, 'web1', material, now + 3_600_000), { code: 'token-refused' })
  for (const role of ['deliver', 'node'] as const)
    assert.throws(() => checkSeedOrder(signed(role), 'web1', material, now), { code: 'role-too-small' })
})
