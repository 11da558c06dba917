/** A cache on a free port for tests, with real upstream servers and a fake in place of the cluster. */
import http, { type IncomingHttpHeaders } from 'node:http'
import type { TestContext } from 'node:test'
import { MemoryBudget } from '../../../base/memory/memory-budget.ts'
import { ManualClock } from '../../../base/testing/manual-clock.ts'
import { FakeSupply } from '../../contents/testing/fake-supply.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import { UnrulyServer } from '../../../transfer/sources/testing/unruly-server.ts'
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
  readonly supply: FakeSupply
  /** The node's other contents, by id. */
  readonly contents: Map<string, { bytes: Uint8Array; mediaType: string }>
  readonly clock: ManualClock
  readonly disk: { freeBytes: number }
  /** It has 16 MiB. */
  readonly budget: MemoryBudget
  /** The bytes that clients got, by their origin. */
  readonly given: Record<string, number>
  readonly logCodes: string[]
  /** Sends the target as it is, and follows no redirect. A URL of the cache itself is sent as its path. */
  ask(target: string, asked?: Asked): Promise<Got>
}

export async function serverFor(t: TestContext): Promise<UnrulyServer> {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  return server
}

export async function cacheFor(t: TestContext, upstreams: Record<string, string | URL>, source: HttpSourceOptions = {}): Promise<CacheBed> {
  const [supply, clock, logCodes] = [new FakeSupply(), new ManualClock(), [] as string[]]
  const given: Record<string, number> = {}
  const disk = { freeBytes: Infinity }
  const budget = new MemoryBudget(() => 16 * 2 ** 20)
  const contents: CacheBed['contents'] = new Map()
  const facts = { state: 'complete', name: '', chunkCount: 1, pinned: false, createdAt: 0, usedAt: 0, path: '' } as const
  const keep = (fields: object): void => void ('logCode' in fields && logCodes.push(String(fields.logCode)))
  const cache = await startCache({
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
    freeBytes: async () => disk.freeBytes,
    clock,
    log: { debug: keep, info: keep, warn: keep, error: keep },
    observer: { answered: () => undefined, gave: (_upstream, from, bytes) => void (given[from] = (given[from] ?? 0) + bytes) },
  })
  t.after(() => cache.close(0))
  const origin = `http://${cache.address}`
  return {
    origin,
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
