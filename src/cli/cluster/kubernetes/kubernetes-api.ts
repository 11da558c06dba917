/** The Kubernetes API, as a pod reaches it with its service account. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import type { Readable } from 'node:stream'
import { json, text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Secret } from './token-secrets.ts'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
/** The server ends a watch after this time. A connection that lasts longer is dead. */
const WATCH_SECONDS = 300
const ANSWER_MS = 10_000
const PAGE = 200
/** The pause before the next watch. It doubles while failures follow each other, because each of them costs the server a list. */
const RETRY_MS = 2000
const MAX_RETRY_MS = 30_000

/** The fields of nodes and pods that Polycast reads. */
export interface KubernetesObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly creationTimestamp: string }
  readonly spec: { readonly taints?: readonly { readonly key: string }[]; readonly nodeName?: string }
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
}

export interface Watcher {
  /** Called for each object that is there, and then for each change. */
  changed(object: KubernetesObject): void
  deleted(object: KubernetesObject): void
  /** Called after each complete list. An object that is missing from the list is gone, even though `deleted` was not called. */
  listed(names: ReadonlySet<string>): void
  /** Called when a list or a watch fails. Changes may be missed from now until the next list. */
  failed(error: unknown): void
}

/** The functions that send a request to the server and pause between two watches. Tests replace them. */
export interface Reach {
  ask(method: string, path: string, signal: AbortSignal, limitMs: number): Promise<Readable>
  pause(ms: number, signal: AbortSignal): Promise<void>
}

// An abort only ends the pause.
const IN_POD: Reach = { ask, pause: (ms, signal) => delay(ms, undefined, { signal }).catch(() => undefined) }

/** Lists a collection, and then follows it until the signal. After any failure it lists again. `path` ends with `?` or `&`. */
export async function watch(path: string, watcher: Watcher, signal: AbortSignal, reach: Reach = IN_POD): Promise<void> {
  let version: string | undefined
  for (let pauseMs = RETRY_MS; !signal.aborted;) {
    const begunAt = Date.now()
    try {
      version ??= await list(path, watcher, signal, reach)
      const query = `watch=true&allowWatchBookmarks=true&timeoutSeconds=${WATCH_SECONDS}&resourceVersion=${version}`
      const input = await reach.ask('GET', path + query, signal, 1000 * WATCH_SECONDS + ANSWER_MS)
      for await (const line of linesOf(input)) {
        const { type, object } = JSON.parse(line) as { type: string; object: KubernetesObject & { message?: string } }
        if (type === 'ERROR') throw new Error(object.message)
        version = object.metadata.resourceVersion
        if (type === 'DELETED') watcher.deleted(object)
        else if (type !== 'BOOKMARK') watcher.changed(object)
      }
    } catch (error) {
      // The version may have expired, which a server reports by an event or by the status 410.
      version = undefined
      if (!signal.aborted) watcher.failed(error)
    }
    if (version !== undefined || Date.now() - begunAt > MAX_RETRY_MS) pauseMs = RETRY_MS
    await reach.pause(pauseMs, signal)
    pauseMs = Math.min(MAX_RETRY_MS, 2 * pauseMs)
  }
}

/**
 * Yields the complete lines of a response, and closes the response if the caller stops early. `readline` would leave it open, and report
 * its later failure as an error event that nobody handles.
 */
async function* linesOf(response: Readable): AsyncGenerator<string> {
  let rest = ''
  for await (const piece of response.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + piece).split('\n')
    rest = lines.pop()!
    yield* lines
  }
}

/** Lists a collection page by page, and returns the resource version from which to watch it. */
async function list(path: string, watcher: Watcher, signal: AbortSignal, reach: Reach): Promise<string> {
  const names = new Set<string>()
  for (let next = ''; ;) {
    const page = await reach.ask('GET', `${path}limit=${PAGE}&continue=${encodeURIComponent(next)}`, signal, ANSWER_MS)
    const { items, metadata } = (await json(page)) as {
      items: KubernetesObject[]
      metadata: { resourceVersion: string; continue?: string }
    }
    for (const item of items) {
      names.add(item.metadata.name)
      watcher.changed(item)
    }
    next = metadata.continue ?? ''
    if (next !== '') continue
    watcher.listed(names)
    return metadata.resourceVersion
  }
}

/** Applies a JSON patch (RFC 6902). */
export async function patch(path: string, operations: readonly object[], signal: AbortSignal | undefined): Promise<void> {
  await text(await ask('PATCH', path, signal, ANSWER_MS, JSON.stringify(operations)))
}

/** Reads a secret of this pod's namespace. */
export async function readSecret(name: string, signal?: AbortSignal): Promise<Secret> {
  const path = `/api/v1/namespaces/${await ownNamespace()}/secrets/${encodeURIComponent(name)}`
  const answer = await ask('GET', path, signal, ANSWER_MS)
  const { metadata, data = {} } = (await json(answer)) as Pick<KubernetesObject, 'metadata'> & { data?: Record<string, string> }
  const convert = (values: Readonly<Record<string, string>>, change: (value: string) => string): Record<string, string> =>
    Object.fromEntries(Object.entries(values).map(([key, value]) => [key, change(value)]))
  // The server refuses a change whose resource version is not the present one.
  const unchanged = { op: 'replace', path: '/metadata/resourceVersion', value: metadata.resourceVersion }
  return {
    name,
    data: convert(data, atob),
    replace: (next) => patch(path, [unchanged, { op: 'add', path: '/data', value: convert(next, btoa) }], signal),
  }
}

export async function ownNamespace(): Promise<string> {
  return (await readFile(`${ACCOUNT}/namespace`, 'utf8')).trim()
}

async function ask(
  method: string,
  path: string,
  signal: AbortSignal | undefined,
  limitMs: number,
  body?: string,
): Promise<IncomingMessage> {
  // The token is read for each request, because kubelet replaces it every hour.
  const [token, ca] = await Promise.all([readFile(`${ACCOUNT}/token`, 'utf8'), readFile(`${ACCOUNT}/ca.crt`)])
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  const headers = { authorization: `Bearer ${token.trim()}`, 'content-type': 'application/json-patch+json' }
  const asking = request({ host, port, method, path, ca, headers, signal, agent: false }).end(body)
  const timer = setTimeout(() => asking.destroy(new Error('no answer in time')), limitMs)
  // Later errors reach the reader of the answer.
  asking.on('error', () => undefined).once('close', () => clearTimeout(timer))
  const [response] = (await once(asking, 'response')) as [IncomingMessage]
  if (response.statusCode !== 200) throw new Error(`HTTP ${response.statusCode}: ${(await text(response)).slice(0, 400)}`)
  return response
}
