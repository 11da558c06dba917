/** The builds of an application at a mock registry, and pulls of them through the mirrors of real agents. */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { digestOf, type MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { gate } from '#src/system/testing/test-time.js'
import { tarOf, type TarFile } from '#src/core/differences/testing/tar-fixture.js'
import { Random } from '#src/core/lib/random.js'
import { KIB, until, type Agent } from './cluster.ts'
import { get } from './mirror-client.ts'

/** An image with one layer. */
export interface Build {
  readonly tag: string
  /** The digest of its manifest. */
  readonly digest: string
  readonly layer: Buffer
  /** The path of the layer at a registry. */
  readonly blob: string
}

/** How many bytes at the end of a layer the registry holds back in `pullTogether`. */
const HELD_BYTES = 64 * KIB

/** The files of an application, of about 16 kB each. In each build one of them is rewritten, and all have new times. */
export function appFiles(seed: string, count: number): (build: number) => TarFile[] {
  const texts = Array.from({ length: count }, (_, file) => sampleText(`${seed} ${file}`, 12_000 + ((file * 977) % 9000)))
  return (build) =>
    texts.map((text, file) => ({
      name: `app/lib/file${file}.js`,
      bytes: file === (build * 37) % count ? sampleText(`${seed} ${file} of ${build}`, text.length) : text,
      time: 1_700_000_000 + build,
    }))
}

export class AppBuilds {
  readonly #registry: MockRegistry
  /** A layer of 3.7 MB: long enough that its difference begins before its end, and too short for agents to judge its pace. */
  readonly #filesOf = appFiles('app', 340)
  #count = 0

  constructor(registry: MockRegistry) {
    this.#registry = registry
  }

  /** Pushes the next build, compressed as one stream as by `docker push`, unless it is to be plain. */
  push(arrange: (files: TarFile[]) => TarFile[] = (files) => files, isPlain: boolean = false): Build {
    const count = ++this.#count
    const tar = tarOf(arrange(this.#filesOf(count)))
    const layer = isPlain ? Buffer.from(tar) : gzipSync(tar)
    const tag = `v${count}`
    return { tag, digest: this.#registry.push('team/app', tag, [layer]).digest, layer, blob: `/v2/team/app/blobs/${digestOf(layer)}` }
  }

  /** Pulls a build and compares its layer. Agents whose names end in an even number pull by digest instead of by tag. */
  async pull(agent: Agent, { tag, digest, layer, blob }: Build): Promise<void> {
    const registry = `?ns=${this.#registry.host}`
    await get(agent, `/v2/team/app/manifests/${/[02468]$/.test(agent.name) ? digest : tag}${registry}`)
    assert.ok((await get(agent, `${blob}${registry}`)).equals(layer), `${agent.name} ${tag}`)
  }

  /**
   * Pulls a build at `reader`, and at the others while `reader` still reads it. The registry holds its end back until each of
   * the others is fetching a difference and `meanwhile` has run. So the others rebuild the layer, however slow the machine is.
   */
  async pullTogether(build: Build, [reader, ...others]: readonly [Agent, ...Agent[]], meanwhile?: () => Promise<void>): Promise<void> {
    const { layer, blob } = build
    const [released, release] = gate()
    this.#registry.faults.set(blob, (_request, response) => {
      response.writeHead(200, { 'content-length': layer.length }).write(layer.subarray(0, -HELD_BYTES))
      void released.then(() => response.end(layer.subarray(-HELD_BYTES)))
    })
    const conduct = async (): Promise<void> => {
      await until('the layer is asked for', () => this.#registry.count('GET', blob) > 0)
      await Promise.all([...others.map((agent) => this.pull(agent, build)), hold().finally(release)])
    }
    const hold = async (): Promise<void> => {
      for (const agent of others)
        await until(`${agent.name} fetches a difference`, async () => (await differenceTo(agent, build)) !== undefined)
      await meanwhile?.()
    }
    await Promise.all([this.pull(reader, build), conduct()])
    assert.equal(this.#registry.count('GET', blob), 1)
  }
}

/** The content of an agent that is a difference to a build. */
export async function differenceTo(agent: Agent, { layer }: Build): Promise<Awaited<ReturnType<Agent['contents']>>[number] | undefined> {
  return (await agent.contents()).find(({ name }) => name === `difference to ${digestOf(layer)}`)
}

function sampleText(seed: string, bytes: number): Buffer {
  const random = new Random(seed)
  const words: string[] = []
  for (let length = 0; length < bytes; length += words.at(-1)!.length + 1) words.push(random.below(1_000_000).toString(36).padStart(3, 'x'))
  return Buffer.from(words.join(' ')).subarray(0, bytes)
}
