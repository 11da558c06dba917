/** A cache on a free port for tests, with real upstream servers and a fake in place of the cluster. */
import { mkdtemp, rm } from 'node:fs/promises'
import http, { type IncomingHttpHeaders } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { MemoryBudget } from '../../../../system/memory/memory-budget.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { Calls } from '../../../cluster/calls/member-calls.ts'
import { FakeCluster } from '../../contents/testing/fake-cluster.ts'
import { FakeSupply } from '../../contents/testing/fake-supply.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import { UnrulyServer } from '../../../transfer/sources/testing/unruly-server.ts'
import type { TrustParts } from '../outages/answer-trust.ts'
import { startReplicas } from '../outages/start-replicas.ts'
import { startCache } from '../start-cache.ts'

/** An answer of the cache. */
export interface Got {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** False if the connection ended before the body did. */
  readonly isWhole: boolean
}

export interface Asked {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Buffer
}

export interface CacheBed {
  readonly origin: string
  /** The folder of its last answers. */
  readonly answers: string
  readonly calls: Calls
  readonly supply: FakeSupply
  /** The node's other contents, by id. */
  readonly contents: Map<string, { bytes: Uint8Array; mediaType: string }>
  readonly clock: ManualClock
  readonly disk: { freeBytes: number; freeForAnswers: number }
  /** The cache's memory budget, 16 MiB. */
  readonly budget: MemoryBudget
  /** The bytes that clients got, by their origin. */
  readonly given: Record<string, number>
  readonly logCodes: string[]
  /** Ends the node as kill -9 would, and tells the other members. */
  crash(): void
  /** Resolves when the replicas have heard of all its answers. */
  told(): Promise<void>
  /** Sends the target as it is, and follows no redirect. A URL of the cache itself is sent as its path. */
  ask(target: string, asked?: Asked): Promise<Got>
}

/** The members whose caches call each other. They have one clock, and the blobs of each count as held by all. */
export interface CacheCluster {
  readonly nodes: FakeCluster
  readonly clock: ManualClock
  readonly supplies: FakeSupply[]
  readonly isSecured: boolean
}

export interface MemberOptions {
  readonly cluster?: CacheCluster
  /** A name that begins with "seed" makes a seed. */
  readonly name?: string
  readonly staleMs?: number
  readonly viaSeeds?: readonly string[]
  readonly credentialsTo?: readonly string[]
  /** Its clients run as another user than the agent. */
  readonly isOfOtherUser?: boolean
  readonly maxTellingMembers?: number
}

export const STALE_MS = 3_600_000

export async function clusterFor(t: TestContext, isSecured: boolean = false): Promise<CacheCluster> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-cache-'))
  const nodes = new FakeCluster(directory)
  t.after(() => {
    nodes.end()
    return rm(directory, { recursive: true, force: true, maxRetries: 5 })
  })
  return { nodes, clock: new ManualClock(1_700_000_000_000), supplies: [], isSecured }
}

export async function serverFor(t: TestContext): Promise<UnrulyServer> {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  return server
}

export async function cacheFor(
  t: TestContext,
  upstreams: Record<string, string | URL>,
  source: HttpSourceOptions = {},
  {
    cluster,
    name = 'a',
    staleMs = STALE_MS,
    viaSeeds = [],
    credentialsTo = [],
    isOfOtherUser = false,
    maxTellingMembers,
  }: MemberOptions = {},
): Promise<CacheBed> {
  const { nodes, clock, supplies, isSecured } = cluster ?? (await clusterFor(t))
  const node = await nodes.start(name, name.startsWith('seed') ? { role: 'seed' } : {})
  if (isSecured && name.startsWith('seed')) nodes.seedRoles.add(name)
  const calls = new Calls(node, node.membership, () => clock.now())
  const [supply, logCodes] = [new FakeSupply(), [] as string[]]
  supply.others = supplies
  supplies.push(supply)
  const given: Record<string, number> = {}
  const disk = { freeBytes: Infinity, freeForAnswers: Infinity }
  const budget = new MemoryBudget(() => 16 * 2 ** 20)
  const contents: CacheBed['contents'] = new Map()
  const facts = { state: 'complete', name: '', chunkCount: 1, pinned: false, createdAt: 0, usedAt: 0, path: '' } as const
  const keep = (fields: object): void => void ('logCode' in fields && logCodes.push(String(fields.logCode)))
  const log = { debug: keep, info: keep, warn: keep, error: keep }
  const shared = { calls, clock, log, staleMs, freeBytes: async () => disk.freeBytes }
  const trust: TrustParts = {
    sign: (text) => Buffer.from(`${nodes.seedRoles.has(name)} ${text}`),
    isSignedBySeed: async (text, proof) => String(proof) === `true ${text}`,
    readAgain: (...asked) => cache.readAgain(...asked),
  }
  const replicas = startReplicas({
    ...shared,
    trust: isSecured ? trust : undefined,
    maxTellingMembers,
    dataDirectory: node.disk.directory,
    freeBytes: async () => disk.freeForAnswers,
  })
  const cache = await startCache({
    ...shared,
    replicas,
    viaSeeds,
    credentialsTo,
    isOwnUser: async () => !isOfOtherUser,
    isSecured,
    provesDigests: true,
    address: '127.0.0.1:0',
    upstreams: Object.entries(upstreams).map(([name, url]) => `${name}=${String(url)}`),
    source: { retries: 1, retryPauseMs: 1, ...source },
    supply,
    budget,
    dataPlane: {
      contents: async () =>
        [...contents].map(([id, { bytes, mediaType }]) => ({ ...facts, id, mediaType, totalBytes: bytes.length, haveBytes: bytes.length })),
      read: async (id, offset, length) => Uint8Array.from(contents.get(id)!.bytes.subarray(offset, offset + length)),
    },
    observer: {
      answered: () => undefined,
      wasStale: () => undefined,
      gave: (_upstream, from, bytes) => void (given[from] = (given[from] ?? 0) + bytes),
    },
  })
  t.after(() => cache.close(0))
  calls.answer()
  nodes.announce(node)
  const origin = `http://${cache.address}`
  return {
    origin,
    answers: join(node.disk.directory, 'answers'),
    calls,
    crash: () => {
      nodes.crash(node)
      nodes.setStatus(name, 'dead')
    },
    told: async () => {
      const loaded = await replicas()
      await until(() => !loaded.isTelling)
      await loaded.store.idle()
    },
    supply,
    contents,
    clock,
    disk,
    budget,
    given,
    logCodes,
    ask: (target, asked) => ask(origin, target.replace(origin, ''), asked),
  }
}

function ask(origin: string, path: string, { method = 'GET', headers = {}, body }: Asked = {}): Promise<Got> {
  return new Promise((resolve) => {
    let isAnswered = false
    const request = http.request(origin, { path, method, headers, agent: false }, (response) => {
      isAnswered = true
      const pieces: Buffer[] = []
      response.on('data', (piece: Buffer) => pieces.push(piece)).on('error', () => undefined)
      response.on('close', () =>
        resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(pieces), isWhole: response.complete }),
      )
    })
    request.on('error', () => isAnswered || resolve({ status: 0, headers: {}, body: Buffer.alloc(0), isWhole: false }))
    request.end(body)
  })
}
