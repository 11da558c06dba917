/** The Kubernetes API, as a pod reaches it with its service account. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { createInterface } from 'node:readline'
import { json, text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
/** The server ends a watch after this time. A connection that lasts longer is dead. */
const WATCH_SECONDS = 300
const ANSWER_MS = 10_000
const PAGE = 200
const RETRY_MS = 2000

/** The fields that are read of nodes and pods. */
export interface KubernetesObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly creationTimestamp: string }
  readonly spec: { readonly taints?: readonly { readonly key: string }[]; readonly nodeName?: string }
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
}

export interface Watcher {
  /** Called for each object that is there, and then for each change. */
  changed(object: KubernetesObject): void
  deleted(object: KubernetesObject): void
  /** Called before all objects are listed, as when the watch has lost its place. */
  reset(): void
  failed(error: unknown): void
}

/** Lists a collection, and then follows it until the signal. After a failure it goes on where it was. `path` ends with `?` or `&`. */
export async function watch(path: string, watcher: Watcher, signal: AbortSignal): Promise<void> {
  let version: string | undefined
  while (!signal.aborted) {
    try {
      version ??= await list(path, watcher, signal)
      const query = `watch=true&allowWatchBookmarks=true&timeoutSeconds=${WATCH_SECONDS}&resourceVersion=${version}`
      const input = await ask('GET', path + query, signal, 1000 * WATCH_SECONDS + ANSWER_MS)
      for await (const line of createInterface({ input })) {
        const { type, object } = JSON.parse(line) as { type: string; object: KubernetesObject & { message?: string } }
        version = type === 'ERROR' ? undefined : object.metadata.resourceVersion
        if (type === 'ERROR') watcher.failed(object.message)
        else if (type === 'DELETED') watcher.deleted(object)
        else if (type !== 'BOOKMARK') watcher.changed(object)
      }
    } catch (error) {
      if (!signal.aborted) watcher.failed(error)
    }
    await delay(RETRY_MS, undefined, { signal }).catch(() => undefined)
  }
}

/** Gives the version from which the changes follow. */
async function list(path: string, watcher: Watcher, signal: AbortSignal): Promise<string> {
  watcher.reset()
  for (let next = ''; ;) {
    const page = await ask('GET', `${path}limit=${PAGE}&continue=${encodeURIComponent(next)}`, signal, ANSWER_MS)
    const { items, metadata } = (await json(page)) as {
      items: KubernetesObject[]
      metadata: { resourceVersion: string; continue?: string }
    }
    for (const item of items) watcher.changed(item)
    next = metadata.continue ?? ''
    if (next === '') return metadata.resourceVersion
  }
}

/** Applies a JSON patch (RFC 6902). */
export async function patch(path: string, operations: readonly object[], signal: AbortSignal): Promise<void> {
  await text(await ask('PATCH', path, signal, ANSWER_MS, JSON.stringify(operations)))
}

export async function ownNamespace(): Promise<string> {
  return (await readFile(`${ACCOUNT}/namespace`, 'utf8')).trim()
}

async function ask(method: string, path: string, signal: AbortSignal, limitMs: number, body?: string): Promise<IncomingMessage> {
  // kubelet replaces the token every hour.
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
