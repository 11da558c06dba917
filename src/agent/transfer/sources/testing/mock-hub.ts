/**
 * A Hugging Face hub on 127.0.0.1, with a second server as its CDN. Its routes, fields and headers are those that huggingface_hub 1.x
 * reads (hf_api.py, file_download.py, utils/_http.py, _pagination.py and _xet.py). It counts what it sends, and misbehaves on command.
 *
 *   GET  /api/KINDs/REPO[/revision/REV]           the commit and its file names
 *   GET  /api/KINDs/REPO/tree/REV[/PATH]          the listing, in pages
 *   POST /api/KINDs/REPO/paths-info/REV           the entries of some paths
 *   GET  /api/KINDs/REPO/auth-check, …/refs
 *   GET  /[datasets/]REPO/resolve/REV/FILE        307 to /api/resolve-cache/… for a file in Git, 302 to the CDN for a large one
 *
 * It has no Xet storage: a client that turns to Xet is counted and refused.
 */
import { createHash, createHmac, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import http, { type IncomingHttpHeaders, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/** The files of a commit by their paths. A text is kept in Git; bytes are a large file, which the CDN serves. */
export type HubFiles = Readonly<Record<string, string | Uint8Array>>

export interface RepositoryOptions {
  /** Everybody may list a gated repository, without its hashes, and read its README.md. A private one is hidden. */
  readonly access?: 'public' | 'gated' | 'private'
  /** The tokens that may read it. */
  readonly readers?: readonly string[]
}

export interface HubRequest {
  /** `resolve` gets a redirect; `git` (a small file) and `cdn` (a large one) get the bytes. */
  readonly route: 'info' | 'tree' | 'paths-info' | 'auth-check' | 'refs' | 'whoami' | 'resolve' | 'git' | 'cdn' | 'xet' | 'unknown'
  readonly method: string
  /** Path and query, as they were sent. */
  readonly url: string
  readonly headers: IncomingHttpHeaders
  /** The path in the repository, for `resolve`, `git` and `cdn`. */
  readonly file: string | undefined
  /** The bytes of the answer's body that were sent so far. */
  sentBytes: number
}

export interface HubFault {
  /** Nothing is answered before this promise is settled. */
  readonly after?: Promise<unknown>
  /** The answer, in place of the right one. */
  readonly status?: number
  readonly retryAfterSec?: number
  readonly headers?: OutgoingHttpHeaders
  /** With `status`: the body, as JSON. */
  readonly json?: unknown
  /** The connection is reset after this many bytes of the body. With `resumesAfter` the body only stops there, and then goes on. */
  readonly cutAt?: number
  readonly resumesAfter?: Promise<unknown>
  readonly rateBytesPerSec?: number
  /** The last byte of the file is wrong, in every range that has it. All headers are right. */
  readonly isCorrupt?: boolean
}

interface StoredFile {
  readonly bytes: Uint8Array
  /** Git's id of the file or, for a large one, of its pointer. */
  readonly oid: string
  readonly large?: { readonly sha256: string; readonly pointerSize: number; readonly xetHash: string }
}

interface Repository extends RepositoryOptions {
  readonly refs: Map<string, string>
  readonly commits: Map<string, ReadonlyMap<string, StoredFile>>
}

interface Answer {
  readonly status: number
  readonly headers?: OutgoingHttpHeaders
  readonly body?: Uint8Array
  /** The body ends with the last byte of a file. */
  readonly hasLastByte?: boolean
}

/** A request to the hub, taken apart. `name` is `OWNER/NAME` or `datasets/OWNER/NAME`. */
interface Target {
  readonly route: HubRequest['route']
  readonly name?: string
  readonly revision?: string
  readonly path?: string
}

const WRITE_BYTES = 256 * 1024
const ROUTES: Readonly<Record<string, HubRequest['route']>> = {
  '': 'info',
  revision: 'info',
  tree: 'tree',
  'paths-info': 'paths-info',
  'auth-check': 'auth-check',
  refs: 'refs',
  'xet-read-token': 'xet',
}

export class MockHub {
  /** All requests to the hub and the CDN so far, in order. */
  readonly requests: HubRequest[] = []
  /** Valid tokens; the readers of each repository are added. Any other token gets 401. */
  readonly tokens: Set<string> = new Set()
  /** Asked for each request. */
  fault: (request: HubRequest) => HubFault | undefined = () => undefined
  /** The entries in one page of a listing. */
  pageEntries = 1000
  linkLifetimeSec = 3600
  /** Whether large files are offered by Xet too. */
  hasXet = true
  readonly #hub = http.createServer((request, response) => void this.#serve(request, response, false))
  readonly #cdn = http.createServer((request, response) => void this.#serve(request, response, true))
  readonly #repositories = new Map<string, Repository>()
  readonly #renamed = new Map<string, string>()
  /** By their Xet hashes. */
  readonly #largeFiles = new Map<string, StoredFile>()
  #linkKey = randomBytes(16)

  /** Starts both servers on free ports; it must be closed. */
  static async start(address: string = '127.0.0.1'): Promise<MockHub> {
    const hub = new MockHub()
    await Promise.all([hub.#hub, hub.#cdn].map((server) => once(server.listen(0, address), 'listening')))
    return hub
  }

  /** The value for HF_ENDPOINT. */
  get endpoint(): string {
    return originOf(this.#hub)
  }

  get cdnOrigin(): string {
    return originOf(this.#cdn)
  }

  /** The bytes of all bodies that the hub and the CDN have sent. */
  get sentBytes(): number {
    return this.requests.reduce((sum, request) => sum + request.sentBytes, 0)
  }

  get xetCalls(): number {
    return this.requests.filter(({ route }) => route === 'xet').length
  }

  /** The bytes of files that were sent, by their paths. */
  sentFiles(): Record<string, number> {
    const sent: Record<string, number> = {}
    for (const { route, file, sentBytes } of this.requests)
      if ((route === 'git' || route === 'cdn') && file !== undefined && sentBytes > 0) sent[file] = (sent[file] ?? 0) + sentBytes
    return sent
  }

  /** Forgets the requests, and so all counts. */
  resetCounts(): void {
    this.requests.length = 0
  }

  /** Creates the repository `OWNER/NAME` or `datasets/OWNER/NAME`, or changes who may read it. */
  repository(name: string, options: RepositoryOptions = {}): void {
    const { refs = new Map(), commits = new Map() } = this.#repositories.get(name) ?? {}
    this.#repositories.set(name, { ...options, refs, commits })
    for (const token of options.readers ?? []) this.tokens.add(token)
  }

  /**
   * Adds a commit of exactly these files, moves the refs to it and returns its id. A ref is a branch, `refs/tags/NAME` or `refs/pr/N`. An
   * unknown repository is created as a public one.
   */
  commit(name: string, files: HubFiles, refs: readonly string[] = ['main']): string {
    if (!this.#repositories.has(name)) this.repository(name)
    const repository = this.#repositories.get(name)!
    const stored = new Map(Object.entries(files).map(([path, content]) => [path, storedFile(content)]))
    for (const file of stored.values()) if (file.large !== undefined) this.#largeFiles.set(file.large.xetHash, file)
    const id = hashOf('sha1', JSON.stringify([name, repository.commits.size, [...stored].map(([path, { oid }]) => [path, oid])]))
    repository.commits.set(id, stored)
    for (const ref of refs) repository.refs.set(ref.startsWith('refs/') ? ref : `refs/heads/${ref}`, id)
    return id
  }

  /** The old name is then answered with a relative 307. It may lack the owner, as the oldest models do. */
  rename(from: string, to: string): void {
    const repository = this.#repositories.get(from)
    if (repository !== undefined) this.#repositories.set(to, repository)
    this.#repositories.delete(from)
    this.#renamed.set(from, to)
  }

  /** The CDN answers 403 to all links that were given out so far. */
  expireLinks(): void {
    this.#linkKey = randomBytes(16)
  }

  async close(): Promise<void> {
    const closed = [this.#hub, this.#cdn].map((server) => once(server.close(), 'close'))
    for (const server of [this.#hub, this.#cdn]) server.closeAllConnections()
    await Promise.all(closed)
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse, isCdn: boolean): Promise<void> {
    try {
      const { method = 'GET', headers } = incoming
      const url = new URL(incoming.url!, isCdn ? this.cdnOrigin : this.endpoint)
      const target = isCdn ? cdnTarget(url) : hubTarget(url.pathname)
      const file = ['resolve', 'git', 'cdn'].includes(target.route) ? target.path : undefined
      const request: HubRequest = { route: target.route, method, url: incoming.url!, headers, file, sentBytes: 0 }
      this.requests.push(request)
      const body = await text(incoming)
      const fault = this.fault(request) ?? {}
      await fault.after
      const wait = fault.retryAfterSec === undefined ? {} : { 'retry-after': String(fault.retryAfterSec) }
      let answer: Answer
      if (fault.status !== undefined) answer = json(fault.json ?? { error: http.STATUS_CODES[fault.status] }, wait, fault.status)
      else answer = isCdn ? this.#fromCdn(request, url) : this.#fromHub(request, url, target, body)
      await send(request, response, answer, fault)
    } catch {
      response.destroy() // The client has left, or its request cannot be parsed.
    }
  }

  #fromHub(request: HubRequest, url: URL, { route, name, revision = 'main', path = '' }: Target, body: string): Answer {
    const token = request.headers.authorization?.replace(/^Bearer /, '')
    if (token !== undefined && !this.tokens.has(token)) return refusal(401, undefined, 'Invalid credentials in Authorization header')
    if (route === 'whoami' && token !== undefined) return json({ type: 'user', name: 'reader', orgs: [] })
    if (route === 'whoami') return refusal(401, undefined, 'Invalid username or password.')
    if (name === undefined || route === 'unknown' || route === 'xet') return refusal(404, undefined, 'Sorry, we cannot find this page.')
    const newName = this.#renamed.get(name)
    if (newName !== undefined) return redirect(307, request.url.replace(`/${idOf(name)}`, `/${idOf(newName)}`))
    const repository = this.#repositories.get(name)
    const mayRead = (repository?.access ?? 'public') === 'public' || (token !== undefined && repository?.readers?.includes(token) === true)
    if (repository === undefined || (repository.access === 'private' && !mayRead)) {
      if (token === undefined) return refusal(401, 'RepoNotFound', 'Invalid username or password.')
      return refusal(404, 'RepoNotFound', 'Repository not found')
    }
    if (!mayRead && (route === 'auth-check' || (request.file !== undefined && path !== 'README.md'))) {
      const reason = token === undefined ? '. Please log in.' : ' and you are not in the authorized list.'
      return refusal(token === undefined ? 401 : 403, 'GatedRepo', `Access to ${idOf(name)} is restricted${reason}`)
    }
    if (route === 'auth-check') return { status: 200, body: Buffer.from('OK') }
    if (route === 'refs') return json(refsOf(repository))
    const commit = commitOf(repository, revision)
    if (commit === undefined) return refusal(404, 'RevisionNotFound', `Invalid rev id: ${encodeURI(revision)}`)
    const files = repository.commits.get(commit)!
    if (route === 'info') return json(infoOf(name, repository, commit, url.searchParams.has('blobs') && mayRead))
    if (route === 'paths-info') {
      const isJson = request.headers['content-type']?.includes('json') === true
      const paths = isJson ? (JSON.parse(body) as { paths: string[] }).paths : new URLSearchParams(body).getAll('paths')
      return json(this.#entriesOf(files, mayRead).filter((entry) => paths.includes(entry.path)))
    }
    const missing = refusal(404, 'EntryNotFound', 'Entry not found', { 'x-repo-commit': commit })
    if (route === 'tree') return this.#page(url, path, this.#entriesOf(files, mayRead)) ?? missing
    const file = files.get(path)
    if (file === undefined) return missing
    if (route === 'git') return ranged(request, file.bytes, { etag: `"${file.oid}"`, 'x-repo-commit': commit })
    return this.#resolved(`${name.startsWith('datasets/') ? '' : 'models/'}${name}`, commit, path, file)
  }

  /** Folders first. The hashes of large files are masked for a caller who may not read them. */
  #entriesOf(files: ReadonlyMap<string, StoredFile>, mayRead: boolean): { type: string; path: string }[] {
    const folders = new Set([...files.keys()].flatMap((path) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index))))
    const shown = (hash: string): string => (mayRead ? hash : '*'.repeat(hash.length))
    return [
      ...[...folders].map((path) => ({ type: 'directory', oid: hashOf('sha1', path), size: 0, path })),
      ...[...files].map(([path, { bytes, oid, large }]) => ({
        type: 'file',
        oid,
        size: bytes.length,
        lfs: large && { oid: shown(large.sha256), size: bytes.length, pointerSize: large.pointerSize },
        xetHash: large && this.hasXet ? shown(large.xetHash) : undefined,
        path,
      })),
    ]
  }

  /** Undefined if the path is no folder. */
  #page(url: URL, folder: string, all: { type: string; path: string }[]): Answer | undefined {
    if (folder !== '' && !all.some(({ type, path }) => type === 'directory' && path === folder)) return undefined
    const prefix = folder === '' ? '' : `${folder}/`
    const isRecursive = /^(true|1|)$/i.test(url.searchParams.get('recursive') ?? 'false')
    const entries = all.filter(({ path }) => path.startsWith(prefix) && (isRecursive || !path.includes('/', prefix.length)))
    const first = Number(Buffer.from(url.searchParams.get('cursor') ?? '', 'base64url').toString())
    const end = first + this.pageEntries
    const next = new URL(url)
    next.searchParams.set('limit', String(this.pageEntries))
    next.searchParams.set('cursor', Buffer.from(String(end)).toString('base64url'))
    return json(entries.slice(first, end), end < entries.length ? { link: `<${next.href}>; rel="next"` } : {})
  }

  #resolved(apiName: string, commit: string, path: string, { bytes, oid, large }: StoredFile): Answer {
    const headers = { 'x-repo-commit': commit, 'x-linked-etag': `"${large?.sha256 ?? oid}"`, 'accept-ranges': 'bytes' }
    const encoded = path.split('/').map(encodeURIComponent).join('/')
    if (large === undefined)
      return redirect(307, `/api/resolve-cache/${apiName}/${commit}/${encoded}?etag=%22${oid}%22`, { ...headers, etag: `"${oid}"` })
    const expires = String(Math.ceil(Date.now() / 1000) + this.linkLifetimeSec)
    const query = new URLSearchParams({ file: path, Expires: expires, Signature: this.#signature(large.xetHash, expires) })
    const links = [
      `<${this.endpoint}/api/${apiName}/xet-read-token/${commit}>; rel="xet-auth"`,
      `<${this.cdnOrigin}/v1/reconstructions/${large.xetHash}>; rel="xet-reconstruction-info"`,
    ]
    return redirect(302, `${this.cdnOrigin}/xet-bridge/${large.xetHash}?${query.toString()}&Key-Pair-Id=MOCK`, {
      ...headers,
      'x-linked-size': bytes.length,
      ...(this.hasXet && { 'x-xet-hash': large.xetHash, link: links.join(', ') }),
    })
  }

  /** The CDN's ETag is the Xet hash, not the SHA-256. */
  #fromCdn(request: HubRequest, { pathname, searchParams }: URL): Answer {
    const xetHash = pathname.slice('/xet-bridge/'.length)
    const file = this.#largeFiles.get(xetHash)
    const expires = searchParams.get('Expires') ?? ''
    if (request.route !== 'cdn' || file === undefined) return { status: 404 }
    if (request.headers.authorization !== undefined) return { status: 400 }
    if (searchParams.get('Signature') !== this.#signature(xetHash, expires) || 1000 * Number(expires) < Date.now()) return { status: 403 }
    return ranged(request, file.bytes, { etag: `"${xetHash}"` })
  }

  #signature(xetHash: string, expires: string): string {
    return createHmac('sha256', this.#linkKey).update(`${xetHash} ${expires}`).digest('hex')
  }
}

function originOf(server: http.Server): string {
  const { address, port } = server.address() as AddressInfo
  return `http://${address}:${port}`
}

function hashOf(algorithm: string, ...parts: (string | Uint8Array)[]): string {
  return parts.reduce((hash, part) => hash.update(part), createHash(algorithm)).digest('hex')
}

function storedFile(content: string | Uint8Array): StoredFile {
  const blobId = (blob: string): string => hashOf('sha1', `blob ${Buffer.byteLength(blob)}\0`, blob)
  if (typeof content === 'string') return { bytes: Buffer.from(content), oid: blobId(content) }
  const sha256 = hashOf('sha256', content)
  const pointer = `version https://git-lfs.github.com/spec/v1\noid sha256:${sha256}\nsize ${content.length}\n`
  return { bytes: content, oid: blobId(pointer), large: { sha256, pointerSize: pointer.length, xetHash: hashOf('sha256', sha256) } }
}

function idOf(name: string): string {
  return name.replace(/^datasets\//, '')
}

function hubTarget(pathname: string): Target {
  if (pathname === '/api/whoami-v2') return { route: 'whoami' }
  const of = (route: HubRequest['route'], kind = 'models', id = '', revision?: string, path = ''): Target => ({
    route,
    name: kind === 'models' ? id : `datasets/${id}`,
    revision: decodeURIComponent(revision ?? 'main'),
    path: decodeURIComponent(path),
  })
  const cached = /^\/api\/resolve-cache\/(models|datasets)\/([^/]+\/[^/]+)\/([^/]+)\/(.+)$/.exec(pathname)
  if (cached !== null) return of('git', ...cached.slice(1))
  const api = new RegExp(`^/api/(models|datasets)/([^/]+(?:/[^/]+)??)(?:/(${Object.keys(ROUTES).join('|')})(?:/([^/]+)(?:/(.*))?)?)?$`)
  const [, kind, id, verb = '', revision, path] = api.exec(pathname) ?? []
  if (kind !== undefined) return of(ROUTES[verb]!, kind, id, revision, path)
  const file = /^\/(?:(datasets)\/)?([^/]+(?:\/[^/]+)?)\/resolve\/([^/]+)\/(.+)$/.exec(pathname)
  return file === null ? { route: 'unknown' } : of('resolve', ...file.slice(1))
}

function cdnTarget({ pathname, searchParams }: URL): Target {
  return pathname.startsWith('/xet-bridge/') ? { route: 'cdn', path: searchParams.get('file') ?? '' } : { route: 'xet' }
}

function commitOf({ refs, commits }: Repository, revision: string): string | undefined {
  const named = refs.get(revision) ?? refs.get(`refs/heads/${revision}`) ?? refs.get(`refs/tags/${revision}`)
  return named ?? (revision.length < 7 ? undefined : [...commits.keys()].find((id) => id.startsWith(revision)))
}

function refsOf({ refs }: Repository): unknown {
  const below = (prefix: string): unknown[] =>
    [...refs].flatMap(([ref, targetCommit]) => (ref.startsWith(prefix) ? { name: ref.slice(prefix.length), ref, targetCommit } : []))
  return { branches: below('refs/heads/'), tags: below('refs/tags/'), converts: below('refs/convert/'), pullRequests: below('refs/pr/') }
}

function infoOf(name: string, { access, commits }: Repository, sha: string, hasBlobs: boolean): unknown {
  const siblings = [...commits.get(sha)!].map(([rfilename, { bytes, oid, large }]) => ({
    rfilename,
    ...(hasBlobs && { size: bytes.length, blobId: oid }),
    lfs: hasBlobs && large ? { sha256: large.sha256, size: bytes.length, pointerSize: large.pointerSize } : undefined,
  }))
  return { id: idOf(name), sha, private: access === 'private', gated: access === 'gated' && 'manual', disabled: false, tags: [], siblings }
}

function json(value: unknown, headers: OutgoingHttpHeaders = {}, status = 200): Answer {
  return { status, headers: { 'content-type': 'application/json; charset=utf-8', ...headers }, body: Buffer.from(JSON.stringify(value)) }
}

function refusal(status: number, code: string | undefined, message: string, headers: OutgoingHttpHeaders = {}): Answer {
  return json({ error: message }, { ...headers, 'x-error-message': message, ...(code !== undefined && { 'x-error-code': code }) }, status)
}

/** A redirect has a short body, so its Content-Length is not that of the file. */
function redirect(status: number, location: string, headers: OutgoingHttpHeaders = {}): Answer {
  return { status, headers: { ...headers, location, 'content-type': 'text/plain' }, body: Buffer.from(`Redirecting to ${location}`) }
}

function ranged({ headers: asked }: HubRequest, bytes: Uint8Array, own: OutgoingHttpHeaders): Answer {
  const headers = { ...own, 'accept-ranges': 'bytes', 'content-type': 'application/octet-stream' }
  if (asked['if-none-match'] === own['etag']) return { status: 304, headers }
  if (asked['if-match'] !== undefined && asked['if-match'] !== own['etag']) return { status: 412 }
  const [, from, to] = /^bytes=(\d*)-(\d*)$/.exec(asked.range ?? '') ?? []
  if (from === undefined || (asked['if-range'] ?? own['etag']) !== own['etag'])
    return { status: 200, headers, body: bytes, hasLastByte: true }
  const first = from === '' ? Math.max(0, bytes.length - Number(to)) : Number(from)
  const end = from === '' || to === '' ? bytes.length : Math.min(bytes.length, Number(to) + 1)
  if (first >= end) return { status: 416, headers: { 'content-range': `bytes */${bytes.length}` } }
  const range = { 'content-range': `bytes ${first}-${end - 1}/${bytes.length}` }
  return { status: 206, headers: { ...headers, ...range }, body: bytes.subarray(first, end), hasLastByte: end === bytes.length }
}

async function send(request: HubRequest, response: ServerResponse, answer: Answer, fault: HubFault): Promise<void> {
  const { status, headers, body = new Uint8Array(0) } = answer
  const { cutAt = Infinity, resumesAfter, rateBytesPerSec } = fault
  const closed = new Promise((resolve) => response.once('close', resolve))
  response.writeHead(status, { ...headers, ...(status !== 304 && { 'content-length': body.length }), ...fault.headers })
  if (request.method === 'HEAD') return void response.end()
  const step = Math.min(WRITE_BYTES, Math.ceil((rateBytesPerSec ?? Infinity) / 20))
  for (let at = 0; at < body.length && !response.destroyed;) {
    if (at === cutAt) {
      response.flushHeaders()
      if (resumesAfter === undefined) return void response.destroy()
      await Promise.race([resumesAfter, closed])
      if (response.destroyed) return
    }
    const end = Math.min(body.length, at + step, at < cutAt ? cutAt : Infinity)
    const isWrong = fault.isCorrupt === true && answer.hasLastByte === true && end === body.length
    const part = isWrong ? Buffer.concat([body.subarray(at, end - 1), Buffer.of(body[end - 1]! ^ 0xff)]) : body.subarray(at, end)
    request.sentBytes += part.length
    await Promise.race([new Promise((resolve) => response.write(part, resolve)), closed])
    if (rateBytesPerSec !== undefined) await new Promise((resolve) => setTimeout(resolve, (1000 * part.length) / rateBytesPerSec))
    at = end
  }
  response.end()
}
