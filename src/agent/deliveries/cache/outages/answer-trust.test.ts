/** The last answers of a secured cluster. A member whose own upstream says something else stands for one that lies. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { answer, serve, type Handler } from '../../../transfer/sources/testing/unruly-server.ts'
import { cacheFor, clusterFor, serverFor, STALE_MS, type CacheBed } from '../testing/cache-bed.ts'

/** A seed and four members. The upstream gives each request the next of `texts`, repeats the last one, and is down while there is none. */
async function bedOf(t: TestContext, seedHasUpstream = true) {
  const [cluster, server, texts] = [await clusterFor(t, true), await serverFor(t), [] as string[]]
  const next = (): Handler => {
    const text = texts.length > 1 ? texts.shift() : texts[0]
    return text === undefined ? answer(503) : serve({ bytes: Buffer.from(text), etag: `"${text}"` })
  }
  server.on('/f', (...given) => next()(...given))
  const start = (name: string, path = '/'): Promise<CacheBed> => cacheFor(t, { u: server.url(path) }, {}, { cluster, name })
  const seed = await start('seed', seedHasUpstream ? '/' : '/other/')
  const members = [await start('a'), await start('b'), await start('c'), await start('d')] as const
  const learn = async (member: CacheBed, ...given: string[]): Promise<void> => {
    cluster.clock.advance(1000)
    texts.push(...given)
    await member.ask('/u/f')
    for (const one of [member, seed]) await one.told()
    texts.length = 0
  }
  const seenAt = async (member: CacheBed): Promise<string> => {
    const { status, body } = await member.ask('/u/f')
    return status === 200 ? String(body) : String(status)
  }
  return { ...cluster, server, seed, members, learn, seenAt }
}

test("a seed reads a member's answer once more, and all members get that one in an outage", async (t) => {
  const { server, clock, members, learn, seenAt } = await bedOf(t)
  const [a, b, c] = members
  await learn(a, 'one')
  await learn(b, 'one')
  assert.equal(server.requestsFor('/f').length, 3)
  await learn(a, 'two')
  assert.equal(await seenAt(b), 'two')
  clock.advance(STALE_MS - 2000)
  await learn(a, 'two')
  clock.advance(STALE_MS / 2)
  assert.equal(await seenAt(c), 'two')
})

test('an answer that the seed does not get itself reaches no other member, and neither does the one that only the seed gets', async (t) => {
  const { seed, members, learn, seenAt } = await bedOf(t)
  const [a, ...others] = members
  await learn(a, 'planted', 'for the seed alone')
  for (const member of [seed, ...others]) assert.equal(await seenAt(member), '503')
  await learn(others[0], 'true')
  await learn(a, 'planted', 'true')
  for (const member of [seed, ...others]) assert.equal(await seenAt(member), 'true')
})

test('a seed reads no upstream that its own options lack', async (t) => {
  const { server, members, learn, seenAt } = await bedOf(t, false)
  await learn(members[0], 'one')
  assert.equal(server.requestsFor('/f').length, 1)
  assert.deepEqual([await seenAt(members[0]), await seenAt(members[1])], ['one', '503'])
})

for (const isLying of [false, true])
  test(`when the seed is lost, a standby that gives ${isLying ? 'another' : "the seed's"} answer is ${isLying ? 'not ' : ''}believed`, async (t) => {
    const { nodes, seed, members, learn, seenAt } = await bedOf(t)
    await learn(seed, 'true')
    const standbys = nodes.calls.flatMap((call) => /^seed>(\w) cache.tell/.exec(call)?.[1] ?? [])
    assert.equal(standbys.length, 2)
    for (const { name, handlers } of nodes.nodes.values()) {
      const handle = handlers.get('cache.last')!
      const changed: typeof handle = async (...call) => {
        const last = (await handle(...call)) as { head: object } | null
        return last && { ...last, head: { ...last.head, status: 404 } }
      }
      if (isLying && standbys.includes(name)) handlers.set('cache.last', changed)
    }
    seed.crash()
    const asker = members.find(({ calls }) => !standbys.includes(calls.selfName))!
    assert.equal(await seenAt(asker), isLying ? '503' : 'true')
  })

test('when the seed is lost, the own answers of standbys count for nobody else', async (t) => {
  const { seed, members, learn, seenAt } = await bedOf(t)
  const [fresh, ...others] = members
  for (const member of others) await learn(member, 'planted', 'true')
  seed.crash()
  assert.equal(await seenAt(fresh), '503')
})
