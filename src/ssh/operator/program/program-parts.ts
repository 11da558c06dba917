/** Makes the parts that a host needs, from this installation, from `--ssh-program` or from the registry. Each is made once. */
import { hash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { explainOutermost } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { Queues } from '../../../system/queues.ts'
import { joinFiles, splitFiles } from './app-archive.ts'
import type { PartKind } from '../../shared/cache-layout.ts'
import { needsOf } from './elf-needs.ts'
import type { GivenProgram } from './given-programs.ts'
import { whyNoRuntime, type HostFacts } from './host-survey.ts'
import { installedApp, isExecutable, NEEDED_FILE, type Files } from '../../shared/installed-app.ts'
import { OperatorCache } from './operator-cache.ts'
import { fetchPackage, fetchPinned, NODE_HASHES, NODE_VERSION, PINS, type Fetching, type Processor } from './pinned-packages.ts'

export interface Part {
  readonly kind: PartKind
  /** The name of its file on a host. */
  readonly name: string
  readonly sha256: string
  readonly content: Buffer
  /** The content as one gzip stream, whose first pieces come while the others are being made. The app's content is compressed already. */
  readonly compressed?: () => AsyncIterable<Buffer>
}

/** The parts of one version. `build` is set if it is not this program's. */
export interface Kit {
  readonly parts: readonly Part[]
  readonly build?: string
}

export interface PartSettings {
  readonly programs: readonly GivenProgram[]
  readonly signal: AbortSignal
  /** Shows a message to the operator. */
  readonly note: (sentence: string) => void
}

const MEMBER_BYTES = 2 * 1024 * 1024
/** Node's thread pool has four threads, and one is left free for file operations. */
const MAX_COMPRESSING = 3
const ADDON_PACKAGE = /^node_modules\/(@napi-rs\/blake-hash-[^/]+|@koromix\/[^/]+)\//

export class ProgramParts {
  readonly #settings: PartSettings
  readonly #cache: OperatorCache
  readonly #made = new Map<string, Promise<unknown>>()
  readonly #compressing = new Queues()

  constructor(settings: PartSettings, cache: OperatorCache = new OperatorCache()) {
    this.#settings = settings
    this.#cache = cache
  }

  /**
   * Returns the app alone, to run on the host's own Node. Returns undefined if that would need a download from the registry, and an
   * executable from `--ssh-program` can be used instead.
   * Errors: host-unfit.
   */
  async withoutRuntime(host: HostFacts): Promise<Kit | undefined> {
    const isGiven = this.#settings.programs.some(({ processor }) => processor === host.processor) && whyNoRuntime(host) === undefined
    if (isGiven && !(await this.#hasPackage(blakeFor(host)))) return undefined
    return { parts: [await orUnfit(host, this.#app(host))] }
  }

  /** Errors: host-unfit. */
  async withRuntime(host: HostFacts): Promise<Kit> {
    const given = this.#settings.programs.find(({ processor }) => processor === host.processor)
    if (given !== undefined) return { parts: [await orUnfit(host, this.#ofFile('polycast', given.file))], build: given.build }
    const own = await this.#ownRuntime(host)
    if (own?.kind === 'polycast') return { parts: [own] }
    return { parts: await orUnfit(host, Promise.all([own ?? this.#pinnedRuntime(host.processor), this.#app(host)])) }
  }

  async #ownRuntime({ processor, glibcMinor = Infinity, tools }: HostFacts): Promise<Part | undefined> {
    if (process.platform !== 'linux' || process.arch !== processor) return undefined
    const own = await this.#ofFile(isExecutable() ? 'polycast' : 'node', process.execPath)
    const needs = await this.#once('needs', async () => needsOf(own.content))
    const hasLibraries = needs.isPortable && (!needs.needsLibatomic || tools.has('libatomic'))
    return hasLibraries && needs.glibcMinor <= glibcMinor ? own : undefined
  }

  #ofFile(kind: PartKind, file: string): Promise<Part> {
    return this.#once(`${kind} ${file}`, async () => this.#part(kind, await readFile(file)))
  }

  #pinnedRuntime(processor: Processor): Promise<Part> {
    const spec = `node-linux-${processor}@${NODE_VERSION}`
    const fetchChecked = async (): Promise<Buffer> => {
      const binary = (await fetchPackage(spec, await this.#fetching(/^bin\/node$/))).get('bin/node')
      if (binary !== undefined && hash('sha256', binary) === NODE_HASHES[processor]) return binary
      throw new Error(`the registry's ${spec} does not have the pinned hash`)
    }
    return this.#once(spec, async () => this.#part('node', await this.#cache.keep(spec, fetchChecked)))
  }

  #app(host: HostFacts): Promise<Part> {
    const [blake, koffi] = [blakeFor(host), `@koromix/koffi-linux-${host.processor}`]
    return this.#once(blake, async () => {
      // koffi works only with the addon of its own version, so the two are fetched together. koffi is optional, so they are fetched only
      // when the BLAKE3 addon has to be downloaded anyway.
      const fetched = (await this.#hasPackage(blake)) ? [] : [blake, koffi, 'koffi']
      const files = new Map([...(await this.#installed()), ...(await Promise.all(fetched.map((name) => this.#pinned(name)))).flat()])
      const otherLibc = host.libc === 'musl' ? '/linux_' : '/musl_'
      for (const path of files.keys()) {
        const [, name] = ADDON_PACKAGE.exec(path) ?? []
        if (name !== undefined && (![blake, koffi].includes(name) || path.includes(otherLibc))) files.delete(path)
      }
      const joined = joinFiles(files)
      return this.#part('app', Buffer.concat(await Promise.all(await this.#members(hash('sha256', joined), joined))))
    })
  }

  async #pinned(name: string): Promise<[string, Buffer][]> {
    const fetchJoined = async (): Promise<Buffer> => joinFiles(await fetchPinned(name, await this.#fetching(NEEDED_FILE)))
    const files = splitFiles(await this.#cache.keep(PINS[name]!.join(), fetchJoined))
    return [...files].map(([path, content]) => [`node_modules/${name}/${path}`, content])
  }

  async #fetching(wanted: RegExp): Promise<Fetching> {
    const { note, signal } = this.#settings
    await this.#once('note', async () => note('Some hosts need other binaries than this machine has. Fetching them with npm.'))
    return { scratch: await this.#cache.scratch(), wanted, signal }
  }

  #installed(): Promise<Files> {
    return this.#once('installed', async () => installedApp())
  }

  async #hasPackage(name: string): Promise<boolean> {
    return (await this.#installed()).has(`node_modules/${name}/package.json`)
  }

  #part(kind: PartKind, content: Buffer): Part {
    const sha256 = hash('sha256', content)
    const members = (): Promise<Promise<Buffer>[]> => this.#members(sha256, content)
    async function* compressed(): AsyncIterable<Buffer> {
      for (const member of await members()) yield await member
    }
    return { kind, name: `${kind}-${sha256.slice(0, 16)}`, sha256, content, compressed: kind !== 'app' ? compressed : undefined }
  }

  /** A gzip stream may consist of many members (RFC 1952 §2.2), and so several threads can make it. */
  #members(sha256: string, content: Buffer): Promise<Promise<Buffer>[]> {
    return this.#once(sha256, async () => {
      const known = await this.#cache.read(sha256)
      if (known !== undefined) return [Promise.resolve(known)]
      const members = Array.from({ length: Math.ceil(content.length / MEMBER_BYTES) }, (_, index) =>
        this.#compressing.run(String(index % MAX_COMPRESSING), () =>
          promisify(gzip)(content.subarray(index * MEMBER_BYTES, (index + 1) * MEMBER_BYTES), { level: 6, chunkSize: MEMBER_BYTES / 8 }),
        ),
      )
      // The last gzip member resolves only once the cache is written, so that the command does not exit in the middle of that write.
      const written = Promise.all(members).then((all) => this.#cache.write(sha256, all))
      return [...members.slice(0, -1), written.then(() => members.at(-1)!)]
    })
  }

  #once<T>(key: string, make: () => Promise<T>): Promise<T> {
    if (!this.#made.has(key)) this.#made.set(key, make())
    return this.#made.get(key) as Promise<T>
  }
}

function blakeFor({ processor, libc }: HostFacts): string {
  return `@napi-rs/blake-hash-linux-${processor}-${libc}`
}

function orUnfit<T>({ name, processor, libc }: HostFacts, making: Promise<T>): Promise<T> {
  return making.catch((error: unknown) => {
    const system = `Linux on ${processor}${libc === 'musl' ? ' with musl' : ''}`
    const reason = `this machine has no program for ${system}, and cannot get one (${explainOutermost(error)})`
    throw fail('host-unfit', { host: name, reason, variant: 'no-program' })
  })
}
