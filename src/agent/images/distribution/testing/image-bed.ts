/** The mirrors of several nodes, for tests: real servers and a mock registry, on the fake cluster and a manual clock. */
import { mkdtemp, rm } from 'node:fs/promises'
import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { OrderGuard } from '../../../security/access/order-guard.ts'
import { TrustFixture } from '../../../security/access/testing/trust-fixture.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { resolveConfig } from '../../../operations/config/resolve.ts'
import { FakeCluster } from '../../../deliveries/contents/testing/fake-cluster.ts'
import type { FakeNode } from '../../../deliveries/contents/testing/fake-node.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { BlobOrigin } from '../metadata/image-knowledge.ts'
import { startImages, type ImageService } from '../start-images.ts'
import { FakeSupply } from '../../../deliveries/contents/testing/fake-supply.ts'
import { MockRegistry } from './mock-registry.ts'
import { openTestNode, type TestNode } from '../../../deliveries/orders/testing/test-bed.ts'

type Cleaning = { after: (clean: () => Promise<void>) => void }

export interface MirrorAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The specification's error code, if the answer is an error. */
  readonly code: string | undefined
}

export interface Ask {
  readonly method?: string
  readonly headers?: Record<string, string>
  /** The default agent uses each connection once. */
  readonly agent?: Agent
}

/** The metrics events of a node's mirror. */
export interface Figures {
  readonly answers: string[]
  readonly bytes: Partial<Record<BlobOrigin, number>>
  readonly registry: string[]
  stale: number
  refused: number
}

type Flags = Record<string, string | string[]>

/** One node with its mirror. */
export class ImageNode {
  readonly node: FakeNode
  readonly deliveries: TestNode
  readonly service: ImageService
  readonly supply: FakeSupply
  readonly figures: Figures

  private constructor(node: FakeNode, deliveries: TestNode, service: ImageService, supply: FakeSupply, figures: Figures) {
    this.node = node
    this.deliveries = deliveries
    this.service = service
    this.supply = supply
    this.figures = figures
  }

  /** Starts the image service of a node. `flags` are options of the agent; `keep` receives the log lines. */
  static async start(
    node: FakeNode,
    deliveries: TestNode,
    { clock, keep, flags, guard }: { clock: Clock; keep: (fields: object, message: string) => void; flags: Flags; guard?: OrderGuard },
  ): Promise<ImageNode> {
    const supply = new FakeSupply()
    const figures: Figures = { answers: [], bytes: {}, registry: [], stale: 0, refused: 0 }
    const { name } = node
    const host = { hostName: name, isRoot: false, homeDirectory: '/', stateDirectory: '/', currentDirectory: '/', interfaceAddresses: [] }
    const { config } = resolveConfig({
      environment: {},
      host,
      flags: { data: node.disk.directory, mirror: '127.0.0.1:0', 'engine-settings': join(node.disk.directory, 'engines'), ...flags },
    })
    const service = await startImages({
      address: config.mirror,
      config,
      guard,
      memberSources: () => '',
      dataPlane: node,
      supply,
      publisher: deliveries.contents.publisher,
      calls: deliveries.calls,
      deliveries,
      clock,
      log: { debug: keep, info: keep, warn: keep, error: keep },
      observer: {
        answered: (kind, status) => figures.answers.push(`${kind} ${status}`),
        gave: (from, bytes) => (figures.bytes[from] = (figures.bytes[from] ?? 0) + bytes),
        gaveBlob: () => undefined,
        rebuilt: () => undefined,
        wasStale: () => figures.stale++,
        refused: () => figures.refused++,
        askedRegistry: (code) => figures.registry.push(code),
      },
    })
    return new ImageNode(node, deliveries, service, supply, figures)
  }

  /** Stops in the agent's order. */
  async close(): Promise<void> {
    await this.service.close(0)
    await this.deliveries.close()
  }

  /** Sends a request to the mirror; `target` is sent as it is written. */
  ask(target: string, { method = 'GET', headers = {}, agent = NO_REUSE }: Ask = {}): Promise<MirrorAnswer> {
    const [host = '', port = ''] = (this.service.address ?? '').split(':')
    return new Promise((resolve, reject) => {
      const request = httpRequest({ host, port, method, path: target, headers, agent }, (response) => {
        const pieces: Buffer[] = []
        response.on('data', (piece: Buffer) => pieces.push(piece))
        response.on('error', reject)
        response.on('end', () => {
          const body = Buffer.concat(pieces)
          const isError = (response.statusCode ?? 0) >= 400 && body.length > 0
          const code = isError ? (JSON.parse(body.toString()) as { errors: { code: string }[] }).errors[0]?.code : undefined
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body, code })
        })
      })
      request.on('error', reject)
      request.end()
    })
  }
}

export class ImageBed {
  readonly clock: ManualClock = new ManualClock(1_700_000_000_000)
  readonly registry: MockRegistry
  readonly cluster: FakeCluster
  /** The log lines of all nodes. */
  readonly logged: string[] = []
  readonly #nodes: ImageNode[] = []
  #trust: TrustFixture | undefined

  private constructor(registry: MockRegistry, directory: string) {
    this.registry = registry
    this.cluster = new FakeCluster(directory)
  }

  static async open(t: Cleaning): Promise<ImageBed> {
    const directory = await mkdtemp(join(tmpdir(), 'polycast-images-'))
    const bed = new ImageBed(await MockRegistry.start(t), directory)
    t.after(async () => {
      bed.cluster.end()
      await Promise.all(bed.#nodes.map((node) => node.close()))
      await rm(directory, { recursive: true, force: true, maxRetries: 5 })
    })
    return bed
  }

  /** Nodes that are started from now on belong to a secured cluster. They are seeds, unless their names begin with `member`. */
  secure(): void {
    this.#trust = new TrustFixture(this.clock.now())
  }

  /** Starts or restarts a node. `flags` are options of the agent. Requests that name no registry go to the mock. */
  async start(name: string, flags: Flags = {}): Promise<ImageNode> {
    const isSeed = name.startsWith('seed') || (this.#trust !== undefined && !name.startsWith('member'))
    const node = await this.cluster.start(name, isSeed ? { role: 'seed' } : {})
    if (this.#trust !== undefined && isSeed) this.cluster.seedRoles.add(name)
    const keep = (fields: object, message: string): void => void this.logged.push(`${name}: ${message} ${JSON.stringify(fields)}`)
    const guard =
      this.#trust &&
      new OrderGuard(this.#trust.material(name, isSeed ? 'seed' : 'node'), { now: () => this.clock.now(), takesFromMembers: () => false })
    const now = (): number => this.clock.now()
    const clock: Clock = { now, schedule: (delayMs, callback) => this.clock.schedule(delayMs, () => void (node.isAlive && callback())) }
    const machine = { log: { debug: keep, info: keep, warn: keep, error: keep }, clock, uptime: { boot: 'the same', now } }
    const deliveries = await openTestNode(node, machine, { guard, images: async () => (await images.service.images()).kind })
    const images: ImageNode = await ImageNode.start(node, deliveries, {
      clock,
      keep,
      guard,
      flags: { 'mirror-registry': this.registry.host, ...flags },
    })
    this.#nodes.push(images)
    await deliveries.start()
    this.cluster.announce(node)
    return images
  }
}

const NO_REUSE = new Agent({ keepAlive: false })
