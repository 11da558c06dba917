/** The servers outside the cluster: a web server, a registry and a hub. They send slowly, so that faults meet their transfers. */
import type { ServerResponse } from 'node:http'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { MockHub } from '#src/agent/transfer/sources/testing/mock-hub.js'
import { answer, serve, UnrulyServer, type Handler } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { KIB, MIB } from '../../testing/cluster.ts'

const PACE = { writeBytes: 256 * KIB, pauseMs: 60 }
/** Larger files go at full speed. */
const MAX_PACED_BYTES = 16 * MIB

export class Upstreams {
  readonly #web: UnrulyServer
  readonly #registry: MockRegistry
  readonly #hub: MockHub
  readonly #answers = new Set<ServerResponse>()
  #isDown = false

  private constructor(web: UnrulyServer, registry: MockRegistry, hub: MockHub) {
    this.#web = web
    this.#registry = registry
    this.#hub = hub
    hub.fault = () => (this.#isDown ? { status: 503 } : { rateBytesPerSec: (1000 * PACE.writeBytes) / PACE.pauseMs })
  }

  /** They end with the process. */
  static async start(address: string): Promise<Upstreams> {
    const registry = await MockRegistry.start({ after: () => undefined }, address)
    return new Upstreams(await UnrulyServer.start('http', address), registry, await MockHub.start(address))
  }

  /** The flags with which an agent's mirror and cache use them, and a seed reads them for members. */
  get flags(): string[] {
    const mirror = ['--mirror-registry', this.#registry.host, '--mirror-insecure', this.#registry.host]
    const cache = ['--cache', `web=${this.#web.url('/').origin}`, '--cache', `hf=${this.#hub.endpoint}`]
    return [...mirror, ...cache, '--member-sources', this.#web.url('/').hostname]
  }

  /** Serves a file, in the place of a former one, and gives its URL. */
  putFile(name: string, bytes: Buffer, etag: string): string {
    this.#web.on(`/${name}`, this.#paced(bytes, `"${etag}"`))
    return this.#web.url(`/${name}`).href
  }

  /** The server answers with this status from now on. */
  removeFile(name: string, status: number = 404): void {
    this.#web.on(`/${name}`, answer(status))
  }

  /** Moves the tag `latest` of a repository to a new image. */
  pushImage(repository: string, layers: readonly Buffer[]): void {
    for (const layer of layers) this.#registry.faults.set(`/v2/${repository}/blobs/${digestOf(layer)}`, this.#paced(layer))
    this.#registry.push(repository, 'latest', layers)
  }

  /** Commits one large file to the main branch of a model. */
  commitModel(repository: string, file: string, bytes: Buffer): void {
    this.#hub.commit(repository, { [file]: bytes })
  }

  /** An outage breaks the answers of the web server and the registry off, and all three servers refuse new requests. */
  setDown(isDown: boolean): void {
    this.#isDown = isDown
    this.#registry.outage = isDown ? answer(503) : undefined
    if (isDown) for (const response of this.#answers) response.destroy()
  }

  #paced(bytes: Buffer, etag?: string): Handler {
    const pace = bytes.length > MAX_PACED_BYTES ? { writeBytes: MIB } : PACE
    const handler = serve({ bytes, ...pace, ...(etag === undefined ? {} : { etag }) })
    return (request, response, count) => {
      if (this.#isDown) return void response.destroy()
      this.#answers.add(response.once('close', () => this.#answers.delete(response)))
      handler(request, response, count)
    }
  }
}
