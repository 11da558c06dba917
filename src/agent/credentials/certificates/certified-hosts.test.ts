import assert from 'node:assert/strict'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { issue, makeAuthority, makeKey } from './certificates.ts'
import { hostsOf, provenHosts } from './certified-hosts.ts'
import { Issuer } from './issuer.ts'

/** The seed s1, created with the public address 192.0.2.1, and a certificate of web1 for 10.0.0.2. */
async function open(t: TestContext): Promise<{ issuer: Issuer; own: () => Promise<string[]>; web1: X509Certificate }> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-hosts-'))
  t.after(() => rm(directory, { recursive: true }))
  const [issuer, authority, key] = [new Issuer(directory), makeAuthority(Date.now()), makeKey()]
  const grant = { publicKey: createPublicKey(key), now: Date.now() }
  await issuer.files.write('authorities.pem', authority.certificate)
  await issuer.files.write('authority.key', authority.key)
  await issuer.files.write('node.key', key)
  await issuer.files.write('node.pem', issue(authority, { ...grant, owner: { name: 's1', role: 'seed' }, addresses: ['192.0.2.1'] }))
  const web1 = new X509Certificate(issue(authority, { ...grant, owner: { name: 'web1', role: 'node' }, addresses: ['10.0.0.2'] }))
  return { issuer, own: async () => hostsOf(new X509Certificate(await issuer.files.read('node.pem'))), web1 }
}

test("a seed's certificate follows its address and its aliases, and keeps the address that it was created with", async (t) => {
  const { issuer, own } = await open(t)
  assert.equal(await issuer.renewOwn(['10.0.0.1', 'API.example.test']), true)
  assert.deepEqual(await own(), ['s1', 'api.example.test', '192.0.2.1', '10.0.0.1'])
  assert.deepEqual([await issuer.renewOwn(['10.0.0.1', 'api.example.test']), await issuer.renewOwn()], [false, false])
  await issuer.renewOwn(['fd00:0:0::9'])
  assert.deepEqual(await own(), ['s1', '192.0.2.1', 'fd00::9'])
  assert.equal(await issuer.renewOwn(['fd00::9']), false)
})

test("a member's certificate follows the address that it comes from, and never gets another one or a seed's", async (t) => {
  const { issuer, web1 } = await open(t)
  const renewed = async (from: string, hosts: string[]): Promise<string[] | undefined> => {
    const { certificate } = await issuer.renew(web1, from, { hosts })
    return certificate === undefined ? undefined : hostsOf(new X509Certificate(certificate))
  }
  assert.equal(await renewed('10.0.0.2', ['10.0.0.2']), undefined)
  assert.deepEqual(await renewed('10.0.0.7', ['10.0.0.7', '10.0.0.8', 'S1']), ['web1', '10.0.0.7'])
  assert.equal(await renewed('10.0.0.2', ['10.0.0.8']), undefined)
  assert.equal(await renewed('192.0.2.1', ['192.0.2.1']), undefined, "it comes through a proxy at the seed's address")
})

test("no machine joins under a name that a seed's API has", async (t) => {
  const { issuer, web1 } = await open(t)
  await issuer.renewOwn(['api.example.test'])
  for (const wish of ['Api.example.test', 'S1']) {
    const joining = issuer.join({ secret: 'any', wish, shown: web1, address: '10.0.0.2' }, async () => ({ name: wish, role: 'node' }))
    await assert.rejects(joining, { code: 'name-taken' })
  }
})

test("a member gets a name only if that resolves to its address, to no seed, and is no other machine's", async () => {
  const zone: Record<string, string[]> = {
    'own.test': ['10.0.0.2', 'fd00::2'],
    'other.test': ['10.0.0.3'],
    'all.test': ['10.0.0.1', '10.0.0.2'],
    '*.test': ['10.0.0.2'],
    web2: ['10.0.0.2'],
  }
  const wished = ['OWN.test', 'other.test', 'all.test', 'unknown.test', '*.test', 'web2']
  const evidence = { address: '10.0.0.2', taken: ['Web2', '10.0.0.1'] }
  assert.deepEqual(await provenHosts(wished, evidence, async (name) => zone[name] ?? []), ['own.test'])
})
