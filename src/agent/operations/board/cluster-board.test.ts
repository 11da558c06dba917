import assert from 'node:assert/strict'
import test from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { applyPatch } from '../../../core/lib/json/merge-patch.ts'
import { STALLED_MS } from '../../../core/lib/transfer-pace.ts'
import { fail } from '../../../system/errors.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { DeliveryMember, Receipt } from '../../deliveries/orders/delivery-info.ts'
import type { Board, BoardFocus } from './board-data.ts'
import { ClusterBoard } from './cluster-board.ts'
import { SimulatedCluster, type SimulatedOptions } from './testing/simulated-cluster.ts'

/** A simulated cluster, and a viewer that looks at it once a second. */
class Viewer {
  readonly clock = new ManualClock(1_700_000_000_000)
  readonly cluster: SimulatedCluster
  readonly source: ClusterBoard
  board!: Board
  /** The size of the last answer. */
  bytes = 0
  #cursor: string | undefined

  constructor(options: Partial<SimulatedOptions> = {}) {
    this.cluster = new SimulatedCluster({ clock: this.clock, nodeCount: 1000, durationMs: 100_000, elapsedMs: 30_000, ...options })
    this.source = new ClusterBoard(this.cluster)
  }

  async look(focus: BoardFocus = {}, afterMs = 1000): Promise<Board> {
    this.clock.advance(afterMs)
    const text = JSON.stringify(await this.source.update(focus, this.#cursor))
    const { cursor, board, changes } = JSON.parse(text) as { cursor: string; board?: Board; changes?: object }
    this.#cursor = cursor
    this.bytes = text.length
    this.board = board ?? (applyPatch(this.board, changes) as Board)
    return this.board
  }

  lettersOf(...names: string[]): (string | undefined)[] {
    const inOrder = Object.keys(this.board.nodes).toSorted()
    return names.map((name) => this.board.shown?.states[inOrder.indexOf(name)])
  }
}

test('with 1,000 nodes with long names, the changes of a second are under 20 kB, and add up to the whole board', async () => {
  const nameOf = (index: number): string => `ip-10-0-${index >> 8}-${index & 255}.eu-central-1.compute.internal`
  const viewer = new Viewer({ nameOf, durationMs: 20_000, elapsedMs: 0 })
  const focus = { node: nameOf(900) }
  await viewer.look(focus)
  for (let second = 0; second < 21; second++) {
    await viewer.look(focus)
    assert.ok(viewer.bytes < 20_000, `${viewer.bytes} bytes in second ${second}`)
  }
  const { board } = await viewer.source.update(focus, 'of another run of the agent')
  assert.deepEqual(withoutUndefined(viewer.board), withoutUndefined(board))
})

test('when the only delivery has ended, an update has a few bytes, and the list does not read the delivery again', async () => {
  const viewer = new Viewer({ nodeCount: 10 })
  viewer.cluster.index = () => Promise.resolve([{ id: 'geoip.mmdb', isRunning: false, orderStamp: 1, stamp: 1 }])
  await viewer.look()
  // Once for the list, and once to be shown.
  assert.equal(viewer.cluster.reads.delivery, 2)
  await viewer.look({}, 2000)
  await viewer.look({}, 2000)
  assert.equal(viewer.cluster.reads.delivery, 2)
  assert.ok(viewer.bytes < 100, `${viewer.bytes} bytes`)
})

test('when many viewers ask at once they share the reads, and when none asks nothing is read', async () => {
  const { source, cluster, clock } = new Viewer({ nodeCount: 10 })
  await source.update({}, undefined)
  const reads = { ...cluster.reads }
  await Promise.all(Array.from({ length: 100 }, () => source.update({}, undefined)))
  clock.advance(3_600_000)
  assert.deepEqual(cluster.reads, reads)
})

test('a new viewer sees the present state of a delivery, although another viewer has just looked', async () => {
  const viewer = new Viewer({ nodeCount: 10 })
  const first = (await viewer.look()).shown!.haveBytes
  assert.equal((await viewer.look({}, 500)).shown!.haveBytes, first)
  assert.ok((await viewer.source.update({}, undefined)).board!.shown!.haveBytes > first)
})

test('failures are grouped by reason, and dead and stalled nodes are told apart', async () => {
  const viewer = new Viewer()
  const { shown, nodes } = await viewer.look()
  assert.deepEqual(
    shown?.failures.map(({ code, count, names }) => [code, count, names[0]]),
    [
      ['no-space', 8, 'web51'],
      ['dest-not-writable', 3, 'web10'],
    ],
  )
  assert.deepEqual(shown.batches?.sizes, [1, 100, 200, 200, 200, 200, 99])
  assert.equal(nodes['web603']?.goneAt, 1_699_999_990_000)
  assert.deepEqual(viewer.lettersOf('web51', 'web603', 'web778', 'web1000'), ['f', 's', 'r', 'r'])
  await viewer.look({}, STALLED_MS)
  assert.deepEqual(viewer.lettersOf('web778', 'web1000'), ['h', 'r'])
})

test('a failure counts for the batch of its member, and a member that failed before its turn fills no batch', async () => {
  /** The failures of the batches of web1 to web11: 1, 2, 2, 2, 2, 2. */
  const countsOf = async (failures: Record<string, Partial<Receipt>>): Promise<number[] | undefined> => {
    const viewer = new Viewer({ nodeCount: 11 })
    const delivery = viewer.cluster.ended[0]!
    const failed = ({ receipt, ...member }: DeliveryMember): DeliveryMember => ({
      ...member,
      receipt: { ...receipt!, ...failures[member.name] },
    })
    const members = delivery.members.map(failed).toSorted((a, b) => (a.name < b.name ? -1 : 1))
    Object.assign(delivery, { members, rollout: { batches: ['1', '2'], maxFailed: '5', begun: 6 } })
    return (await viewer.look({ delivery: delivery.id })).shown?.batches?.failedCounts
  }
  const byHook = { status: 'failed', hook: { name: 'restart', output: '', durationMs: 1, problem: 'exited with 1' } } as const
  assert.deepEqual(await countsOf({}), [0, 0, 0, 0, 0, 0])
  assert.deepEqual(await countsOf({ web2: byHook, web3: byHook, web10: byHook }), [0, 2, 0, 0, 0, 1])
  for (const status of ['failed', 'unreachable'] as const)
    assert.deepEqual(await countsOf({ web1: { status }, web4: byHook }), [1, 1, 0, 0, 0, 0])
  assert.deepEqual(await countsOf({ web1: { status: 'failed', reusedBytes: 2 ** 32 }, web4: byHook }), [1, 0, 1, 0, 0, 0])
})

test('an undo names the release that it rolls back, in the list too', async () => {
  const viewer = new Viewer({ nodeCount: 10 })
  viewer.cluster.ended.push({ ...viewer.cluster.ended[0]!, id: 'undo', undoes: 'geoip.mmdb' })
  assert.equal((await viewer.look()).deliveries['undo']?.undoes, 'geoip.mmdb')
  assert.equal((await viewer.look({ delivery: 'undo' })).shown?.undoes, 'geoip.mmdb')
})

test('the time left is that of the slowest node that gets bytes', async () => {
  const viewer = new Viewer()
  assert.equal((await viewer.look()).shown?.leftMs, undefined)
  const { leftMs = 0 } = (await viewer.look()).shown ?? {}
  assert.ok(leftMs > 66_000 && leftMs <= 68_000, `${leftMs} ms`)
})

test('when a read hangs the viewer is still answered, and when a read fails the board keeps its figures and tells why', async () => {
  const viewer = new Viewer({ nodeCount: 10 })
  viewer.cluster.chains = () => new Promise(() => undefined)
  const look = async (): Promise<Board> => {
    const looking = viewer.look({}, 5000)
    await new Promise(setImmediate)
    viewer.clock.advance(1000)
    return looking
  }
  const { isLoading, shown } = await look()
  assert.deepEqual([isLoading, shown?.id], [true, 'rolling'])
  viewer.cluster.index = () => Promise.reject(fail('member-unreachable', { address: 'seed1', reason: 'it is silent' }))
  const { problems, deliveries } = await look()
  assert.match(problems.join(), /^The list of deliveries cannot be read now\..*seed1/)
  assert.equal(Object.keys(deliveries).length, 3)
})

test('when a delivery or a node is unknown the board says so, and when a source is a URL its query is hidden', async () => {
  const viewer = new Viewer({ nodeCount: 10 })
  const { problems, shown, node } = await viewer.look({ delivery: 'none', node: 'nobody' })
  assert.deepEqual([problems, shown, node?.address], [['No node knows a delivery with the id none.'], undefined, undefined])
  viewer.cluster.ended.push({ ...viewer.cluster.ended[0]!, id: 'url', source: 'https://example.com/a?signature=secret' })
  const board = await viewer.look({ delivery: 'url' })
  assert.doesNotMatch(JSON.stringify(board), /secret/)
  assert.deepEqual(board.shown?.sourceBytes, { bytes: board.shown?.totalBytes, isAtMost: true })
})

test('the bytes of mirrors and caches are asked of a few nodes at a time, until all are counted', async () => {
  const viewer = new Viewer({ nodeCount: 40 })
  const answered = []
  for (let second = 0; second < 4; second++) answered.push((await viewer.look()).registry.answeredNodes)
  assert.deepEqual(answered, [16, 32, 40, 40])
  assert.equal(viewer.cluster.reads.registry, 40)
  assert.equal(viewer.board.registry.engineBytes, 40 * viewer.board.registry.registryBytes)
  assert.deepEqual([viewer.board.registry.cacheBytes, viewer.board.registry.cacheSavedBytes], [400 * 2 ** 20, 300 * 2 ** 20])
})

test('an outbound member is listed with its site and its seed, and an ordinary member without them', async () => {
  const { nodes } = await new Viewer({ nodeCount: 2, siteOf: (index) => [undefined, 'lyon'][index] }).look()
  assert.deepEqual([nodes['web1']?.outbound, nodes['web2']?.outbound], [undefined, { site: 'lyon', seed: 'web1' }])
})

test('when the shown delivery is a dry run, the board says so', async () => {
  const viewer = new Viewer({ nodeCount: 2 })
  viewer.cluster.ended.push({ ...viewer.cluster.ended[0]!, id: 'dry', isDryRun: true })
  assert.equal((await viewer.look({ delivery: 'dry' })).shown?.isDryRun, true)
})
