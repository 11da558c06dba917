/** Podman and CRI-O, which read the same files. Both need each registry to be named: there is no entry for all. */
import type { ProxyVariables } from '../../core/lib/mirror/registry-settings.ts'
import { asStrings } from '../../core/lib/unknown-values.ts'
import type { Draft } from '../draft.ts'
import { type Access, type Action, Engine, type PullCommand, type Way, type Wish, type Installation } from '../engine.ts'
import { proxyIn } from '../handover/service-files.ts'
import { flagValues, isAtLeast, type Machine } from '../machine.ts'
import { COMMON_REGISTRIES, isLocalHost, type Image } from '../image-names.ts'
import { variablesIn } from '../processes.ts'
import { Toml } from '../toml.ts'
import { addressOf, isMirroredByDefault, PACKAGE_FOLDER, planMirrors, SYSTEM_FOLDER, type Places } from './mirror-plan.ts'
import { hostIn } from './places.ts'
import { configFiles, hiddenTable, readRegistries, registryFor } from './registries.ts'
import { namesIn, textOf } from './user-files.ts'

const OWN_FILE = 'polycast.conf'

export async function findPodman(machine: Machine, named: string | undefined): Promise<Engine | undefined> {
  const config = named ?? (machine.root === '/' ? process.env['CONTAINERS_REGISTRIES_CONF'] : undefined)
  if (named === undefined && machine.program('podman') === undefined) return undefined
  const version = await machine.version('podman')
  const places = await placesOf(machine, config, isAtLeast(version ?? [5], 6))
  return new LibraryEngine('podman', 'podman', { machine, config: places.main, version, places })
}

export async function findCrio(machine: Machine, named: string | undefined): Promise<Engine | undefined> {
  const running = (await machine.processes('crio')).at(0)
  const isThere = named !== undefined || running !== undefined || machine.program('crio') !== undefined
  if (!isThere) return undefined
  const config = named ?? flagValues(running?.args ?? [], '--registries-conf').at(-1)
  const places = await placesOf(machine, config, false)
  return new LibraryEngine('crio', 'CRI-O', { machine, config: places.main, version: await machine.version('crio'), running, places })
}

async function placesOf(machine: Machine, config: string | undefined, isMerged: boolean): Promise<Places> {
  // Whether a drop-in directory is read beside an explicit file depends on the version, so none is relied on.
  if (config !== undefined) return { main: config, folders: [], isMerged, own: config }
  const system = `${SYSTEM_FOLDER}/registries.conf`
  const user = `${machine.userConfig ?? '/root/.config'}/containers/registries.conf`
  const hasUserFile = (await machine.read(user)) !== undefined
  const own = `${machine.userConfig === undefined ? system : user}.d/${OWN_FILE}`
  if (isMerged) {
    const main = hasUserFile ? user : (await machine.read(system)) === undefined ? `${PACKAGE_FOLDER}/registries.conf` : system
    const special = machine.userConfig === undefined ? ['rootful.conf.d'] : [`rootless.conf.d/${process.getuid?.()}`, 'rootless.conf.d']
    const shared = [SYSTEM_FOLDER, PACKAGE_FOLDER].flatMap((folder) => [...special, 'conf.d'].map((name) => `${folder}/registries.${name}`))
    return { main, folders: [`${user}.d`, ...shared], isMerged, own }
  }
  // A user's own file replaces the machine's file and its drop-in directory.
  if (hasUserFile) return { main: user, folders: [`${user}.d`], isMerged, own: `${user}.d/${OWN_FILE}` }
  return { main: system, folders: [`${system}.d`, `${user}.d`], isMerged, own }
}

class LibraryEngine extends Engine<Installation & { readonly places: Places }> {
  plan(draft: Draft, wish: Wish): Promise<readonly string[]> {
    return planMirrors(draft, this.found.places, wish)
  }

  /** Podman uses the proxy variables of the user who runs it, and falls back on those in `containers.conf`. */
  async proxy(): Promise<ProxyVariables | undefined> {
    if (this.name === 'crio') return proxyIn(await this.variables('crio'))
    const { machine } = this.found
    const main = `${SYSTEM_FOLDER}/containers.conf`
    const words: string[] = []
    for (const path of [main, ...(await namesIn(machine, `${main}.d`, '.conf'))])
      words.push(...asStrings(new Toml(path, await textOf(machine, path)).at('engine', 'env')))
    // This process's variables count only for root. Another user's setup cannot hand a proxy over, and that user's agent has the same
    // variables anyway.
    return proxyIn({ ...variablesIn(words), ...(machine.root === '/' && machine.userConfig === undefined ? process.env : {}) })
  }

  async afterChange(files: readonly string[]): Promise<Action | undefined> {
    if (this.name === 'podman' || files.length === 0) return undefined
    return this.#restart('CRI-O keeps its registries in memory; containers go on running')
  }

  async registries(draft: Draft): Promise<readonly string[]> {
    const { registries, searched } = await readRegistries(draft, await configFiles(draft, this.found.places))
    const tables = registries.filter((table) => isMirroredByDefault(table) && (!table.isBlocked || table.mirrors.length > 0))
    return [...searched, ...tables.map(({ prefix }) => prefix)]
  }

  async way(draft: Draft, { host, repository, reference }: Image): Promise<Way> {
    const { registries } = await readRegistries(draft, await configFiles(draft, this.found.places))
    const registry = registryFor(registries, `${host}/${repository}`)
    const remedy = `polycast image setup${COMMON_REGISTRIES.includes(host) ? '' : ` --registry ${host}`}`
    if (registry === undefined) return { mirrors: [], file: this.config, reason: 'no file names this registry', remedy }
    const { path, prefix, mirrors } = registry
    if (registry.isBlocked && mirrors.length === 0)
      return { mirrors: [], file: path, reason: `${prefix} is blocked there`, remedy: `remove "blocked" from ${path}` }
    const isByDigest = reference.includes('@')
    if (registry.isByDigestOnly && !isByDigest) {
      const reason = `${prefix} has mirror-by-digest-only there: tags go past mirrors`
      return { mirrors: [], file: path, reason, remedy: `remove that line from ${path}` }
    }
    // The path after the address names the registry; strip it.
    const tail = addressOf({ address: '' }, prefix)
    const asked = mirrors.filter((one) => !(isByDigest ? one.isByTagOnly : one.isByDigestOnly))
    const addresses = asked.map(({ location }) => (location.endsWith(tail) ? location.slice(0, -tail.length) : location))
    const way = { mirrors: addresses.map((address) => `http://${address}`), file: path }
    if (mirrors.every((one) => asked.includes(one) || !isLocalHost(hostIn(one.location)))) return way
    const reason = `a mirror of ${prefix} has pull-from-mirror there: ${isByDigest ? 'digests' : 'tags'} go past it`
    return { ...way, reason, remedy: `remove that line from ${path}` }
  }

  async stale(draft: Draft): Promise<Action | undefined> {
    const { places } = this.found
    const files = await configFiles(draft, places)
    const hidden = places.own === places.main ? undefined : await hiddenTable(draft, files, places.own)
    if (hidden !== undefined)
      return { command: 'polycast image setup', reason: `${places.own} hides the newer settings for ${hidden.prefix} in ${hidden.path}` }
    if (this.name === 'podman') return undefined
    return this.isOlderThan(files) ? this.#restart('files with registries were changed after CRI-O was started') : undefined
  }

  async pull(_draft: Draft, { reference }: Image): Promise<PullCommand | undefined> {
    const program = this.name === 'podman' ? 'podman' : 'crictl'
    if (this.found.machine.program(program) === undefined) return undefined
    const endpoint = program === 'crictl' ? ['--runtime-endpoint', 'unix:///run/crio/crio.sock'] : []
    return { program, args: [...endpoint, 'pull', reference] }
  }

  /** CRI-O has no command that loads an image, but it shares its store with the podman of root. */
  async access(): Promise<Access> {
    return { client: ['podman'] }
  }

  /** Asks for a restart. SIGHUP would work too, but CRI-O does not show whether it got one, so `stale` would keep asking for it. */
  #restart(reason: string): Action {
    return this.serviceAction('restart', 'crio', reason)
  }
}
