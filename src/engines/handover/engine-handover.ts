/**
 * The settings that setup hands to the agent for one engine (docs/specs/12-images.md §6), and the registries that it leaves out.
 *
 * An engine gets the mirror for a registry only if the agent can then ask the same places, in the same order and in the same way. The agent
 * runs as another user or in a container, so it gets copies of the certificates. It also gets the digests of the engine's files, and steps
 * aside once one of them has changed.
 */
import { basename } from 'node:path'
import {
  ENGINE_SETTINGS_DIRECTORY,
  usersFileOf,
  type ProxyVariables,
  type RegistrySettings,
  type SettingsEngine,
  type SettingsInput,
  type UpstreamSettings,
} from '../../core/lib/mirror/registry-settings.ts'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { digestOf } from '../change-record.ts'
import type { Draft } from '../draft.ts'
import { ALL, isLocalHost, isOwnName, isWithin, type Mirror } from '../image-names.ts'
import { EngineFailure } from '../setup-failure.ts'
import { isPlain, type Upstream, type Upstreams } from './upstreams.ts'

/** The agent refuses a longer list of upstreams. */
const MAX_UPSTREAMS = 16

/** The settings of a registry, and the engine's files that they are from. */
interface Entry {
  readonly settings: RegistrySettings
  readonly files: readonly string[]
}

export class Handover {
  readonly engine: SettingsEngine
  /** The reason for each registry that does not get the mirror. */
  readonly leftOut: Map<string, string> = new Map()
  /** The registries that get the mirror, but for which the engine does not ask it for tags. */
  readonly byDigestOnly: string[] = []
  /** The reason why the agent cannot be given a file; undefined if it can. */
  readonly obstacle: string | undefined
  readonly #draft: Draft
  readonly #proxy: ProxyVariables | undefined
  readonly #users: readonly number[]
  readonly #entries = new Map<string, Entry>()
  readonly #files = new Set<string>()
  /** The certificates, by the paths of their copies. */
  readonly #copies = new Map<string, Buffer>()

  constructor(draft: Draft, engine: SettingsEngine, mirror: Mirror, proxy: ProxyVariables | undefined, users: readonly number[] = []) {
    this.#users = users
    this.#draft = draft
    this.engine = engine
    this.#proxy = proxy
    const { machine } = draft
    if (!mirror.isLocal) this.obstacle = `the agent at ${mirror.address} does not read this machine's files`
    else if (machine.userConfig !== undefined) this.obstacle = 'only root can hand them to the agent'
    else if (!machine.isWritable(ENGINE_SETTINGS_DIRECTORY)) this.obstacle = `${ENGINE_SETTINGS_DIRECTORY} cannot be written`
  }

  /** Notes that a registry does not get the mirror. */
  leaveOut(registry: string, reason: string): void {
    this.leftOut.set(registry, reason)
  }

  /** Takes the upstreams of a registry, which are from `files`. Returns false, and leaves it out, if the agent cannot follow them. */
  async offer(registry: string, upstreams: Upstreams, files: readonly string[]): Promise<boolean> {
    const reason = typeof upstreams === 'string' ? upstreams : await this.#take(registry, upstreams, files)
    if (reason !== undefined) this.leaveOut(registry, reason)
    return reason === undefined
  }

  /** Makes the agent refuse a registry. */
  block(registry: string, file: string): void {
    this.leaveOut(registry, `${file} blocks it`)
    this.#entries.set(registry, { settings: { blocked: true }, files: [file] })
  }

  /** Names a file on which the settings of all registries depend. */
  dependOn(file: string): void {
    this.#files.add(file)
  }

  /** The notes for the operator. */
  notes(): string[] {
    const named = (registry: string): string => (registry === ALL ? 'a registry without an entry of its own' : registry)
    const asked = [...this.#entries].flatMap(([registry, { settings }]) => {
      if (!settings.upstreams?.some(({ url }) => url !== undefined)) return []
      const places = settings.upstreams.map(({ url, prefix }) =>
        [url ?? 'the registry', ...(prefix === undefined ? [] : [prefix])].join('/'),
      )
      return [`for ${named(registry)} the agent asks ${[...new Set(places)].join(', then ')}`]
    })
    const proxy = this.#proxy === undefined || this.obstacle !== undefined ? [] : ["the agent uses this engine's proxy for its pulls"]
    return [...[...this.leftOut].map(([registry, reason]) => `${named(registry)} is not set up: ${reason}`), ...asked, ...proxy]
  }

  /** Puts the files into the draft. Call it when all engines have made their changes, because it takes the digests of their files. */
  async write(): Promise<void> {
    if (this.obstacle !== undefined) return
    const draft = this.#draft
    const registries: Record<string, RegistrySettings> = {}
    for (const [registry, { settings, files }] of [...this.#entries].toSorted(([a], [b]) => (a < b ? -1 : 1)))
      registries[registry] = { ...settings, inputs: await this.#inputsOf(files) }
    const text = `${JSON.stringify({ registries, proxy: this.#proxy, inputs: await this.#inputsOf([...this.#files]) }, undefined, 2)}\n`
    draft.workFor(this.engine)
    for (const [path, bytes] of this.#copies)
      await draft.handOver(`${ENGINE_SETTINGS_DIRECTORY}/${path}`, bytes, bytes.includes('PRIVATE KEY'))
    const isSecret = text.includes('"headers"') || JSON.stringify(this.#proxy ?? {}).includes('@')
    await draft.handOver(`${ENGINE_SETTINGS_DIRECTORY}/${this.engine}.json`, Buffer.from(text), isSecret)
    const users = this.#users.map((uid) => `${uid}\n`).join('')
    if (users !== '') await draft.handOver(`${ENGINE_SETTINGS_DIRECTORY}/${usersFileOf(this.engine)}`, Buffer.from(users), false)
  }

  /** Returns the reason if the upstreams cannot be taken. */
  async #take(registry: string, all: readonly Upstream[], files: readonly string[]): Promise<string | undefined> {
    const file = files[0] ?? "the engine's configuration"
    if (registry !== ALL && !isOwnName(registry.replace(/\/.*/, ''))) return 'the agent does not know a registry by this name'
    if (all.length > MAX_UPSTREAMS) return `${file} names more than ${MAX_UPSTREAMS} hosts for it`
    if (all.length === 0) return `${file} allows no host to be asked for it`
    const local = all.find(({ url }) => url !== undefined && isLocalHost(new URL(url).host))
    if (local !== undefined) return `${file} takes its images from ${local.url}, which is another registry on each machine`
    if (this.obstacle !== undefined) {
      const settings = this.#proxy === undefined ? `${file} has settings for it` : 'the engine has proxy settings'
      return isPlain(all) && this.#proxy === undefined ? this.#followedByAgent(registry) : `${settings}, and ${this.obstacle}`
    }
    // The agent lacks the engine's logins, so an upstream that needs one may tell it that an image is missing. The engine must then ask
    // that upstream itself before any later one is tried, so the agent's list ends there.
    const last = all.findIndex(({ hasLogin }) => hasLogin === true)
    const asked = last < 0 ? all : all.filter((one, at) => at <= last || isSamePlace(one, all[last]))
    const paths = asked.flatMap(({ ca = [], client = [] }) => [...ca, ...client.flatMap(({ cert, key }) => [cert, key ?? cert])])
    const copies = new Map<string, Buffer>()
    for (const path of paths) {
      const bytes = await this.#draft.machine.read(path).catch((error: unknown) => {
        if (!(error instanceof EngineFailure)) throw error
      })
      if (bytes === undefined) return `its certificate ${path} cannot be read`
      copies.set(this.#copyOf(path), bytes)
    }
    for (const [path, bytes] of copies) this.#copies.set(path, bytes)
    const upstreams = asked.map((one) => this.#withCopies(one))
    const [first] = upstreams
    // If the only upstream is the registry itself, the entry gets no list, so that upstreams that the operator has given the agent still
    // apply.
    const isItself = upstreams.length === 1 && first?.url === undefined && first?.capabilities === undefined
    this.#entries.set(registry, { settings: isItself ? { ...first } : { upstreams }, files: [...files, ...paths] })
    return undefined
  }

  /**
   * A user's engine might not use the machine-wide settings that root has handed to the agent. If the agent would follow those settings for
   * this registry, this returns the reason to leave the registry out.
   */
  async #followedByAgent(registry: string): Promise<string | undefined> {
    const { machine } = this.#draft
    const path = `${ENGINE_SETTINGS_DIRECTORY}/${this.engine}.json`
    if (machine.userConfig === undefined || !machine.isReadable(path)) return undefined
    const entries = Object.entries(asRecord(asRecord(parseJson(String(await machine.read(path))))['registries']))
    const isMeant = (key: string): boolean => registry === ALL || key === ALL || isWithin(key, registry) || isWithin(registry, key)
    const isMoved = entries.some(([key, entry]) => isMeant(key) && asRecord(entry)['upstreams'] !== undefined)
    return isMoved ? `the agent takes its images from the upstreams in ${path}, which your own files do not have` : undefined
  }

  #withCopies({ hasLogin: _hasLogin, ca, client, ...rest }: Upstream): UpstreamSettings {
    const pairs = client?.map(({ cert, key }) => ({ cert: this.#copyOf(cert), key: key === undefined ? undefined : this.#copyOf(key) }))
    return { ...rest, ca: ca?.map((path) => this.#copyOf(path)), client: pairs }
  }

  /** The path of a certificate's copy. Many directories have a `ca.crt`, so the name begins with a hash of the original's path. */
  #copyOf(path: string): string {
    return `${this.engine}/${digestOf(Buffer.from(path)).slice(0, 12)}-${basename(path)}`
  }

  async #inputsOf(files: readonly string[]): Promise<SettingsInput[] | undefined> {
    const inputs: SettingsInput[] = []
    for (const path of new Set(files)) {
      const bytes = await this.#draft.bytes(path)
      inputs.push({ path, sha256: bytes === undefined ? null : digestOf(bytes), bytes: bytes?.length })
    }
    return inputs.length === 0 ? undefined : inputs
  }
}

function isSamePlace(a: Upstream, b: Upstream | undefined): boolean {
  return a.url?.replace(/^https?/, '') === b?.url?.replace(/^https?/, '') && a.prefix === b?.prefix
}
