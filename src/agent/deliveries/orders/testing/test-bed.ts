/** A cluster of delivery services for the tests of this folder, on the fake data plane of fake-cluster.ts and a clock moved by hand. */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import type { Decisions } from '../../../cluster/etcd/decisions.ts'
import { ShellHooks } from '../../releases/hooks.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { ServiceLog } from '../../../cluster/calls/member-calls.ts'
import { filesIdle, passUntil } from '../../../../system/testing/test-time.ts'
import type { Deliveries, DeliveriesOptions } from '../deliveries.ts'
import type { ApiPlace } from '../failover/failover-messages.ts'
import type { SendOrder } from '../order-requests.ts'
import type { DeliveryInfo, Receipt } from '../delivery-info.ts'
import { FakeCluster } from '../../contents/testing/fake-cluster.ts'
import type { FakeNode } from '../../contents/testing/fake-node.ts'
import type { Node, NodeOptions } from '../../../cluster/node/node.ts'
import type { Contents } from '../../contents/contents.ts'
import { openServices, type NodeServices } from '../node-services.ts'

export const KIB = 1024
/** A URL that a test may give a source to. */
export const URL_A = 'http://127.0.0.1:9/files/a.bin'

/** The deliveries of a node, with the other parts that tests use. */
export type TestNode = Deliveries & Node & Omit<NodeServices, 'deliveries'> & Pick<Contents, 'pins'>

const noImages = (): Promise<never> => Promise.reject(new Error('this node has no images'))

/** Opens the services of a fake node, and does not start them. */
export async function openTestNode(
  fake: FakeNode,
  given: Pick<NodeOptions, 'log' | 'clock' | 'uptime'>,
  options: Partial<DeliveriesOptions> = {},
): Promise<TestNode> {
  const place = { dataDirectory: fake.disk.directory, dataPlane: fake, membership: fake.membership, joined: Promise.resolve() }
  const { deliveries, ...services } = await openServices(
    { ...place, defaultPriority: () => fake.defaultPriority, ...given },
    { images: noImages, ...options },
  )
  // Most tests have one node send and the others receive, although all have the same tag. `orders.send` takes an order as it is.
  const send: Deliveries['send'] = (order, ...rest) =>
    deliveries.orders.send({ here: order.selector.split(',').includes(`name=${services.node.calls.selfName}`), ...order }, ...rest)
  return Object.assign(deliveries, services.node, { ...services, pins: services.contents.pins, send })
}

/** A cluster with a delivery service on each node, cleaned up at the end of the test. */
export class Bed {
  readonly cluster: FakeCluster
  readonly clock: ManualClock = new ManualClock(1_700_000_000_000)
  readonly services: Map<string, TestNode> = new Map()
  readonly nodes: Map<string, FakeNode> = new Map()
  readonly logged: string[] = []
  readonly directory: string
  /** The members that multicast reaches from every node. */
  readonly reached: Set<string> = new Set()
  /** Called with a service that was opened, before it starts. */
  whileStarting: (service: TestNode) => void = () => undefined
  /** The guards of nodes in a secured cluster. */
  readonly guards: Map<string, OrderGuard> = new Map()
  /** By how much the clock of a node is set wrong, ms. */
  readonly clockError: Map<string, number> = new Map()
  /** The hooks of each node, as `NAME=COMMAND`. */
  readonly hooks: Map<string, string[]> = new Map()
  /** The images of the nodes that have some. */
  readonly images: Map<string, DeliveriesOptions['images']> = new Map()
  /** In place of etcd, for nodes that start from now on. */
  decisions: Decisions | undefined
  /** Answers for a node where its HTTP API listens. */
  apiPlace: (name: string) => ApiPlace = () => ({ host: 'member', port: 7948, isTls: false })
  readonly #crashed: TestNode[] = []

  constructor(directory: string) {
    this.directory = directory
    this.cluster = new FakeCluster(directory)
  }

  static async open(t: { after: (clean: () => Promise<void>) => void }, names: string[]): Promise<Bed> {
    const bed = new Bed(await mkdtemp(join(tmpdir(), 'polycast-deliveries-')))
    t.after(async () => {
      bed.cluster.end()
      for (const service of [...bed.services.values(), ...bed.#crashed]) await service.close()
      // A crashed node may still be writing a release.
      await rm(bed.directory, { recursive: true, force: true, maxRetries: 5 })
    })
    for (const name of names) await bed.start(name, name.startsWith('seed') ? { role: 'seed' } : { role: 'web' })
    return bed
  }

  async start(name: string, tags: Record<string, string> = {}): Promise<TestNode> {
    const node = await this.cluster.start(name, tags)
    const keep = (fields: object, message: string): void => {
      this.logged.push(`${name}: ${message} ${JSON.stringify(fields)}`)
    }
    const log: ServiceLog = { debug: keep, info: keep, warn: keep, error: keep }
    const clock: Clock = {
      now: () => this.clock.now() + (this.clockError.get(name) ?? 0),
      schedule: (delayMs, callback) =>
        this.clock.schedule(delayMs, () => {
          if (node.isAlive) callback()
        }),
    }
    const uptime = { boot: 'the same', now: () => this.clock.now() }
    const service = await openTestNode(
      node,
      { log, clock, uptime },
      {
        guard: this.guards.get(name),
        decisions: this.decisions,
        apiPlace: () => this.apiPlace(name),
        images: () => (this.images.get(name) ?? noImages)(),
        hooks: new ShellHooks(() => ({ hooks: this.hooks.get(name) ?? [], timeoutMs: 60_000, environment: process.env })),
        multicast: { minReceivers: 2, isAlwaysUsed: true, isReached: (member) => this.reached.has(member), wanted: () => undefined },
      },
    )
    this.services.set(name, service)
    this.nodes.set(name, node)
    this.whileStarting(service)
    await service.start()
    this.cluster.announce(node)
    return service
  }

  /** Starts a node that has crashed again, without anything that it had. */
  async startEmpty(name: string): Promise<void> {
    const { tags } = this.node(name).membership.self
    this.cluster.disks.delete(name)
    await rm(join(this.directory, name), { recursive: true, force: true, maxRetries: 5 })
    await this.start(name, tags)
  }

  /** Like kill -9. The node's files stay. */
  crash(name: string): void {
    this.cluster.crash(this.node(name))
    this.#crashed.push(this.of(name))
    this.services.delete(name)
  }

  /** Crashes a node as kill -9 would, and has gossip declare it dead. */
  kill(name: string): void {
    this.crash(name)
    this.cluster.setStatus(name, 'dead')
  }

  /** Lets time pass until something has settled. */
  async awaited<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = (): boolean => (isSettled = true)
    promise.then(settle, settle)
    await passUntil(this.clock, () => isSettled)
    return promise
  }

  /** Lets time pass until a node shows a delivery as the condition wants it. */
  async shown(at: string, id: string, isWanted: (info: DeliveryInfo) => boolean): Promise<DeliveryInfo> {
    const end = this.clock.now() + 3_600_000
    for (;;) {
      const info = await this.of(at).cluster.show(id)
      if (isWanted(info)) return info
      assert.ok(this.clock.now() < end, `${String(isWanted)}: ${JSON.stringify(info)}\n${this.logged.slice(-40).join('\n')}`)
      await filesIdle()
      this.clock.advance(100)
      // Hooks run in real time. Without this sleep, the manual clock would advance by minutes while one runs.
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
  }

  of(name: string): TestNode {
    const service = this.services.get(name)
    assert.ok(service, `no service ${name}`)
    return service
  }

  node(name: string): FakeNode {
    const node = this.nodes.get(name)
    assert.ok(node, `no node ${name}`)
    return node
  }

  async file(name: string, bytes: Buffer): Promise<string> {
    const path = join(this.directory, name)
    await writeFile(path, bytes)
    return path
  }

  /** Orders a delivery and waits for its end. */
  async send(from: string, order: SendOrder): Promise<DeliveryInfo> {
    const delivery = await this.of(from).send(order)
    await delivery.ended
    return delivery.info()
  }

  delivered(name: string, dest: string): Promise<Buffer> {
    return readFile(join(this.directory, name, 'files', dest))
  }
}

/** The receipt of a member, which must be there. */
export function receiptOf(info: DeliveryInfo, member: string): Receipt {
  const receipt = info.members.find(({ name }) => name === member)?.receipt
  assert.ok(receipt, `no receipt of ${member}`)
  return receipt
}

/** A check for `assert.rejects` that the error has this code. */
export function failsWith(code: string): (error: unknown) => boolean {
  return (error) => {
    assert.ok(isPolycastError(error), String(error))
    assert.equal(error.code, code)
    return true
  }
}
