/** A member writes the records of its own orders, and may put any content id there. A seed must not fetch that content for it. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { pass } from '../../../../system/testing/test-time.ts'
import { SEED_KEY } from '../../../cluster/records/record-kinds.ts'
import { secured, WEB_AND_DB } from '../testing/secured-bed.ts'
import { failsWith } from '../testing/test-bed.ts'
import { headOf, orderChanges, orderOf, subjectOf } from './order-records.ts'

/** The seed has sent a secret to web2. `forge` makes an order of db1 name that secret. */
async function withSecret(t: TestContext) {
  const made = await secured(t, { ...WEB_AND_DB, seed2: { role: 'seed' } })
  const { bed } = made
  const sent = await bed.send('seed1', { source: await bed.file('secret', Buffer.from('secret')), selector: 'name=web2' })
  const contentId = sent.contentId!
  const forge = async (id: string): Promise<void> => {
    await pass(bed.clock, 1000)
    const order = orderOf(bed.of('seed1').records.held(subjectOf(id)))!
    const forged = { ...order, contentId, ticket: { ...order.ticket, swarmId: contentId } }
    const { records, node } = bed.of('db1')
    await records.write(subjectOf(id), [{ key: SEED_KEY, value: true }], { term: 1 })
    await records.write(subjectOf(id), orderChanges(forged, node.time.now()), { term: 1 })
    assert.equal(headOf(bed.of('seed1').records.held(subjectOf(id)))?.contentId, contentId)
  }
  return { ...made, forge }
}

test('an undo at a seed does not deliver a content that a member has put into the history', async (t) => {
  const { bed, signer, forge } = await withSecret(t)
  const release = async (id: string) => ({
    source: await bed.file(id, Buffer.from(id)),
    id,
    name: 'app',
    selector: 'name=web1',
    release: true,
  })
  const ci = signer({ name: 'ci', role: 'deliver', to: 'name=web1' })
  await bed.awaited((await bed.of('db1').send(await release('v1'), false, 0, ci)).ended)
  await forge('v1')
  await bed.send('seed1', await release('v2'))
  const undo = await bed.awaited(bed.of('seed1').orders.undo('app', {}))
  await bed.awaited(undo.ended)
  assert.deepEqual([undo.info().state, String(await bed.delivered('web1', 'app/current/app'))], ['failed', 'v2'])
})

test('a standby gives nobody a content that a member has put into its standing order', async (t) => {
  const { bed, signer, forge } = await withSecret(t)
  const order = { source: await bed.file('own', Buffer.from('own')), id: 'own', selector: 'name=web1,name=late', standing: true }
  await bed.of('db1').send(order, false, 0, signer({ name: 'ci', role: 'deliver', to: order.selector }))
  await bed.shown('seed1', 'own', ({ state }) => state === 'standing')
  await forge('own')
  bed.kill('db1')
  await bed.shown('seed1', 'own', ({ driver }) => driver !== undefined)
  bed.guards.set('late', bed.guards.get('web1')!)
  await bed.start('late')
  await bed.shown('seed1', 'own', ({ members }) => members.some(({ name, receipt }) => name === 'late' && receipt !== undefined))
  await pass(bed.clock, 1000)
  assert.deepEqual(headOf(bed.of('seed1').records.held(subjectOf('own')))?.ticket.trackers, [bed.node('db1').address])
})

test('a receiver that has a content for others takes it for a limited token only by a ticket with a pass', async (t) => {
  const { bed, signer } = await withSecret(t)
  const fetch = t.mock.method(bed.node('web2'), 'fetch')
  const order = { source: await bed.file('same', Buffer.from('secret')), selector: 'name=web2' }
  for (const by of [signer({ name: 'ci', role: 'deliver', to: 'name=web2' }), undefined])
    await bed.awaited((await bed.of(by === undefined ? 'seed2' : 'db1').send(order, false, 0, by)).ended)
  assert.deepEqual(
    fetch.mock.calls.map((call) => call.arguments[1]?.needsPass),
    [true, false],
  )
})

test('the source of a dry run cannot be fetched by its id', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  await bed.send('seed1', { source: await bed.file('tried', Buffer.from('tried')), selector: 'name=web1', dryRun: true })
  const { id } = (await bed.node('seed1').contents()).find(({ name }) => name === 'tried')!
  await assert.rejects(bed.of('db1').get({ source: id }).done, failsWith('content-not-found'))
})
