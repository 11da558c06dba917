import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../../../core/lib/random.ts'
import { UNKNOWN_EPOCH } from '../../../core/live/position.ts'
import { JobCluster } from './testing/job-cluster.ts'

const rangesOf = ({ told }: JobCluster): unknown[] => told.map(({ topic, from, to, reason }) => [topic, from, to, reason])

test('each epoch that has come and gone while a worker was away is told, once', async () => {
  const cluster = new JobCluster()
  cluster.publish('jobs/a', 1)
  await cluster.work()
  cluster.remove('jobs/a')
  for (const count of [2, 3]) cluster.churn('jobs/a', count)
  cluster.restartReader()
  await cluster.work()
  await cluster.work()
  assert.deepEqual(rangesOf(cluster), [
    ['jobs/a', 1, 2, 'gone'],
    ['jobs/a', 1, 3, 'gone'],
  ])
})

for (const arrival of ['before', 'after'] as const)
  test(`a call that arrives ${arrival} the news of its topic's removal does not bring the topic back`, async () => {
    const cluster = new JobCluster()
    await cluster.work()
    cluster.publish('jobs/a', 2)
    cluster.removeDuringCall('jobs/a', arrival)
    await cluster.work()
    assert.deepEqual([rangesOf(cluster), cluster.done.size], [[['jobs/a', 1, 2, 'gone']], 0])
  })

test('of very many epochs of one topic, the oldest are told as one open range', async () => {
  const cluster = new JobCluster()
  await cluster.work()
  for (let round = 0; round < 40; round++) cluster.churn('jobs/a', 2)
  await cluster.work()
  assert.deepEqual(rangesOf(cluster), [['jobs/a', 1, undefined, 'reset'], ...Array.from({ length: 16 }, () => ['jobs/a', 1, 2, 'gone'])])
})

/** The worker's node is down while one of its topics goes, and then more topics than the node state names. */
async function removedUnheard(others: number): Promise<JobCluster> {
  const cluster = new JobCluster()
  await cluster.work()
  cluster.stopReader()
  cluster.churn('jobs/a', 3)
  for (let number = 0; number < others; number++) cluster.churn(`other/${number}`, 1)
  return cluster
}

test('a removal that the node state no longer names is fetched from its publisher, also after a restart of that', async () => {
  for (const isRestarted of [false, true]) {
    const cluster = await removedUnheard(1500)
    if (isRestarted) cluster.restartPublisher()
    cluster.restartReader()
    await cluster.work()
    cluster.restartReader()
    await cluster.work()
    assert.deepEqual(rangesOf(cluster), [['jobs/a', 1, 3, 'gone']])
  }
})

test('a fetched removal is told also if the worker has gone on to the next epoch meanwhile', async () => {
  const cluster = await removedUnheard(200)
  cluster.publish('jobs/a', 1)
  cluster.restartReader()
  await cluster.work()
  assert.deepEqual([rangesOf(cluster), cluster.told[0]?.epoch, cluster.done.size], [[['jobs/a', 1, undefined, 'reset']], UNKNOWN_EPOCH, 1])
})

test('removals that nobody can name are told once: the publisher has dropped them, or is forgotten', async () => {
  for (const isForgotten of [false, true]) {
    const cluster = await removedUnheard(isForgotten ? 200 : 8300)
    cluster.restartReader()
    if (isForgotten) cluster.forgetPublisher()
    await cluster.work()
    await cluster.work()
    assert.deepEqual(rangesOf(cluster), [['', 1, undefined, 'reset']])
  }
})

test('a worker that was away for more endings than its node remembers is told that it has lost more', async () => {
  const cluster = new JobCluster()
  await cluster.work()
  cluster.churn('jobs/first', 1)
  for (let number = 0; number < 8192; number++) cluster.churn(`jobs/${number}`, 0)
  await cluster.work()
  await cluster.work()
  assert.deepEqual([rangesOf(cluster), cluster.told[0]?.epoch], [[['', 1, undefined, 'reset']], UNKNOWN_EPOCH])
})

/** More topics come and go than a node remembers, and none of them is the worker's. */
function churnOthers(cluster: JobCluster): void {
  for (let number = 0; number < 8300; number++) cluster.churn(`other/${number}`, 1)
}

test('a subscriber without a name that was away for more endings than its node remembers is told once that it may have lost some', () => {
  const cluster = new JobCluster()
  const position = cluster.listen('')
  cluster.churn('jobs/a', 1)
  churnOthers(cluster)
  cluster.listen(cluster.listen(position))
  cluster.listen('')
  assert.deepEqual([rangesOf(cluster), cluster.told[0]?.epoch], [[['jobs/*', 1, undefined, 'reset']], UNKNOWN_EPOCH])
  cluster.stopPublisher()
  cluster.restartReader()
  cluster.listen(position)
  assert.equal(cluster.told.length, 2, 'the node knows of its drops after a restart')
})

test('a subscriber without a name that was connected while those endings came is told nothing when it resumes', () => {
  const cluster = new JobCluster()
  const position = cluster.listen('', () => churnOthers(cluster))
  for (let number = 0; number < 1000; number++) cluster.churn(`later/${number}`, 1)
  cluster.listen(position)
  assert.deepEqual(cluster.told, [])
})

test('a publisher that is down is waited for, and its unread messages are told once it is forgotten', async () => {
  const cluster = new JobCluster()
  cluster.publish('jobs/a', 5)
  await cluster.work(2)
  cluster.stopPublisher()
  await cluster.work()
  assert.deepEqual(cluster.told, [])
  cluster.forgetPublisher()
  await cluster.work()
  assert.deepEqual(rangesOf(cluster), [['jobs/a', 3, undefined, 'reset']])
})

test('an acknowledgement with a token never moves a position back, and one without sets it', async () => {
  const cluster = new JobCluster()
  const epoch = cluster.publish('jobs/a', 5)
  const worker = await cluster.work()
  await cluster.acknowledge(worker, `${epoch}:2`)
  assert.match(cluster.saved, new RegExp(`${epoch}:5$`))
  await cluster.acknowledge(undefined, `t7,${epoch}:2`)
  assert.equal(cluster.saved, `t7,${epoch}:2`)
})

test('a position may be set without a token while a worker runs, unless that worker has replaced a client without one', async () => {
  const cluster = new JobCluster()
  const taken = { code: 'subscription-taken' }
  const position = `t7,${cluster.publish('jobs/a', 5)}:2`
  for (let round = 0; round < 2; round++) cluster.connect({})
  await cluster.acknowledge(undefined, position)
  assert.equal(cluster.saved, position)
  assert.throws(() => cluster.connect({ isStrict: false, isReturning: true }), taken)

  cluster.connect({ isStrict: false })
  cluster.connect({})
  await assert.rejects(cluster.acknowledge(undefined, position), taken)
  const stop = cluster.connect({})
  await assert.rejects(cluster.acknowledge(undefined, position), taken)
  stop()
  cluster.connect({})
  await cluster.acknowledge(undefined, position)
})

test('over random restarts, removals and takeovers, each message is done once or reported as missed', async () => {
  for (let seed = 0; seed < 200; seed++) await play(seed)
})

async function play(seed: number): Promise<void> {
  const random = new Random(seed)
  const cluster = new JobCluster()
  const workers = [await cluster.work()]
  const events = ['publish', 'publish', 'publish', 'remove', 'remove', 'lose', 'work', 'stop', 'start', 'reboot', 'acknowledge late']
  for (let step = 0; step < 70; step++) {
    const topic = random.pick(['jobs/a', 'jobs/b', 'jobs/c'])
    const event = random.pick(events)
    if (event === 'publish') cluster.publish(topic, 1 + random.below(5))
    else if (event === 'remove') cluster.remove(topic)
    else if (event === 'stop') cluster.stopReader()
    else if (event === 'start') cluster.restartReader()
    else if (event === 'reboot') cluster.restartPublisher()
    else if (!cluster.isReaderUp) continue
    // A log that vanishes with its disk before the worker's node has heard of it leaves no trace, so this needs that node up.
    else if (event === 'lose') cluster.lose(topic)
    else if (event === 'work') workers.push(await cluster.work(random.below(4)))
    else if (workers.length > 1)
      await assert.rejects(cluster.acknowledge(random.pick(workers.slice(0, -1)), ''), { code: 'subscription-taken' })
  }
  cluster.restartReader()
  await cluster.work()
  for (const [epoch, count] of cluster.published)
    for (let seq = 1; seq <= count; seq++) {
      const isTold = cluster.told.some((loss) => loss.epoch === epoch && loss.from <= seq && seq <= (loss.to ?? Infinity))
      assert.ok(cluster.done.has(`${epoch}:${seq}`) !== isTold, `seed ${seed}: ${epoch}:${seq} must be either done or told`)
    }
}
