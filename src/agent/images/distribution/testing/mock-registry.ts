/**
 * A registry of the distribution specification on 127.0.0.1, for tests. It serves the images pushed to it, can require credentials, and can
 * misbehave at single paths.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'

/** Answers a request in place of the registry; `count` is 1 for the first one to its path. */
export type Fault = (request: IncomingMessage, response: ServerResponse, count: number) => void

export interface MockManifest {
  readonly digest: string
  readonly mediaType: string
  readonly bytes: Buffer
}

/** The access rule of a repository: open without a token, open with an anonymous token, or for one user. */
export type Gate = 'open' | 'token' | { readonly scheme: 'basic' | 'bearer'; readonly user: string; readonly password: string }

export interface Seen {
  readonly method: string
  readonly path: string
  readonly authorization: string | undefined
}

export const OCI_MANIFEST = 'application/vnd.oci.image.manifest.v1+json'
export const OCI_INDEX = 'application/vnd.oci.image.index.v1+json'

export class MockRegistry {
  /** `ADDRESS:PORT`. */
  readonly host: string
  readonly seen: Seen[] = []
  readonly gates: Map<string, Gate> = new Map()
  readonly faults: Map<string, Fault> = new Map()
  /** Answers all requests that `faults` does not. */
  outage: Fault | undefined
  readonly #server: Server
  readonly #blobs: Map<string, Buffer> = new Map()
  readonly #manifests: Map<string, MockManifest> = new Map()
  #tokens = 0

  private constructor(server: Server) {
    this.#server = server
    const { address, port } = server.address() as AddressInfo
    this.host = `${address}:${port}`
    server.on('request', (request: IncomingMessage, response: ServerResponse) => this.#answer(request, response))
  }

  static async start(t: { after: (clean: () => Promise<void>) => void }, address: string = '127.0.0.1'): Promise<MockRegistry> {
    const server = createServer()
    server.listen(0, address)
    await once(server, 'listening')
    const registry = new MockRegistry(server)
    t.after(() => registry.close())
    return registry
  }

  /** Stops the registry, so that its address refuses connections. */
  async close(): Promise<void> {
    this.#server.closeAllConnections()
    if (this.#server.listening) await new Promise((resolve) => this.#server.close(resolve))
  }

  /** Puts an image of these layers into a repository; gives its manifest. */
  push(repository: string, tag: string, layers: readonly Buffer[], more: object = {}): MockManifest {
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch
    const config = Buffer.from(JSON.stringify({ os: 'linux', architecture, layers: layers.map(digestOf) }))
    const descriptor = (bytes: Buffer, mediaType: string): object => ({
      mediaType,
      digest: this.#put(repository, bytes),
      size: bytes.length,
    })
    return this.pushManifest(repository, tag, OCI_MANIFEST, {
      schemaVersion: 2,
      mediaType: OCI_MANIFEST,
      config: descriptor(config, 'application/vnd.oci.image.config.v1+json'),
      layers: layers.map((layer) => descriptor(layer, 'application/vnd.oci.image.layer.v1.tar')),
      ...more,
    })
  }

  pushManifest(repository: string, tag: string, mediaType: string, content: object): MockManifest {
    const bytes = Buffer.from(JSON.stringify(content))
    const manifest = { digest: digestOf(bytes), mediaType, bytes }
    this.#manifests.set(`${repository}:${manifest.digest}`, manifest)
    this.#manifests.set(`${repository}:${tag}`, manifest)
    return manifest
  }

  /** How often a path was asked for by a method. */
  count(method: string, path: string): number {
    return this.seen.filter((one) => one.method === method && one.path === path).length
  }

  #put(repository: string, bytes: Buffer): string {
    const digest = digestOf(bytes)
    this.#blobs.set(`${repository}@${digest}`, bytes)
    return digest
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    const { method = '', url = '', headers } = request
    const { pathname, searchParams } = new URL(url, 'http://registry')
    this.seen.push({ method, path: pathname, authorization: headers.authorization })
    const fault = this.faults.get(pathname) ?? this.outage
    if (fault !== undefined) return fault(request, response, this.seen.filter(({ path }) => path === pathname).length)
    if (pathname === '/token') return this.#token(request, response)
    const [, repository = '', kind = '', reference = ''] = /^\/v2\/(.+)\/(manifests|blobs|tags|referrers)\/([^/]+)$/.exec(pathname) ?? []
    if (!this.#isAllowed(repository, headers.authorization)) return this.#challenge(repository, response)
    if (kind === 'manifests') {
      const manifest = this.#manifests.get(`${repository}:${reference}`)
      if (manifest === undefined) return refuse(response, 404, 'MANIFEST_UNKNOWN')
      response.writeHead(200, {
        'content-type': manifest.mediaType,
        'content-length': manifest.bytes.length,
        'docker-content-digest': manifest.digest,
      })
      return void response.end(method === 'HEAD' ? undefined : manifest.bytes)
    }
    if (kind === 'blobs') {
      const bytes = this.#blobs.get(`${repository}@${reference}`)
      return bytes === undefined ? refuse(response, 404, 'BLOB_UNKNOWN') : sendBytes(request, response, bytes)
    }
    if (kind === 'tags') return this.#tags(repository, searchParams, response)
    refuse(response, 404, 'NAME_UNKNOWN')
  }

  #tags(repository: string, query: URLSearchParams, response: ServerResponse): void {
    const all = [...this.#manifests.keys()]
      .filter((key) => key.startsWith(`${repository}:`) && !key.includes(':sha256:'))
      .map((key) => key.slice(repository.length + 1))
      .toSorted()
    const rest = all.filter((tag) => tag > (query.get('last') ?? ''))
    const tags = rest.slice(0, Number(query.get('n') ?? all.length))
    const next = `/v2/${repository}/tags/list?n=${query.get('n')}&last=${tags.at(-1)}`
    response.writeHead(200, { 'content-type': 'application/json', ...(tags.length < rest.length ? { link: `<${next}>; rel="next"` } : {}) })
    response.end(JSON.stringify({ name: repository, tags }))
  }

  #isAllowed(repository: string, authorization: string | undefined): boolean {
    const gate = this.gates.get(repository) ?? 'open'
    if (gate === 'open') return true
    if (gate === 'token') return authorization?.startsWith(`Bearer ${repository}~`) === true
    if (gate.scheme === 'basic') return authorization === basic(gate)
    return authorization?.startsWith(`Bearer ${repository}~${gate.user}~`) === true
  }

  #challenge(repository: string, response: ServerResponse): void {
    const gate = this.gates.get(repository)!
    const bearer = `Bearer realm="http://${this.host}/token",service="mock",scope="repository:${repository}:pull"`
    response.setHeader('www-authenticate', typeof gate === 'object' && gate.scheme === 'basic' ? 'Basic realm="mock"' : bearer)
    refuse(response, 401, 'UNAUTHORIZED')
  }

  /** A token holds its repository and user in clear text, so that tests can read them. */
  #token({ url = '', headers }: IncomingMessage, response: ServerResponse): void {
    const repository = new URL(url, 'http://registry').searchParams.get('scope')?.split(':')[1] ?? ''
    const gate = this.gates.get(repository)
    const isUser = typeof gate === 'object' && headers.authorization === basic(gate)
    if (headers.authorization !== undefined && !isUser) return refuse(response, 401, 'UNAUTHORIZED')
    const who = isUser ? `${repository}~${gate.user}` : repository
    response.writeHead(200, { 'content-type': 'application/json' })
    response.end(JSON.stringify({ token: `${who}~${++this.#tokens}`, expires_in: 300 }))
  }
}

export function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

export function basic({ user, password }: { readonly user: string; readonly password: string }): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`
}

export function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(JSON.stringify({ errors: [{ code, message: `${code} of the mock`, detail: null }] }))
}

/** Sends header lines until the client hangs up. */
export function sendEndlessHeaders({ socket }: IncomingMessage): void {
  const more = (error?: Error | null): void => {
    if (!error && !socket.destroyed) socket.write(`x-more: ${'y'.repeat(60_000)}\r\n`, more)
  }
  socket.write('HTTP/1.1 200 OK\r\n', more)
}

/** Sends bytes as a registry sends a blob, with one range at most. */
export function sendBytes(request: IncomingMessage, response: ServerResponse, bytes: Buffer): void {
  const [, from, to] = /^bytes=(\d+)-(\d*)$/.exec(request.headers.range ?? '') ?? []
  const part = from === undefined ? bytes : bytes.subarray(Number(from), to === '' || to === undefined ? undefined : Number(to) + 1)
  response.writeHead(from === undefined ? 200 : 206, {
    'content-type': 'application/octet-stream',
    'content-length': part.length,
    ...(from === undefined ? {} : { 'content-range': `bytes ${from}-${Number(from) + part.length - 1}/${bytes.length}` }),
  })
  response.end(request.method === 'HEAD' ? undefined : part)
}
