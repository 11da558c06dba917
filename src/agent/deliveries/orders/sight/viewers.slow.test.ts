/** In a secured cluster, the node that answers shows each caller only the orders that it may see. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { NAME_KEY } from '../../catalog/name-record.ts'
import { proveToken } from '../../../security/access/token-proof.ts'
import { secured, WEB_AND_DB } from '../testing/secured-bed.ts'
import { failsWith } from '../testing/test-bed.ts'

/** The release `db-1` has gone to db1, and `web-1` to web1 and web2. The inventory and the catalog know both. */
async function released(t: TestContext) {
  const made = await secured(t, WEB_AND_DB)
  const { bed } = made
  const { records } = bed.of('seed1')
  const release = async (id: string, selector: string, member: string): Promise<string> => {
    const dest = `${id}-place`
    const { contentId } = await bed.send('seed1', {
      source: await bed.file(`${id}-source`, Buffer.from(id)),
      id,
      dest,
      selector,
      release: true,
    })
    await bed.shown('seed1', id, () => records.held(`destination/${dest}`)?.get('seed1')?.value.includes('"good"') === true)
    await records.write(`inventory/${member}`, [{ key: 'releases', value: { [dest]: contentId } }])
    await records.write(`name/${member}`, [{ key: NAME_KEY, value: contentId }])
    return contentId!
  }
  const contents = { db: await release('db-1', 'role=db', 'db1'), web: await release('web-1', 'role=web', 'web1') }
  /** All that a member gets from the seed and from db1, if it asks for everything. */
  const readBy = async (member: string, shown: object = {}): Promise<string> => {
    const questions: [string, string, object][] = [
      ['seed1', 'deliveries.index', {}],
      ['seed1', 'deliveries.show', { ids: ['db-1', 'web-1'] }],
      ['seed1', 'deliveries.show', { ids: ['db-1', 'web-1'], isForOrder: true }],
      ['seed1', 'records.read', { subject: 'delivery/db-1' }],
      ['seed1', 'records.read', { subject: 'destination/db-1-place' }],
      ...['destination', 'inventory', 'name'].map((kind): [string, string, object] => ['seed1', 'records.read', { kind }]),
      ['db1', 'release.in-use', { dest: 'db-1-place' }],
    ]
    const ask = ([to, method, params]: (typeof questions)[number]): Promise<unknown> =>
      bed
        .node(member)
        .call(bed.node(to).address, method, { ...params, ...shown }, { timeoutMs: 10_000 })
        .catch(String)
    return JSON.stringify(await Promise.all(questions.map(ask)))
  }
  return { ...made, contents, readBy }
}

test('a member learns nothing of an order that does not name it, unless it proves a token that was shown to it', async (t) => {
  const { bed, signer, trust, contents, readBy } = await released(t)
  const secrets = ['db-1-source', 'db-1-place', contents.db]
  const leaked = (text: string): string[] => secrets.filter((secret) => text.includes(secret))
  assert.deepEqual(leaked(await readBy('web1')), [])
  assert.ok((await readBy('web1')).includes(contents.web))
  const reader = signer({ name: 'board', role: 'read' })
  assert.deepEqual(leaked(await readBy('web1', { tokenProof: proveToken(reader, 'web1') })), secrets)
  const others = [signer({ name: 'ci', role: 'deliver', to: 'role=web' }), signer({ name: 'sensor', role: 'live', publish: ['a'] })]
  for (const tokenProof of [proveToken(reader, 'web2'), 'nonsense', ...others.map((one) => proveToken(one, 'web1'))])
    assert.deepEqual(leaked(await readBy('web1', { tokenProof })), [])

  const { cluster, destinations } = bed.of('web1')
  assert.deepEqual(
    (await cluster.list()).map(({ id }) => id),
    ['web-1'],
  )
  assert.deepEqual((await cluster.list(reader)).map(({ id }) => id).toSorted(), ['db-1', 'web-1'])
  await assert.rejects(cluster.show('db-1'), failsWith('delivery-not-found'))
  const running = async (by?: typeof reader): Promise<string[]> =>
    (await destinations.list(undefined, 'asked', by)).flatMap(({ members = [] }) => members.map(({ name, state }) => `${name} ${state}`))
  assert.deepEqual(await running(), ['web1 desired'])
  assert.deepEqual(await running(reader), ['db1 desired', 'web1 desired', 'web2 desired'])
  const own = { source: await bed.file('own', Buffer.from('own')), selector: 'name=web1', here: true, id: 'db-1' }
  await assert.rejects(bed.awaited(bed.of('web1').send(own)), { message: /the id db-1 belongs to another delivery\.$/ })

  trust.revoked.push(reader.identity.serial)
  for (const name of ['seed1', 'db1']) bed.guards.get(name)!.use(trust.material(name, name === 'db1' ? 'node' : 'seed'))
  assert.deepEqual(leaked(await readBy('web1', { tokenProof: proveToken(reader, 'web1') })), [])
})

test('a member that an order names gets its own receipt alone, and the state of the whole delivery', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  bed.cluster.fixedTags.set('web2', { role: 'cache' })
  const { id } = await bed.send('seed1', { source: await bed.file('f', Buffer.from('f')), selector: 'role=web' })
  const info = await bed.of('web1').cluster.show(id)
  assert.deepEqual([info.state, info.error?.code, info.members.map(({ name }) => name)], ['partial', 'delivery-partial', ['web1']])
  assert.doesNotMatch(JSON.stringify(info), /web2/)
  assert.match(info.warnings!.join(), /ask a seed, or give a token/)
})

test('a limited token lists only its own orders, and still replaces the release at its place from a plain member', async (t) => {
  const { bed, signer, readBy } = await released(t)
  const ci = signer({ name: 'ci', role: 'deliver', to: 'role=web', destinations: ['web-1-place'] })
  const order = { source: await bed.file('v2', Buffer.from('v2')), id: 'web-2', dest: 'web-1-place', selector: 'role=web', release: true }
  await bed.awaited((await bed.of('db1').send(order, false, 0, ci)).ended)
  for (const name of ['seed1', 'web1', 'db1']) {
    const { cluster, destinations } = bed.of(name)
    await bed.shown(name, 'web-2', ({ state }) => state === 'done')
    assert.deepEqual(
      (await cluster.list(ci)).map(({ id, members }) => [id, members.length]),
      [['web-2', 2]],
      name,
    )
    assert.deepEqual(await cluster.list(signer({ name: 'ci', role: 'deliver', to: 'name=web1' })), [], name)
    assert.deepEqual(
      (await destinations.list(undefined, undefined, ci)).map(({ dest }) => dest),
      ['web-1-place'],
      name,
    )
  }
  assert.doesNotMatch(await readBy('db1', { tokenProof: proveToken(ci, 'db1') }), /\/web-1-source/)
  assert.equal((await bed.awaited(bed.of('db1').orders.undo('web-1-place', {}, ci))).info().returnsTo, 'web-1')
})
