/** Makes data directories for a secured cluster, as `polycast init` and `polycast join` would. Its authority exists only for one test. */
import { createPublicKey, randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { issue, makeAuthority, makeKey } from '#src/agent/credentials/certificates/certificates.js'
import type { SeedPlace } from '#src/agent/credentials/certificates/seed-places.js'
import type { AgentStart, Cluster } from './cluster.ts'

/** The facts that a real join leaves in a data directory. */
interface Joined {
  readonly hosts: readonly string[]
  readonly seed: SeedPlace
}

export class SecuredCluster {
  readonly #cluster: Pick<Cluster, 'directory'>
  readonly #authority = makeAuthority(Date.now())
  readonly #gossipKey = randomBytes(32).toString('base64')

  constructor(cluster: Pick<Cluster, 'directory'>) {
    this.#cluster = cluster
  }

  /**
   * Makes the directory of a node; gives its path. A seed may order deliveries to others. Without `joined`, the node gets a new certificate
   * about half a minute after its start, because the first one lacks its address.
   */
  async directory(name: string, role: 'node' | 'seed' = 'node', folder = `data-${name}`, joined?: Joined): Promise<string> {
    const directory = path.join(this.#cluster.directory, folder)
    const trust = path.join(directory, 'trust')
    await mkdir(trust, { recursive: true, mode: 0o700 })
    const key = makeKey()
    const owner = { name, role }
    const files = {
      'authorities.pem': this.#authority.certificate,
      'node.pem': issue(this.#authority, { publicKey: createPublicKey(key), owner, hosts: joined?.hosts ?? [], now: Date.now() }),
      'node.key': key,
      'gossip-keys': this.#gossipKey,
      ...(joined && { seeds: JSON.stringify([joined.seed]) }),
      ...(role === 'seed' ? { 'authority.key': this.#authority.key } : {}),
    }
    for (const [file, text] of Object.entries(files)) await writeFile(path.join(trust, file), text, { mode: 0o600 })
    return directory
  }

  /** Returns the options that start an outbound member of a site. `seeds` are the addresses that its operator would have given. */
  async outbound(
    name: string,
    site: string,
    seeds: readonly string[],
    folder?: string,
  ): Promise<Required<Pick<AgentStart, 'dataDirectory' | 'flags'>>> {
    const dataDirectory = await this.directory(name, 'node', folder)
    await writeFile(path.join(dataDirectory, 'trust/given-seeds'), JSON.stringify(seeds), { mode: 0o600 })
    return { dataDirectory, flags: ['--outbound', 'on', '--outbound-site', site] }
  }
}
