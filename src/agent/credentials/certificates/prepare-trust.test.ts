/** The start of a node whose disk has damaged a file of `trust/`. */
import assert from 'node:assert/strict'
import { createPublicKey, randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { flipBit } from '../../../system/testing/rot.ts'
import { issue, makeAuthority, makeKey } from './certificates.ts'
import { addRevocations, adoptState, readState } from './cluster-state.ts'
import { Issuer } from './issuer.ts'
import { prepareTrust } from './prepare-trust.ts'
import { readRevocations, revocation } from './revocations.ts'
import { TrustFiles, type TrustFile } from './trust-files.ts'

const NOW = Date.now()
const [authority, key] = [makeAuthority(NOW), makeKey()]
const TEXTS = {
  'authorities.pem': authority.certificate,
  'authority.key': authority.key,
  'node.pem': issue(authority, { publicKey: createPublicKey(key), owner: { name: 's', role: 'seed' }, now: NOW }),
  'node.key': key,
  'gossip-keys': JSON.stringify([randomBytes(32).toString('base64')]),
  revoked: `${revocation('n4', NOW)}\n`,
  changed: String(NOW),
  'given-seeds': '["10.0.0.1:7947"]',
}

/** A seed whose files an earlier version has written, after its first start. */
async function seed(t: TestContext): Promise<{ files: TrustFiles; start: () => Promise<string[]> }> {
  const files = new TrustFiles(mkdtempSync(join(tmpdir(), 'polycast-trust-')))
  t.after(() => rmSync(files.dataDirectory, { recursive: true }))
  await files.write('seeds', '[{"host":"10.0.0.1","gossipPort":1,"swarmPort":7947}]')
  for (const [name, text] of Object.entries(TEXTS)) writeFileSync(join(files.directory, name), text)
  const start = (): Promise<string[]> => prepareTrust(files.dataDirectory, files.path('gossip-keys'))
  await start()
  return { files, start }
}

function naming(name: TrustFile): object {
  return { code: 'trust-damaged', message: new RegExp(`/${name} is damaged`) }
}

test('a changed bit in any file stops the start, except among the addresses that are learnt again', async (t) => {
  const { files, start } = await seed(t)
  for (const [name, text] of Object.entries(TEXTS) as [TrustFile, string][]) {
    flipBit(files.path(name), text.length >> 1)
    await assert.rejects(start(), naming(name))
    flipBit(files.path(name), text.length >> 1)
  }
  flipBit(files.path('seeds'), 10)
  assert.deepEqual(await start(), ['10.0.0.1:7946'])
})

test('a node that has lost a secret, or a part of one, does not start, not even as an agent without secrets', async (t) => {
  const { files, start } = await seed(t)
  for (const name of ['node.pem', 'node.key', 'authorities.pem', 'gossip-keys'] as const) {
    writeFileSync(files.path(name), TEXTS[name].slice(0, 30))
    await assert.rejects(start(), naming(name))
    rmSync(files.path(name))
    await assert.rejects(start(), naming(name))
    writeFileSync(files.path(name), TEXTS[name])
  }
})

test('a running seed signs no state that its disk has changed', async (t) => {
  const { files } = await seed(t)
  const issuer = new Issuer(files.dataDirectory)
  for (const name of ['revoked', 'gossip-keys', 'changed'] as const) {
    flipBit(files.path(name), 3)
    await assert.rejects(issuer.signedState(), naming(name))
    flipBit(files.path(name), 3)
  }
  await issuer.signedState()
})

test('a member keeps its keys of gossip when a seed has lost its own', async (t) => {
  const { files } = await seed(t)
  await adoptState(files, { ...(await readState(files)), changedAt: NOW + 1, gossipKeys: [] })
  assert.equal(await files.read('gossip-keys'), TEXTS['gossip-keys'])
})

test('a revocation that is added after a line that was cut off counts', async (t) => {
  const { files } = await seed(t)
  writeFileSync(files.path('revoked'), '* n')
  await addRevocations(files, [revocation('n4', NOW)])
  assert.deepEqual([...readRevocations(readFileSync(files.path('revoked'), 'utf8')).revokedNames], [['n4', NOW]])
})
