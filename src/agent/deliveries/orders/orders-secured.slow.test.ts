/** In a secured cluster, each receiver checks by itself that the signer may give the order. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import test from 'node:test'
import { refuseSecretSources } from '../../credentials/keys/own-secrets.ts'
import type { OrderSigner } from '../../security/access/api-access.ts'
import { OrderGuard } from '../../security/access/order-guard.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import { fail } from '../../../system/errors.ts'
import { gate } from '../../../system/testing/test-time.ts'
import { vouch } from '../../credentials/certificates/certificates.ts'
import { CONTENT_OPEN } from '../contents/content-messages.ts'
import { resolveWithin } from './receiving/destination.ts'
import type { OfferParams } from './delivery-messages.ts'
import type { Placing } from '../../transfer/data-plane/output-request.ts'
import { secured, WEB_AND_DB } from './testing/secured-bed.ts'
import { failsWith, KIB, receiptOf, URL_A } from './testing/test-bed.ts'

const DAY_MS = 86_400_000

test('a seed may send to all members; any other node only to itself and to members that accept its orders', async (t) => {
  const { bed, open } = await secured(t, WEB_AND_DB)
  const source = await bed.file('f', randomBytes(KIB))
  assert.equal((await bed.send('seed1', { source, selector: 'all', dest: 'a' })).state, 'done')
  const refused = await bed.send('web1', { source, selector: 'all', here: true, dest: 'b' })
  assert.equal(receiptOf(refused, 'web1').status, 'done')
  for (const name of ['seed1', 'web2', 'db1']) assert.equal(receiptOf(refused, name).error?.code, 'order-refused')
  assert.match(receiptOf(refused, 'db1').error?.message ?? '', /^db1 refused this order: web1 is not a seed/)
  open.add('db1')
  assert.equal(receiptOf(await bed.send('web1', { source, selector: 'all', dest: 'c' }), 'db1').status, 'done')
})

test('a member whose announced tags differ from its certificate gets neither an offer nor the content by its id', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  bed.cluster.fixedTags.set('web1', { role: 'web' }).set('web2', { role: 'cache' })
  const sent = await bed.send('seed1', { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', dest: 'a' })
  assert.deepEqual([receiptOf(sent, 'web1').status, receiptOf(sent, 'web2').error?.code], ['done', 'tag-not-certified'])
  const open = (name: string): Promise<unknown> =>
    bed.node(name).call(bed.node('seed1').address, CONTENT_OPEN.name, { id: sent.contentId }, { timeoutMs: 1000 })
  assert.notEqual(await open('web1'), null)
  assert.equal(await open('web2'), null)
  bed.cluster.fixedTags.set('db1', { role: 'web' })
  assert.equal(await open('db1'), null, 'its certificate is from before a seed changed its tags')
})

test('an order whose source answers late is signed again with the name that the source gives', async (t) => {
  const { bed, signer } = await secured(t, WEB_AND_DB)
  const [answers, answer] = gate()
  const bytes = randomBytes(KIB)
  // The fake source does not decode the name, so that differs from the expected one.
  bed.cluster.source(`${URL_A}%31`, bytes).answers = answers
  const ci = signer({ name: 'ci', role: 'deliver' })
  const delivery = await bed.awaited(bed.of('db1').send({ source: `${URL_A}%31`, selector: 'role=web' }, false, 0, ci))
  assert.equal(delivery.info().name, 'a.bin1')
  answer()
  await delivery.ended
  assert.deepEqual(await bed.delivered('web1', 'a.bin%31'), bytes)
})

test('a token can order within its limits from any node, and each receiver enforces those limits', async (t) => {
  const { bed, signer } = await secured(t, WEB_AND_DB)
  const source = await bed.file('f', randomBytes(KIB))
  const ci = signer({ name: 'ci', role: 'deliver', to: 'role=web', destinations: ['app'] })
  const send = async (order: { selector: string; dest: string }, by = ci): Promise<string[]> => {
    const delivery = await bed.of('db1').send({ source, createDirectories: true, ...order }, false, 0, by)
    await delivery.ended
    return delivery.info().members.map(({ name, receipt }) => `${name} ${receipt?.error?.code ?? receipt?.status}`)
  }
  assert.deepEqual((await send({ selector: 'role=web', dest: 'app/f' })).toSorted(), ['web1 done', 'web2 done'])
  assert.deepEqual(await send({ selector: 'name=web1', dest: 'other' }), ['web1 dest-outside-root'])
  assert.deepEqual(await send({ selector: 'name=web1', dest: 'app/../other' }), ['web1 dest-outside-root'])
  await assert.rejects(send({ selector: 'all', dest: 'app/f' }), failsWith('order-refused'))
  await assert.rejects(send({ selector: 'role=web', dest: 'app/f' }, signer({ name: 'eye', role: 'read' })), failsWith('order-refused'))
  assert.deepEqual(await send({ selector: 'name=seed1', dest: 'x' }, signer({ name: 'boss', role: 'admin' })), ['seed1 done'])
  const [id = ''] = bed
    .of('db1')
    .list()
    .map((one) => one.id)
  for (const token of [ci, signer({ name: 'boss', role: 'admin' })]) bed.of('db1').orders.checkCancel(id, token)
  assert.throws(() => bed.of('db1').orders.checkCancel(id, signer({ name: 'ci', role: 'deliver' })), {
    code: 'role-too-small',
    message: 'The token ci has not ordered this delivery, or had other limits then.',
  })
})

test('when an agent alters or replays a signed order, the receiver detects it', async (t) => {
  const { bed, signer, trust } = await secured(t, WEB_AND_DB)
  const source = await bed.file('f', randomBytes(KIB))
  const offers: OfferParams[] = []
  const web1 = bed.node('web1')
  const take = web1.handlers.get('delivery.offer')!
  web1.onCall('delivery.offer', (params, from) => {
    offers.push(params as OfferParams)
    return take(params, from)
  })
  const ci = signer({ name: 'ci', role: 'deliver', to: 'role=web' })
  const delivery = await bed.of('db1').send({ source, selector: 'name=web1', dest: 'f' }, false, 0, ci)
  await delivery.ended
  const [offer] = offers
  assert.ok(offer?.signed)
  const asked = async (name: string, change: Partial<OfferParams>, from = 'db1'): Promise<string> => {
    const handler = name === 'web1' ? take : bed.node(name).handlers.get('delivery.offer')!
    const { address } = bed.node(from)
    return handler({ ...offer, ...change }, { name: from, address }).then(
      (standing) => (standing as { state: string }).state,
      (error: unknown) => (error as Error).message,
    )
  }
  const { signed } = offer
  const again = { id: 'again' }
  assert.match(await asked('web1', again), /not what was signed/)
  assert.match(await asked('web2', {}), /it is for name=web1, and this machine is not/)
  assert.match(await asked('web2', { signed: { ...signed, selector: 'all' } }), /not what was signed/)
  assert.match(await asked('web2', { dest: 'g' }), /not what was signed/)
  assert.match(await asked('web2', { placing: { delete: true } }), /not what was signed/)
  assert.match(await asked('web2', { signed: { ...signed, at: signed.at + 1 } }), /not what was signed/)
  assert.match(await asked('web2', {}, 'seed1'), /not what was signed/, 'from another node')
  const { signed: _, ...unsigned } = offer
  const ask = bed.node('web2').handlers.get('delivery.offer')!
  await assert.rejects(ask(unsigned, { name: 'db1', address: '' }), /db1 has not signed it/)
  const stranger = new TrustFixture(trust.now).material('seed1', 'seed')
  const foreign = new OrderGuard(stranger, { now: () => trust.now, takesFromMembers: () => true })
  const words = { kind: 'delivery', id: 'x', origin: 'seed1', name: 'f', dest: 'f', createDirectories: false } as const
  const forged = { ...unsigned, ...words, signed: foreign.sign({ ...words, placing: offer.placing }, { selector: 'all' }) } as OfferParams
  assert.match(await asked('web2', forged, 'seed1'), /not issued by this cluster/)
  bed.clock.advance(31 * DAY_MS)
  assert.match(await asked('web1', { attempt: 1, anewFrom: 1 }), /it was signed 31 days ago/)
})

test('an order whose signer is revoked during the transfer is not written', async (t) => {
  const { bed, signer, trust } = await secured(t, WEB_AND_DB)
  const ci = signer({ name: 'ci', role: 'deliver' })
  const web1 = bed.guards.get('web1')!
  const node = bed.node('web1')
  const fetch = node.fetch.bind(node)
  node.fetch = (ticket) => {
    trust.revoked.push(ci.identity.serial)
    web1.use(trust.material('web1'))
    return fetch(ticket)
  }
  const delivery = await bed
    .of('seed1')
    .send({ source: await bed.file('f', randomBytes(KIB)), selector: 'name=web1', dest: 'f' }, false, 0, ci)
  await delivery.ended
  assert.match(receiptOf(delivery.info(), 'web1').error?.message ?? '', /the certificate of ci was revoked/)
  await assert.rejects(bed.delivered('web1', 'f'), { code: 'ENOENT' })
})

test('a symbolic link cannot lead a token outside its allowed destinations', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'polycast-places-'))
  t.after(() => rm(root, { recursive: true }))
  for (const name of ['app', 'other', 'apple']) await mkdir(join(root, name))
  await symlink('../other', join(root, 'app', 'out'))
  await symlink('other', join(root, 'linked'))
  const at = async (dest: string, places: string[], roots = [root]): Promise<string> => {
    const { path } = await resolveWithin(
      { destRoots: roots, realDataDirectory: '/data' },
      { dest, name: 'f', createDirectories: true },
      places,
    )
    return path.slice(root.length + 1)
  }
  assert.equal(await at('app/x', ['app']), 'app/x')
  assert.equal(await at('app', [join(root, 'app')]), 'app', 'the place itself')
  assert.equal(await at(join(root, 'app', 'x'), ['/'], [join(root, 'app')]), 'app/x', 'a place around the roots')
  assert.equal(await at('new/x/y', ['new/x']), 'new/x/y')
  assert.equal(await at('linked/x', ['linked']), 'other/x', 'a place that is a link itself')
  for (const dest of ['other/x', 'apple', 'app/out/x', 'app/../other/x', `${root}/other`, 'app/out/made/x'])
    await assert.rejects(at(dest, ['app']), failsWith('dest-outside-root'), dest)
  await assert.rejects(at('other/x', []), failsWith('dest-outside-root'))
  await assert.rejects(at('/etc/x', ['/etc']), failsWith('dest-outside-root'), 'the roots of the node have the last word')
  await assert.rejects(
    mkdir(join(root, 'other', 'made')).then(() => assert.fail('made')),
    { message: 'made' },
  )
})

test('a content is available only to its receivers and to members that can read its source', async (t) => {
  const { bed } = await secured(t, WEB_AND_DB)
  const source = await bed.file('secret', randomBytes(9 * KIB))
  const sent = await bed.send('seed1', { source, selector: 'name=web1', dest: 'a' })
  const get = async (name: string, what: string, headers?: Record<string, string>): Promise<string> => {
    const got = bed.of(name).get({ source: what, ...(headers === undefined ? {} : { headers }) })
    await got.done.catch(() => undefined)
    return got.info().error?.code ?? got.info().state
  }
  const id = sent.contentId!
  assert.equal(await get('db1', id), 'content-not-found')
  assert.equal(await get('db1', id.slice(0, 8)), 'content-not-found')
  await bed.send('seed1', { source, selector: 'role=web', dest: 'a' })
  assert.equal(await get('web2', id), 'done')
  assert.equal(await get('db1', id), 'content-not-found')

  bed.cluster.source(URL_A, randomBytes(KIB))
  assert.equal(await get('web1', URL_A), 'done')
  const open = bed.of('web1').gets().at(-1)?.result?.contentId ?? ''
  assert.equal(await get('db1', open), 'done', 'everybody can read it at its source')
  bed.cluster.source(`${URL_A}2`, randomBytes(KIB))
  assert.equal(await get('web1', `${URL_A}2`, { authorization: 'x' }), 'done')
  const closed = bed.of('web1').gets().at(-1)?.result?.contentId ?? ''
  assert.equal(await get('db1', closed), 'content-not-found')
  assert.equal(await get('db1', `${URL_A}2`, { authorization: 'x' }), 'done')
})

test('a member that has fetched a private content from a seed keeps it from others, too', async (t) => {
  const { bed } = await secured(t, { seed1: { role: 'seed' }, web1: { role: 'web' }, db1: {} })
  bed.cluster.source(URL_A, randomBytes(KIB))
  const read = await bed.of('web1').get({ source: URL_A, headers: { authorization: 'x' } }).done
  await assert.rejects(bed.of('db1').get({ source: read.contentId }).done, failsWith('content-not-found'))

  const sent = await bed.send('seed1', { source: await bed.file('secret', randomBytes(KIB)), selector: 'role=web', dest: 'a' })
  bed.guards.set('web2', bed.guards.get('web1')!)
  const late = await bed.start('web2', { role: 'web' })
  await late.get({ source: sent.contentId! }).done
  await assert.rejects(bed.of('db1').get({ source: sent.contentId! }).done, failsWith('content-not-found'))
})

test('a receiver that has not heard of a new authority accepts its orders if the known authority vouches for it', async (t) => {
  const { bed, trust } = await secured(t, { seed1: { role: 'seed' }, web1: {} })
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'all' }
  const next = new TrustFixture(trust.now)
  const material = next.material('seed1', 'seed')
  const sendVouchedBy = async ({ authority }: TrustFixture): Promise<string> => {
    bed.guards
      .get('seed1')!
      .use({ ...material, certificate: material.certificate + vouch(authority, next.authority.certificate, trust.now) })
    return (await bed.send('seed1', order)).state
  }
  assert.equal(await sendVouchedBy(new TrustFixture(trust.now)), 'failed')
  assert.equal(await sendVouchedBy(trust), 'done')
})

test('a member cannot get a private content by claiming that its own source has it', async (t) => {
  const { bed } = await secured(t, { seed1: { role: 'seed' }, web1: {}, db1: {} })
  bed.cluster.source(`${URL_A}?X-Amz-Signature=1`, randomBytes(KIB))
  await bed.of('web1').get({ source: `${URL_A}?X-Amz-Signature=1` }).done
  // Neither source can be reached, and the cluster still has the last content of the object.
  for (const source of ['http://127.0.0.2:9/own', `${URL_A}?X-Amz-Signature=2`]) {
    bed.clock.advance(1)
    bed.cluster.source(source, randomBytes(KIB)).failure = fail('source-failed', { url: source, reason: 'connection refused' })
    await assert.rejects(bed.of('db1').get({ source, sourceKey: URL_A, staleIfError: true }).done, failsWith('source-failed'), source)
    await assert.rejects(bed.of('db1').get({ source, staleIfError: true }).done, failsWith('source-failed'), source)
  }
})

test('no order sends the keys of the node', async (t) => {
  const { bed } = await secured(t, { seed1: { role: 'seed' }, web1: {} })
  const data = bed.node('seed1').disk.directory
  await mkdir(join(data, 'trust'), { recursive: true })
  await symlink(join(data, 'trust'), join(bed.directory, 'innocent'))
  for (const source of [
    join(data, 'trust'),
    join(data, 'trust', 'node.key'),
    join(data, 'api-token'),
    data,
    '/',
    join(bed.directory, 'innocent'),
  ])
    await assert.rejects(bed.send('seed1', { source, selector: 'all' }), failsWith('path-holds-keys'), source)
})

test('a folder above the keys is sent only if the order itself excludes the data directory', async (t) => {
  const { bed } = await secured(t, { seed1: { role: 'seed' }, web1: {} })
  const data = bed.node('seed1').disk.directory
  const [source, name] = [dirname(data), basename(data)]
  await writeFile(join(source, '.polycastignore'), `/${name}/\n`)
  const choose = (exclude: string[]): Promise<void> => refuseSecretSources(data, source, { exclude })
  await assert.rejects(bed.send('seed1', { source, selector: 'all' }), failsWith('path-holds-keys'))
  for (const rules of [['other'], [name, `!${name}`], [`/${name}/files`]]) await assert.rejects(choose(rules), failsWith('path-holds-keys'))
  for (const rule of [name, `/${name}/`, `./${name}`]) await choose([rule])
  await assert.rejects(refuseSecretSources(data, data, { exclude: ['*'] }), failsWith('path-holds-keys'))
})

test('the history has the releases of seeds and tokens, and none that its signer was not allowed to give', async (t) => {
  const { bed, signer } = await secured(t, { ...WEB_AND_DB, seed1: { role: 'seed' } })
  const release = async (at: string, id: string, by?: OrderSigner): Promise<void> => {
    const source = await bed.file(id, Buffer.from(id))
    await bed.of(at).send({ source, id, name: 'app', selector: 'role=web', here: true, release: true }, false, 0, by)
    await bed.shown(at, id, ({ endedAt }) => endedAt !== undefined)
  }
  const token = signer({ name: 'ci', role: 'deliver', to: 'role=web' })
  await release('seed1', 'v1')
  await release('web1', 'invented')
  await release('db1', 'v2', token)
  const ids = async (): Promise<string> =>
    (await bed.awaited(bed.of('web2').destinations.list()))[0]?.releases.map(({ id }) => id).join() ?? ''
  await bed.shown('seed1', 'v2', () =>
    JSON.stringify([...(bed.of('seed1').records.held('destination/app')?.values() ?? [])]).includes('v2'),
  )
  assert.equal(await ids(), 'v1,v2')
  const undo = await bed.awaited(bed.of('web2').orders.undo('app', {}, token))
  assert.equal((await bed.shown('web2', undo.id, ({ endedAt }) => endedAt !== undefined)).returnsTo, 'v1')
  for (const name of ['web1', 'web2']) assert.equal((await bed.delivered(name, 'app/current/app')).toString(), 'v1')
})

test('a limited token sets no set-id bit and no foreign owner, even if the node that it asks lets that pass', async (t) => {
  const { bed, signer } = await secured(t, WEB_AND_DB)
  const source = await bed.file('f', randomBytes(KIB))
  const ci = signer({ name: 'ci', role: 'deliver', to: 'role=web', owners: ['4711'] })
  const send = async (placing: Placing): Promise<string> => {
    const delivery = await bed.of('db1').send({ source, selector: 'name=web1', dest: 'f', placing }, false, 0, ci)
    await delivery.ended
    return receiptOf(delivery.info(), 'web1').error?.code ?? 'done'
  }
  const forbidden = [{ mode: '4755' }, { mode: '2755' }, { owner: '4712' }, { group: '4712' }]
  for (const placing of forbidden) await assert.rejects(send(placing), failsWith('token-limited'))
  bed.guards.get('db1')!.checkSigner = () => undefined
  for (const placing of forbidden) assert.equal(await send(placing), 'order-refused')
  assert.equal(await send({ mode: '0755', owner: String(process.getuid?.()) }), 'done')
  assert.notEqual(await send({ owner: '4711' }), 'order-refused')
})

test('a receiver writes the files of a limited token without privileges, and those of other signers as ordered', async (t) => {
  const { bed, signer } = await secured(t, { seed1: { role: 'seed' }, web1: {} })
  const output = t.mock.method(bed.node('web1'), 'output')
  for (const by of [signer({ name: 'ci', role: 'deliver', destinations: ['tool'] }), signer({ name: 'ci', role: 'deliver' }), undefined]) {
    const order = { source: await bed.file('tool', randomBytes(KIB)), selector: 'name=web1', dest: 'tool' }
    await (
      await bed.of('seed1').send(order, false, 0, by)
    ).ended
  }
  assert.deepEqual(
    output.mock.calls.map((call) => call.arguments[2].placing?.isUnprivileged),
    [true, undefined, undefined],
  )
})

test("a limited token undoes only at its places, never to another group's release, and steers only its own deliveries", async (t) => {
  const { bed, signer } = await secured(t, { ...WEB_AND_DB, seed1: { role: 'seed' } })
  const seed = bed.of('seed1')
  for (const [id, selector] of Object.entries({ db: 'name=db1,name=web1', v1: 'role=web', v2: 'role=web' }))
    await bed.send('seed1', { source: await bed.file(id, Buffer.from(id)), id, name: 'app', selector, release: true })
  const ci = signer({ name: 'ci', role: 'deliver', to: 'role=web', destinations: ['app'] })
  const elsewhere = signer({ name: 'docs', role: 'deliver', destinations: ['docs'] })
  await assert.rejects(bed.awaited(seed.orders.undo('v2', {}, elsewhere)), failsWith('delivery-not-found'))
  await assert.rejects(bed.awaited(seed.orders.undo('app', { selector: 'role=db' }, ci)), failsWith('order-refused'))
  await assert.rejects(bed.awaited(seed.orders.undo('app', { selector: 'role=web', toRelease: 'db' }, ci)), failsWith('token-limited'))
  const undo = await bed.awaited(seed.orders.undo('v2', {}, ci))
  const shown = await bed.shown('web2', undo.id, ({ endedAt }) => endedAt !== undefined)
  assert.deepEqual([shown.state, shown.returnsTo, shown.orderedBy], ['done', 'v1', 'ci'])

  const standing = await seed.send({ source: await bed.file('s', Buffer.from('s')), selector: 'role=web', dest: 'app2', standing: true })
  for (const node of ['seed1', 'web1'])
    for (const command of ['cancel', 'pause', 'resume', 'force'] as const)
      await assert.rejects(bed.awaited(bed.of(node).cluster.command(standing.id, command, ci)), failsWith('order-refused'), command)
})

test('the standing order of a token serves latecomers for as long as the token is valid', async (t) => {
  const { bed, signer, trust } = await secured(t, { seed1: { role: 'seed' }, web1: { role: 'web' } })
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', standing: true }
  const { id } = await bed.of('seed1').send(order, false, 0, signer({ name: 'ci', role: 'deliver' }, 90 * DAY_MS))
  const { createdAt, validUntil = 0 } = await bed.shown('web1', id, ({ state }) => state === 'standing')
  assert.equal(Math.round((validUntil - createdAt) / DAY_MS), 90)
  bed.clock.advance(40 * DAY_MS)
  bed.guards.set('web2', new OrderGuard(trust.material('web2'), { now: () => bed.clock.now(), takesFromMembers: () => false }))
  await bed.start('web2', { role: 'web' })
  const { members, lapse } = await bed.shown('seed1', id, (info) => info.members[1]?.receipt !== undefined)
  assert.deepEqual([members[1]!.receipt!.status, lapse], ['done', undefined])
})

test("a standing order outlives its token's expiry, and every node tells when and why it lapses", async (t) => {
  const { bed, signer, trust } = await secured(t, { seed1: { role: 'seed' }, web1: { role: 'web' } })
  const order = { source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', standing: true }
  const [ci, cd] = [signer({ name: 'ci', role: 'deliver' }), signer({ name: 'cd', role: 'deliver' })]
  const stand = async (dest: string, by?: OrderSigner): Promise<string> => {
    const { id } = await bed.of('seed1').send({ ...order, dest }, false, 0, by)
    return (await bed.shown('web1', id, ({ state }) => state === 'standing')).id
  }
  const lapses = async (): Promise<Record<string, string>> =>
    Object.fromEntries((await bed.of('web1').cluster.lapsed()).map(({ dest, lapse }) => [dest, lapse]))
  const [own, kept] = [await stand('own'), await stand('kept', ci), await stand('removed', cd)]
  const { createdAt, validUntil = 0 } = await bed.of('web1').cluster.show(kept)
  assert.equal(Math.round((validUntil - createdAt) / DAY_MS), 30)
  assert.equal((await bed.of('web1').cluster.show(own)).validUntil, undefined, 'the seed signs its own order anew for each offer')
  assert.deepEqual([await lapses(), bed.of('seed1').sent.needingSeedRole()], [{}, [own]])

  trust.revoked.push(cd.identity.serial)
  bed.guards.get('seed1')!.use(trust.material('seed1', 'seed'))
  bed.clock.advance(2 * DAY_MS)
  bed.guards.set('web2', new OrderGuard(trust.material('web2'), { now: () => bed.clock.now(), takesFromMembers: () => false }))
  await bed.start('web2', { role: 'web' })
  await bed.shown('seed1', kept, ({ members }) => members[1]?.receipt?.status === 'done')
  assert.deepEqual(await lapses(), { removed: 'the certificate of cd was revoked' })

  bed.clock.advance(29 * DAY_MS)
  assert.deepEqual(await lapses(), { removed: 'the certificate of cd was revoked', kept: 'the certificate of its signer, ci, has expired' })
  bed.guards.get('seed1')!.use(new TrustFixture(bed.clock.now()).material('seed1', 'node'))
  const { kept: forgotten, own: demoted = '' } = await lapses()
  assert.equal(forgotten, "its signer's authority is no longer trusted")
  assert.match(demoted, /^seed1 is not a seed/)
})

test("a seed's standing order outlives the certificate that first signed it, and lapses when the seed is revoked", async (t) => {
  const { bed, trust } = await secured(t, { seed1: { role: 'seed' }, seed2: { role: 'seed' }, web1: { role: 'web' } })
  const { id } = await bed.of('seed1').send({ source: await bed.file('f', randomBytes(KIB)), selector: 'role=web', standing: true })
  await bed.shown('seed2', id, ({ state }) => state === 'standing')
  bed.clock.advance(40 * DAY_MS)
  trust.now = bed.clock.now()
  bed.guards.get('seed1')!.use(trust.material('seed1', 'seed'))
  bed.guards.set('web2', bed.guards.get('web1')!)
  await bed.start('web2', { role: 'web' })
  await bed.shown('seed2', id, ({ members }) => members[1]?.receipt?.status === 'done')
  await bed.of('seed1').cluster.leadership.copyAll({ id })

  bed.kill('seed1')
  assert.ok(((await bed.of('seed2').cluster.show(id)).validUntil ?? 0) > bed.clock.now())
  bed.guards.get('seed2')!.use({ ...trust.material('seed2', 'seed'), revokedNames: new Map([['seed1', bed.clock.now() + 1000]]) })
  assert.equal((await bed.of('seed2').cluster.show(id)).lapse, 'the certificate of seed1 was revoked')
})
