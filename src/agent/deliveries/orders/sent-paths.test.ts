import assert from 'node:assert/strict'
import { open, utimes } from 'node:fs/promises'
import test from 'node:test'
import type { DataPlane, PublishedContent, PublishInput } from '../../transfer/data-plane/data-plane.ts'
import { fail } from '../../base/errors.ts'
import type { FakeNode } from '../contents/testing/fake-node.ts'
import { Bed, failsWith, receiptOf } from './testing/test-bed.ts'
import { passUntil } from '../../base/testing/test-time.ts'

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

test('an order with --times warns of a file from before 1970, also when the file is known', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('photo', Buffer.from('x'))
  await utimes(source, new Date('1965-07-13'), new Date('1965-07-13'))
  assert.equal((await bed.send('n1', { source, selector: 'all' })).warnings, undefined)
  assert.deepEqual((await bed.send('n1', { source, selector: 'all', placing: { times: true } })).warnings, [
    `--times cannot keep dates before 1970, so ${source} is dated 1970-01-01 on the members.`,
  ])
})

test(
  'an order warns of a file that is open for writing, also when the file is known',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const bed = await Bed.open(t, ['n1', 'n2'])
    const source = await bed.file('dump', Buffer.from('x'))
    const reader = await open(source, 'r')
    t.after(() => reader.close())
    assert.equal((await bed.send('n1', { source, selector: 'all' })).warnings, undefined)
    const writer = await open(source, 'a')
    t.after(() => writer.close())
    const { state, warnings } = await bed.send('n1', { source, selector: 'all' })
    assert.deepEqual([state, warnings], ['done', [`${source} is open for writing, so the members may get it half written.`]])
  },
)
