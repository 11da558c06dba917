/** A seed reads no internal address for a member without a token. The member reads such a URL itself. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { identityOf } from '../../credentials/certificates/peer-check.ts'
import { fail } from '../../../system/errors.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { readAccessToken } from '../../security/access/access-token.ts'
import { OrderGuard } from '../../security/access/order-guard.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import { idOf } from '../contents/testing/fake-content.ts'
import { Bed } from './testing/test-bed.ts'

const URL_A = 'http://intranet.test/page'

/** Lets a member get a URL. Returns the inputs that the seed and the member have tried to read. */
async function readings(t: TestContext, url: string, failureAtSeed?: Error, tokenRole?: 'deliver' | 'read'): Promise<string[]> {
  const bed = await Bed.open(t, [])
  const [trust, tried] = [new TrustFixture(bed.clock.now()), [] as string[]]
  bed.cluster.members.set('seed', { name: 'seed', address: '10.0.0.1', incarnation: 0 } as Member)
  bed.cluster.seedRoles.add('seed')
  bed.cluster.source(url, Buffer.from('page'))
  for (const role of ['seed', 'node'] as const) {
    bed.guards.set(role, new OrderGuard(trust.material(role, role), { now: () => bed.clock.now(), takesFromMembers: () => false }))
    await bed.start(role, { role })
    const node = bed.node(role)
    const publish = node.publish.bind(node)
    node.publish = (input, options) => {
      tried.push(`${role}${'memberSources' in input ? ` with the list "${input.memberSources}"` : ''}`)
      return role === 'seed' && failureAtSeed !== undefined ? Promise.reject(failureAtSeed) : publish(input, options)
    }
  }
  const token = tokenRole && readAccessToken(trust.token({ name: 'ci', role: tokenRole }))
  const signer = token && { ...token, identity: identityOf(token.certificate)! }
  await bed.of('node').get({ source: url }, 0, false, signer).done
  return tried
}

test("a seed reads a member's URL only at public addresses", async (t) => {
  assert.deepEqual(await readings(t, URL_A), ['seed with the list ""'])
})

for (const host of ['127.0.0.1:8080', 'localhost', '[::1]', '0.0.0.0'])
  test(`a member reads a URL at ${host} itself`, async (t) => {
    assert.deepEqual(await readings(t, `http://${host}/page`), ['node'])
  })

test('a member reads a URL itself if it leads to an internal address at the seed', async (t) => {
  const refusal = fail('source-refused', { url: URL_A, address: '10.1.2.3' })
  assert.deepEqual(await readings(t, URL_A, refusal), ['seed with the list ""', 'node'])
})

test('a token that may deliver lets the seed read any host, and another token does not', async (t) => {
  assert.deepEqual(await readings(t, URL_A, undefined, 'deliver'), ['seed with the list "*"'])
  assert.deepEqual(await readings(t, URL_A, undefined, 'read'), ['seed with the list ""'])
})

/** A member, and one that only gossip calls a seed. */
async function withFalseSeed(t: TestContext): Promise<Bed> {
  const bed = await Bed.open(t, [])
  const trust = new TrustFixture(bed.clock.now())
  for (const [name, role] of Object.entries({ liar: 'seed', node: 'node' })) {
    bed.guards.set(name, new OrderGuard(trust.material(name, 'node'), { now: () => bed.clock.now(), takesFromMembers: () => true }))
    await bed.start(name, { role })
  }
  return bed
}

test('a member that calls itself a seed reads no URL for others', async (t) => {
  const bed = await withFalseSeed(t)
  bed.cluster.source(URL_A, Buffer.from('page'))
  await bed.of('node').get({ source: URL_A }, 0, false).done
  assert.deepEqual([bed.node('liar').publishes, bed.node('node').publishes], [0, 1])
})

test("a member cannot pass its own bytes off as a URL's last content", async (t) => {
  const bed = await withFalseSeed(t)
  const source = bed.cluster.source(URL_A, Buffer.from('page'))
  await bed.of('node').get({ source: URL_A }, 0, false).done
  bed.node('node').disk.contents.clear()
  source.failure = fail('source-failed', { url: URL_A, reason: 'it is down' })
  const { ticket } = await bed.node('liar').publishMade(ReadableStream.from([Buffer.from('planted')]), {})
  bed.node('liar').handlers.set('content.open', async () => ({ ticket, contentId: idOf(source.bytes) }))
  await assert.rejects(bed.of('node').get({ source: URL_A, staleIfError: true }, 0, false).done, { code: 'source-failed' })
})
