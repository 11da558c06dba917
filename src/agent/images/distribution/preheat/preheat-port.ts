/**
 * The port at which registries order the preheating of pushed images. It takes the notifications of docker-registry (which Harbor's driver
 * for Kraken sends too), and the calls of Harbor's driver for Dragonfly: `/healthy` and `/oapi/v1/jobs` since Harbor 2.12, `/_ping` and
 * `/preheats` before.
 *
 * An order is accepted at once and carried out afterwards, because a registry that waits for an answer holds up its other notifications.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { z } from 'zod'
import { checked } from '../../../cluster/calls/call-fields.ts'
import { asPolycastError, fail, isPolycastError, serialiseError, type PolycastError } from '../../../../system/errors.ts'
import { isFromHere } from '../../../../system/network/addresses.ts'
import { checkCaller } from '../../../../system/serving/guard.ts'
import { isOwnCaller } from '../../../../system/serving/loopback-peers.ts'
import { readJson } from '../../../../system/serving/request-body.ts'
import { listen } from '../../../../system/serving/listen.ts'
import { isSameSecret } from '../../../credentials/keys/same-secret.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { Queues } from '../../../../system/queues.ts'
import { pause } from '../../../../system/waiting.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { formatImage, isDigest, isRepositoryName, isTag, registryHost, repositoryAt } from '../reference.ts'
import type { GivenOrder, ImagePulls, Pull } from './image-pulls.ts'

export interface PreheatPortOptions extends Pick<Node, 'clock' | 'log'> {
  readonly host: string
  readonly port: number
  /** The secret that callers must show, as a bearer token or a password. Undefined if only this machine reaches the port. */
  readonly key: string | undefined
  /** Selects the members that get pushed images. */
  readonly selector: string
  /** Names of live seeds. */
  readonly seeds: () => readonly string[]
  readonly pulls: () => Promise<ImagePulls>
}

export interface PreheatPort {
  readonly port: number
  close(): Promise<void>
}

/** A job as Harbor asks for it. */
interface Job {
  readonly id: number
  readonly url: string
  readonly createdAt: number
  /** Set once the registry has resolved the image. */
  pull?: Pull
  error?: PolycastError
}

const MAX_CONNECTIONS = 256
const REQUEST_TIMEOUT_MS = 30_000
const MAX_JOBS = 1000
/** Images of one notification; a registry sends one or a few. */
const MAX_EVENTS = 100
/** The pauses before a pushed image is looked for again, ms. A registry may notify before all its servers have the image. */
const RETRY_PAUSES_MS = [1000, 2000, 4000, 8000, 16_000]

const url = z.string().max(4096)
const headers = z.record(z.string(), z.string()).nullish()
/** The fields of Harbor's order that are used. An unknown scope means all selected members. */
const jobOrder = z.object({
  type: z.literal('preheat'),
  args: z.object({
    type: z.literal('image'),
    url,
    headers,
    scope: z.string().nullish(),
    platform: z.string().nullish(),
  }),
})
/** The order of Harbor up to 2.11. */
const preheatOrder = z.object({ type: z.literal('image'), url, headers, digest: z.string().nullish() })
const notification = z.object({
  events: z
    .array(
      z.object({
        action: z.string().nullish(),
        target: z
          .object({ repository: z.string().nullish(), url: url.nullish(), tag: z.string().nullish(), digest: z.string().nullish() })
          .nullish(),
        request: z.object({ host: z.string().nullish() }).nullish(),
      }),
    )
    .max(MAX_EVENTS),
})

/** Opens the port. Errors: address-in-use, address-unusable. */
export async function startPreheatPort(options: PreheatPortOptions): Promise<PreheatPort> {
  const orders = new RegistryOrders(options)
  const server = createServer((request, response) => void answer(request, response, orders, options))
  server.maxConnections = MAX_CONNECTIONS
  server.requestTimeout = REQUEST_TIMEOUT_MS
  await listen(server, options.host, options.port, 'orders of registries')
  return {
    port: (server.address() as AddressInfo).port,
    async close() {
      orders.close()
      const closed = new Promise((resolve) => server.close(resolve))
      server.closeAllConnections()
      await closed
    },
  }
}

async function answer(request: IncomingMessage, response: ServerResponse, orders: RegistryOrders, options: PreheatPortOptions) {
  let status = 200
  let body: unknown
  try {
    const method = request.method ?? 'GET'
    const { pathname: path } = new URL(request.url ?? '/', 'http://preheat.invalid')
    const isCheck = method === 'GET' && ['/healthy', '/health', '/_ping'].includes(path)
    if (options.key === undefined) checkCaller(request)
    else if (!isShown(request, options.key)) throw fail('request-refused', { reason: 'it does not show the token of preheat-key-file' })
    if (options.key === undefined && !isCheck && isFromHere(request.socket) && !isOwnCaller(request.socket))
      throw fail('request-refused', { reason: 'it comes from another user of this machine; give it a token by preheat-key-file' })
    const job = /^\/oapi\/v1\/jobs\/(\d{1,15})$/.exec(path)?.[1]
    const preheat = /^\/preheats\/(\d{1,15})$/.exec(path)?.[1]
    if (isCheck) body = { status: 'ok' }
    else if (method === 'POST' && path === '/registry/notifications') body = orders.notify(await readJson(request))
    else if (method === 'POST' && path === '/oapi/v1/jobs')
      body = orders.show(orders.begin(checked(jobOrder, await readJson(request)).args))
    else if (method === 'POST' && path === '/preheats')
      body = orders.showPreheat(orders.begin(checked(preheatOrder, await readJson(request))))
    else if (method === 'GET' && preheat !== undefined) body = orders.showPreheat(Number(preheat))
    else if (method === 'GET' && job !== undefined) body = orders.show(Number(job))
    else throw fail('route-not-found', { method: method.slice(0, 16), path: path.slice(0, 200) })
  } catch (raw) {
    const error = asPolycastError(raw)
    options.log.warn(
      { logCode: 'preheat-refused', path: request.url?.slice(0, 200), code: error.code, reason: error.message },
      'an order of a registry was refused',
    )
    status = error.status
    body = { error: serialiseError(error) }
  }
  const text = JSON.stringify(body)
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) })
  response.end(text)
}

/** Harbor shows a token or a user with a password; registries have a header in their configuration. */
function isShown(request: IncomingMessage, key: string): boolean {
  const [, scheme = '', given = ''] = /^(\S+)\s+(.*)$/.exec(request.headers.authorization ?? '') ?? []
  const basic = Buffer.from(given, 'base64').toString('utf8')
  const shown = /^basic$/i.test(scheme) ? basic.slice(basic.indexOf(':') + 1) : /^bearer$/i.test(scheme) ? given : ''
  return isSameSecret(shown, key)
}

class RegistryOrders {
  readonly #options: PreheatPortOptions
  readonly #jobs: Map<number, Job> = new Map()
  /** The pushes of a tag are ordered in turn, so that the tag ends at the last one. */
  readonly #tags = new Queues()
  readonly #closing = new AbortController()
  #next: number

  constructor(options: PreheatPortOptions) {
    this.#options = options
    // Start at the time, so that job numbers do not repeat those of the previous process.
    this.#next = Math.floor(options.clock.now() / 1000)
  }

  close(): void {
    this.#closing.abort()
  }

  /** Handles a registry's notification: each pushed tag is brought to the members, by its digest, since the tag may not be written yet. */
  notify(given: unknown): { taken: string[] } {
    const taken: string[] = []
    for (const { action, target, request } of checked(notification, given).events) {
      // Blobs, and manifests of one platform of an index, have no tag.
      if (action !== 'push' || target === null || target === undefined || typeof target.tag !== 'string' || target.tag === '') continue
      const host = URL.parse(target.url ?? '')?.host ?? request?.host ?? ''
      try {
        const image = imageOf(host, target.repository ?? '', target.tag)
        taken.push(image)
        this.#tags
          .run(image, () => this.#bringPushed(withDigest(image, target.digest)))
          .catch((error: unknown) => this.#failed(image, error))
      } catch (error) {
        // A registry repeats a refused notification for ever, and holds back all later ones.
        this.#failed(`${host}/${target.repository}`.slice(0, 300), error)
      }
    }
    return { taken }
  }

  async #bringPushed(image: string): Promise<void> {
    const { selector, clock } = this.#options
    const { signal } = this.#closing
    for (let tries = 0; !signal.aborted; tries++) {
      try {
        return void (await this.#bring({ image, selector }))
      } catch (error) {
        const pauseMs = RETRY_PAUSES_MS[tries]
        if (pauseMs === undefined || !(isPolycastError(error, 'image-not-found') || isPolycastError(error, 'registry-failed'))) throw error
        await pause(clock, pauseMs, signal)
      }
    }
  }

  /** Takes an order of Harbor, and gives the job's number. */
  begin(args: z.infer<typeof jobOrder>['args'] & Pick<z.infer<typeof preheatOrder>, 'digest'>): number {
    const found = URL.parse(args.url)
    const [, name = '', reference = ''] = /^\/v2\/(.+)\/manifests\/([^/]+)$/.exec(found?.pathname ?? '') ?? []
    const image = withDigest(imageOf(found?.host ?? '', name, reference), args.digest)
    const job: Job = { id: this.#next++, url: args.url, createdAt: this.#options.clock.now() }
    remember(this.#jobs, job.id, job, MAX_JOBS)
    const credential = Object.entries(args.headers ?? {}).find(([header]) => header.toLowerCase() === 'authorization')?.[1]
    const order: GivenOrder = {
      image,
      selector: this.#selectorOf(args.scope ?? ''),
      credential: credential === undefined || credential === '' ? undefined : credential,
      platforms: typeof args.platform === 'string' && args.platform !== '' ? [args.platform] : undefined,
    }
    this.#bring(order).then(
      (pull) => (job.pull = pull),
      (error: unknown) => {
        job.error = asPolycastError(error)
        this.#failed(image, error)
      },
    )
    return job.id
  }

  /** A job in the form that Harbor reads up to 2.11. Errors: delivery-not-found. */
  showPreheat(id: number): object {
    const { state, createdAt, updatedAt, error } = this.#stateOf(id)
    const status = { PENDING: 'WAITING', SUCCESS: 'SUCCESS', FAILURE: 'FAILED' }[state]
    return { ID: String(id), status, startTime: createdAt, finishTime: state === 'PENDING' ? undefined : updatedAt, errorMsg: error }
  }

  #stateOf(id: number) {
    const job = this.#jobs.get(id)
    if (job === undefined) throw fail('delivery-not-found', { id })
    const info = job.pull?.info()
    const isRunning = job.error === undefined && (info === undefined || info.state === 'running')
    return {
      job,
      members: info?.members ?? [],
      state: isRunning ? 'PENDING' : info?.state === 'done' ? 'SUCCESS' : 'FAILURE',
      createdAt: new Date(job.createdAt).toISOString(),
      updatedAt: new Date(info?.endedAt ?? this.#options.clock.now()).toISOString(),
      error: job.error?.message ?? info?.error?.message ?? '',
    } as const
  }

  /** A job in the form that Harbor reads. Errors: delivery-not-found. */
  show(id: number): object {
    const { job, members, state, createdAt, updatedAt, error } = this.#stateOf(id)
    const task = (member: string): object => ({ url: job.url, hostname: member, ip: '' })
    const failed = members.filter(({ receipt }) => receipt !== undefined && receipt.status !== 'done')
    const result = {
      success_tasks: members.filter(({ receipt }) => receipt?.status === 'done').map(({ name }) => task(name)),
      failure_tasks: failed.map(({ name, receipt }) => ({ ...task(name), description: receipt?.error?.message ?? receipt?.status })),
      scheduler_cluster_id: 1,
    }
    return {
      id,
      type: 'preheat',
      state,
      created_at: createdAt,
      updated_at: updatedAt,
      result: { job_states: [{ error, results: [result] }] },
    }
  }

  async #bring(order: GivenOrder): Promise<Pull> {
    // A registry cannot add a flag, and a group that is scaled to zero must not keep the image from the others.
    return (await this.#options.pulls()).order({ ...order, allow: ['selector-unmatched'] })
  }

  #failed(image: string, raw: unknown): void {
    const { code, message } = asPolycastError(raw)
    this.#options.log.warn(
      { logCode: 'preheat-not-ordered', image, code, reason: message },
      'an image that a registry ordered cannot be preheated',
    )
  }

  /** The selector for one of Harbor's scopes. Without a live seed, the seed scopes mean all selected members. */
  #selectorOf(scope: string): string {
    const { selector, seeds } = this.#options
    const names = scope === 'all_seed_peers' ? seeds() : scope === 'single_seed_peer' ? seeds().slice(0, 1) : []
    return names.length === 0 ? selector : names.map((name) => `name=${name}`).join()
  }
}

/** Errors: image-name-invalid. */
function imageOf(host: string, name: string, reference: string): string {
  const registry = registryHost(host)
  const text = `${host}/${name}:${reference}`.slice(0, 300)
  if (registry === undefined) throw fail('image-name-invalid', { name: text, reason: 'its URL names no registry' })
  const repository = repositoryAt(registry, name)
  if (!isRepositoryName(repository.name)) throw fail('image-name-invalid', { name: text, reason: 'its URL names no repository' })
  if (isDigest(reference)) return formatImage({ ...repository, digest: reference })
  if (!isTag(reference)) throw fail('image-name-invalid', { name: text, reason: 'it has neither a tag nor a digest' })
  return formatImage({ ...repository, tag: reference })
}

/** Adds a digest to the name of an image that has only a tag. */
function withDigest(image: string, digest: string | null | undefined): string {
  return typeof digest === 'string' && isDigest(digest) && !image.includes('@') ? `${image}@${digest}` : image
}
