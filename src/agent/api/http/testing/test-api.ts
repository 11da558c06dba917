/** A served API for the tests of this folder: the real server and delivery services on the fake cluster, and plain requests to it. */
import { Agent, request as httpRequest } from 'node:http'
import type { IncomingHttpHeaders } from 'node:http'
import { PROTOCOL } from '../../../cluster/membership/protocol.ts'
import { Bed } from '../../../deliveries/orders/testing/test-bed.ts'
import { testUploads } from '../../../deliveries/orders/testing/test-uploads.ts'
import type { Uploads } from '../../../deliveries/orders/uploading/uploads.ts'
import { FakeGossip } from '../../../cluster/gossip/testing/fake-gossip.ts'
import type { LinkSpeed } from '../../../operations/doctor/report.ts'
import { machineSpeeds } from '../../../operations/doctor/slow-links.ts'
import type { AgentAccess } from '../../../security/access/agent-access.ts'
import { BroughtContents } from '../../../security/access/brought-contents.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { steer } from '../../../security/trust/steering.ts'
import { testSeeds } from '../../../security/trust/testing/test-seeds.ts'
import { WhyService } from '../../../operations/why/why-service.ts'
import { BoardService } from '../../../operations/board/board-service.ts'
import { ImageNode } from '../../../images/distribution/testing/image-bed.ts'
import { MockRegistry } from '../../../images/distribution/testing/mock-registry.ts'
import { testOffice } from '../../../security/trust/testing/test-office.ts'
import type { TrustOffice } from '../../../security/trust/trust-office.ts'
import { openapiReference } from '../openapi.ts'
import type { RateSettings } from '../../../operations/config/timed-rates.ts'
import { testLive } from '../../../live/chains/testing/test-live.ts'
import { startHttpServer } from '../api-server.ts'
import type { HttpServer } from '../api-server.ts'

/** An answer, read to its end. */
export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly bytes: Buffer
  /** The body as JSON. */
  json(): unknown
  /** The body as JSON lines. */
  lines(): { event: string; [key: string]: unknown }[]
}

/** The body and headers of a request. */
export interface Ask {
  readonly body?: unknown
  readonly text?: string | Uint8Array
  readonly headers?: Readonly<Record<string, string>>
}

/** A node's API. */
export class TestApi {
  /** The members whose ports refuse connections. */
  readonly stopped: Set<string> = new Set()
  readonly bed: Bed
  readonly requests: { route: string; status: number }[] = []
  /** The fields of the server's warnings. */
  readonly warnings: Record<string, unknown>[] = []
  isReady: boolean = true
  joined: Promise<void> = Promise.resolve()
  decided: (selector: string) => Promise<void> = () => Promise.resolve()
  isStopping = false
  rates: RateSettings = { uploadRateBytesPerSec: 0, downloadRateBytesPerSec: 0, offsiteRateBytesPerSec: 0, siteRateBytesPerSec: 0 }
  /** How often the agent was told to leave. */
  leaves: number = 0
  readonly gossip: FakeGossip
  /** The link speeds that the doctor reports. */
  links: LinkSpeed[] = []
  /** The default registry, for image names that do not include a registry. */
  readonly registry: MockRegistry
  #server: HttpServer | undefined

  private constructor(bed: Bed, name: string, registry: MockRegistry) {
    this.bed = bed
    this.registry = registry
    this.gossip = new FakeGossip(bed.node(name).membership)
  }

  /** Serves the API of the first of these nodes. With `access`, callers need a token. With `signsOrders`, the node is a seed. */
  static async open(
    t: { after: (clean: () => Promise<void>) => void },
    names: [string, ...string[]],
    access?: AgentAccess,
    { signsOrders = false }: { signsOrders?: boolean } = {},
  ): Promise<TestApi> {
    const [name] = names
    const bed = await Bed.open(t, signsOrders ? [] : names)
    if (signsOrders) {
      bed.guards.set(name, access!.orders)
      bed.cluster.seedRoles.add(name)
      for (const one of names) await bed.start(one, one === name ? { role: 'seed' } : {})
    }
    const api = new TestApi(bed, name, await MockRegistry.start(t))
    const node = api.bed.node(name)
    const flags = { 'mirror-registry': api.registry.host }
    const images = await ImageNode.start(node, api.bed.of(name), { clock: api.bed.clock, keep: () => undefined, flags })
    api.bed.images.set(name, async () => (await images.service.images()).kind)
    t.after(() => images.service.close(0))
    const { self } = node.membership
    let uploads: Promise<Uploads> | undefined
    let office: Promise<TrustOffice> | undefined
    const live = testLive(t, api.bed.of(name).calls, node.disk.directory)
    const seen = {
      version: '0',
      clock: api.bed.clock,
      dataPlane: node,
      calls: api.bed.of(name).calls,
      contents: api.bed.of(name).contents,
      deliveries: api.bed.of(name),
      images: () => images.service.images(),
      live,
    }
    api.#server = await startHttpServer({
      host: '127.0.0.1',
      port: 0,
      clock: api.bed.clock,
      ...(access === undefined ? {} : { access: access.api, context: access.context }),
      parts: {
        dataPlane: node,
        gossip: api.gossip,
        deliveries: api.bed.of(name),
        s3: api.bed.of(name).contents.s3,
        catalog: { node: api.bed.of(name), clock: api.bed.clock, decisions: undefined, lacksSeedRole: () => false },
        brought: new BroughtContents(node.disk.directory),
        uploads: () => (uploads ??= testUploads(t, api.bed.of(name)).then((opened) => opened.uploads)),
        board: new BoardService(seen),
        why: new WhyService(seen),
        images: () => images.service.images(),
        mirrorRequests: (from, containing) => images.service.requests.since(from, containing),
        live,
        trust: () => (office ??= testOffice(node.disk.directory, api.gossip, api.bed.of(name).records)),
        steer: (order, token) => steer({ gossip: api.gossip, calls: api.bed.of(name).calls, clock: systemClock }, order, token),
        seeds: testSeeds(api.bed.cluster, api.bed.of(name)),
        leave: () => {
          api.leaves++
        },
        agent: () => ({
          name,
          version: '0',
          nodeVersion: process.version,
          protocol: PROTOCOL,
          pid: process.pid,
          startedAt: 0,
          isSeed: self.isSeed,
          tags: { ...self.tags },
          addresses: { gossip: `${self.address}:${self.gossipPort}`, swarm: node.address, http: `127.0.0.1:${api.port}` },
          dataDirectory: node.disk.directory,
          destRoots: [],
        }),
        tryPort: async (_address, name) => ({ result: api.stopped.has(name) ? 'refused' : 'answered', reason: '' }),
        doctor: async (target) => ({ ...(await api.gossip.doctor(target)), links: api.links, receivers: machineSpeeds(api.links, 'to') }),
        rates: () => api.rates,
        siteShare: () => ({ upload: 0, download: 0 }),
        setRates: async (rates) => void (api.rates = { ...api.rates, ...rates }),
        readiness: () => (api.isReady ? { status: 'ready' } : { status: 'not-ready', reason: 'the test says so' }),
        status: () => Promise.resolve({ transfers: 0, logCodes: [] }),
        support: () => Promise.resolve({ config: 'name: n1\n', log: [] }),
        joined: () => api.joined,
        decided: (selector) => api.decided(selector),
        isStopping: () => api.isStopping,
        metrics: () => Promise.resolve({ text: '# metrics\n', contentType: 'text/plain; version=0.0.4' }),
        openapi: () => Promise.resolve(openapiReference()),
      },
      log: { debug: () => undefined, warn: (fields) => api.warnings.push(fields), error: () => undefined },
      onRequest: ({ route, status }) => api.requests.push({ route, status }),
    })
    const server = api.#server
    t.after(() => server.close())
    return api
  }

  get port(): number {
    return this.#server?.port ?? 0
  }

  /** Asks and reads the answer to its end. */
  async ask(method: string, path: string, ask: Ask = {}): Promise<Answer> {
    const text = ask.text ?? (ask.body === undefined ? undefined : JSON.stringify(ask.body))
    const headers = {
      ...(text === undefined ? {} : { 'content-type': 'application/json', 'content-length': String(Buffer.byteLength(text)) }),
      ...ask.headers,
    }
    return new Promise((resolve, reject) => {
      const request = httpRequest({ host: '127.0.0.1', port: this.port, method, path, headers, agent: NO_REUSE }, (response) => {
        const pieces: Buffer[] = []
        response.on('data', (piece: Buffer) => pieces.push(piece))
        response.on('error', reject)
        response.on('end', () => {
          const bytes = Buffer.concat(pieces)
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            bytes,
            json: () => JSON.parse(bytes.toString('utf8')) as unknown,
            lines: () =>
              bytes
                .toString('utf8')
                .trim()
                .split('\n')
                .map((line) => JSON.parse(line) as { event: string }),
          })
        })
      })
      request.on('error', reject)
      request.end(text)
    })
  }

  /** Asks, and closes the connection as soon as the first bytes of the answer are there. */
  async askAndLeave(method: string, path: string, body: unknown): Promise<void> {
    return new Promise((resolve, reject) => {
      const request = httpRequest(
        { host: '127.0.0.1', port: this.port, method, path, headers: { 'content-type': 'application/json' }, agent: NO_REUSE },
        (response) => {
          response.once('data', () => {
            response.destroy()
            resolve()
          })
        },
      )
      request.on('error', reject)
      request.end(JSON.stringify(body))
    })
  }
}

const NO_REUSE = new Agent({ keepAlive: false })
