import assert from 'node:assert/strict'
import { open } from 'node:fs/promises'
import test from 'node:test'
import type { DataPlane, PublishedContent, PublishInput } from '../../transfer/data-plane/data-plane.ts'
import { fail } from '../../../system/errors.ts'
import type { FakeNode } from '../contents/testing/fake-node.ts'
import { Bed, failsWith, receiptOf } from './testing/test-bed.ts'
import { passUntil, until } from '../../../system/testing/test-time.ts'

const LINUX = { skip: process.platform !== 'linux' }

/** Intercepts a node's calls of `publish`, and returns the published contents. */
function onPublish(
  node: FakeNode,
  change: (published: Promise<PublishedContent>, reading: number) => Promise<PublishedContent>,
): PublishInput[] {
  const inputs: PublishInput[] = []
  const publish: DataPlane['publish'] = node.publish.bind(node)
  node.publish = (input, options) => change(publish(input, options), inputs.push(input))
  return inputs
}

/** Makes a publication fail as if its source had failed after other nodes heard of it. */
async function failed(node: FakeNode, published: PublishedContent, error: Error): Promise<PublishedContent> {
  await published.sealed
  node.disk.contents.clear()
  const sealed = Promise.reject(error)
  sealed.catch(() => undefined)
  return { ...published, sealed }
}

test('modification times are read only if the order asks for them', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const inputs = onPublish(bed.node('n1'), (published) => published)
  await bed.send('n1', { source: await bed.file('a', Buffer.from('x')), selector: 'all', placing: { times: true } })
  await bed.send('n1', { source: await bed.file('b', Buffer.from('x')), selector: 'all', placing: { mode: '0600' } })
  assert.deepEqual(
    inputs.map((input) => 'path' in input && input.hasTimes),
    [true, false],
  )
})

test('a delivery warns of the skipped parts of its source, while it runs and after a restart', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const warnings = ['/srv/a.sock was left out: it is a socket.']
  onPublish(bed.node('n1'), async (published) => ({ ...(await published), warnings }))
  const info = await bed.send('n1', { source: await bed.file('a', Buffer.from('x')), selector: 'all' })
  assert.equal(info.state, 'done')
  assert.deepEqual(info.warnings, warnings)
  bed.crash('n1')
  assert.deepEqual((await bed.start('n1')).find(info.id)?.info().warnings, warnings)
})

test('a source that changes while it is sent is read again, and the receivers get the new version', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const node = bed.node('n1')
  const inputs = onPublish(node, async (publishing, reading) => {
    const published = await publishing
    if (reading > 1) return { ...published, warnings: ['told by the second reading'] }
    return { ...(await failed(node, published, fail('path-changed', { path: '/srv/a' }))), warnings: ['told by the first'] }
  })
  // The receiver learns of the change from its peers, perhaps before this node's own service does.
  const receiver = bed.node('n2')
  const fetch: DataPlane['fetch'] = receiver.fetch.bind(receiver)
  receiver.fetch = () => {
    receiver.fetch = fetch
    const done = Promise.reject(fail('path-changed', { path: '/srv/a' }))
    return { done, onProgress: () => () => undefined, cancel: () => undefined }
  }
  const delivery = await bed.of('n1').send({ source: await bed.file('a', Buffer.from('x')), selector: 'all' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  const info = delivery.info()
  assert.equal(info.state, 'done')
  assert.equal(receiptOf(info, 'n2').status, 'done')
  assert.match(info.warnings?.join('\n') ?? '', /^told by the second reading\nThe source was read again during the delivery.*$/)
  assert.deepEqual(
    inputs.map((input) => 'path' in input && input.orderedAt),
    [undefined, info.createdAt],
    'the second reading takes only a finished source',
  )
})

test('a source that changes during every reading fails the delivery after a few attempts, and the error names it', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const node = bed.node('n1')
  const changed = fail('path-changed', { path: '/srv/a' })
  const inputs = onPublish(node, async (publishing) => failed(node, await publishing, changed))
  const source = await bed.file('a', Buffer.from('x'))
  const delivery = await bed.of('n1').send({ source, selector: 'all' })
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().error?.code, 'path-changed')
  assert.equal(inputs.length, 3)
  node.publish = () => Promise.reject(changed)
  await assert.rejects(bed.of('n1').send({ source, selector: 'all' }), failsWith('path-changed'))
})

for (const [what, params, isRetried] of [
  ['stays unfinished fails the delivery after a wait', { cause: ', and it keeps changing' }, true],
  ['cannot be judged fails the delivery at once', { cause: ', and nobody knows', isFinal: 1 }, false],
] as const)
  test(`a changed source that ${what}, with the cause`, async (t) => {
    const bed = await Bed.open(t, ['n1', 'n2'])
    const node = bed.node('n1')
    bed.node('n2').fetch = () => ({ done: new Promise(() => undefined), onProgress: () => () => undefined, cancel: () => undefined })
    const inputs = onPublish(node, async (publishing, reading) => {
      const published = await publishing
      if (reading > 1) throw fail('path-changed', { path: '/srv/a', ...params })
      return failed(node, published, fail('path-changed', { path: '/srv/a' }))
    })
    const delivery = await bed.of('n1').send({ source: await bed.file('a', Buffer.from('x')), selector: 'all' })
    await passUntil(bed.clock, () => delivery.info().state !== 'running')
    assert.equal(delivery.info().error?.params['cause'], params.cause)
    assert.equal(inputs.length > 2, isRetried)
  })

test('when a path changes after the caller has checked it, the order accepts only a finished change and does not wait', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('a', Buffer.from('x'))
  const inputs = onPublish(bed.node('n1'), (published) => published.then(() => Promise.reject(fail('path-changed', { path: source }))))
  await assert.rejects(bed.of('n1').send({ source, selector: 'all', checkedAt: 5 }), failsWith('path-changed'))
  assert.deepEqual(
    inputs.map((input) => 'path' in input && input.orderedAt),
    [5],
  )
})

test('a file with a writer is sent once that has finished, or else refused, also when the file is known', LINUX, async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('dump', Buffer.from('whole'))
  const order = { source, selector: 'name=n2', dest: 'dump' }
  const reader = await open(source, 'r')
  t.after(() => reader.close())
  assert.equal((await bed.send('n1', order)).state, 'done')
  const writer = await open(source, 'w')
  t.after(() => writer.close())
  await writer.write('ha')
  const refusals = [order, { ...order, dryRun: true }].map((one) => assert.rejects(bed.of('n1').send(one), failsWith('source-open')))
  await Promise.all(refusals)
  assert.equal(String(await bed.delivered('n2', 'dump')), 'whole')
  const allowed = await bed.send('n1', { ...order, allow: ['source-open'] })
  assert.deepEqual([allowed.state, allowed.warnings], ['done', undefined])
  const sending = bed.send('n1', order)
  await writer.write('lves')
  await writer.close()
  assert.equal((await sending).state, 'done')
  assert.equal(String(await bed.delivered('n2', 'dump')), 'halves')
})

test('a file that was sent with a writer is read again, because a write through mmap can keep its stamp', LINUX, async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const inputs = onPublish(bed.node('n1'), (published) => published)
  const source = await bed.file('db', Buffer.from('pages'))
  const writer = await open(source, 'r+')
  t.after(() => writer.close())
  const { ctimeMs } = await writer.stat()
  // A stamp is never recorded within a tick of the file's last change.
  await until(() => Date.now() - ctimeMs > 50)
  await bed.send('n1', { source, selector: 'name=n2', allow: ['source-open'] })
  await writer.close()
  await bed.send('n1', { source, selector: 'name=n2' })
  assert.equal(inputs.length, 2)
})
