/**
 * k3s and RKE2. At each start they write the hosts files of their own containerd anew, from `registries.yaml` (getHostConfigs in k3s's
 * pkg/agent/containerd/config.go). A registry gets a file of its own if it has endpoints or is in `configs`. All others use that of `*`.
 */
import { parse } from 'yaml'
import type { ProxyVariables } from '../../core/lib/mirror/registry-settings.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'
import { snapshotterIn } from '../containerd/settings.ts'
import type { Draft } from '../draft.ts'
import { type Access, type Action, Engine, type PullCommand, type Way, type Wish, type Installation } from '../engine.ts'
import { upstreamsOf } from '../endpoint-upstreams.ts'
import { proxyIn } from '../handover/service-files.ts'
import type { Upstreams } from '../handover/upstreams.ts'
import { flagValues, type Machine } from '../machine.ts'
import { ALL, DOCKER_HUB, isLocalHost, LOCAL_REASON, withoutSlash, type Image, type Mirror } from '../image-names.ts'
import { Toml } from '../toml.ts'
import { addEndpoints, readRegistries, type Registries } from './registries-yaml.ts'

export const K3S_SOCKET = '/run/k3s/containerd/containerd.sock'

const NO_DEFAULT = 'disable-default-registry-endpoint'

/** Options of the service that give a new entry a side effect, each with its note. */
const SIDE_EFFECTS: Readonly<Record<string, string>> = {
  [NO_DEFAULT]: 'a registry with an entry is not asked after its mirrors, so its pulls fail while the agent is stopped',
  'embedded-registry':
    'that registry gives all images of a registry with an entry to every node, without a secret. It also takes port ' +
    '5001: give the agent and setup another --mirror',
}

interface Found extends Installation {
  readonly distribution: 'k3s' | 'rke2'
}

export async function findK3s(machine: Machine, named: string | undefined): Promise<Engine | undefined> {
  for (const distribution of ['k3s', 'rke2'] as const) {
    const folder = `/etc/rancher/${distribution}`
    const running = (await machine.processes(distribution)).at(0)
    const isThere = running !== undefined || machine.program(distribution) !== undefined || machine.isDirectory(folder)
    if (!isThere && (named === undefined || distribution === 'rke2')) continue
    const config = named ?? flagValues(running?.args ?? [], '--private-registry').at(-1) ?? (await configuredFile(machine, folder))
    return new K3s('k3s', distribution === 'k3s' ? 'k3s' : 'RKE2', { machine, config, running, distribution })
  }
  return undefined
}

/** The registries file that the service's configuration names, or the default one. */
async function configuredFile(machine: Machine, folder: string): Promise<string> {
  const text = (await machine.read(`${folder}/config.yaml`))?.toString('utf8') ?? ''
  let settings: unknown
  try {
    settings = parse(text)
  } catch {
    settings = undefined // k3s does not start with invalid YAML either, and reports the error itself
  }
  const named = asRecord(settings)['private-registry']
  return typeof named === 'string' ? named : `${folder}/registries.yaml`
}

class K3s extends Engine<Found> {
  async plan(draft: Draft, { mirror, registries: wished, handover }: Wish): Promise<readonly string[]> {
    const text = (await draft.text(this.config)) ?? ''
    const registries = await this.#read(draft)
    const { endpoints, configs } = registries
    const options = await this.#sideEffects()
    const isAll = wished.includes(ALL)
    // The entry `*` does not cover a registry that has its own entry or a login. A key of `configs` may also be the URL of an endpoint.
    const known = (isAll ? Object.keys({ ...endpoints, ...configs }) : []).filter((host) => !isLocalHost(host) && !host.includes('/'))
    // If the user has settings for `*`, giving a registry its own entry would stop those settings from applying to it.
    const hasDefaults = ALL in configs || (endpoints[ALL] ?? []).some((url) => url !== mirror.url)
    const wanted: string[] = []
    for (const host of new Set([...wished, ...known])) {
      if (hasDefaults && host !== ALL && !hasOwnFile(registries, host)) {
        if (!isAll) handover.leaveOut(host, `${this.config} has settings for "*" that cover it: "*" gets the entry without --registry`)
        continue
      }
      const [effect] = (endpoints[host] ?? []).length > 0 ? [] : options.values()
      // k3s keeps the registry itself as the last endpoint wherever `configs` names it.
      const upstreams = effect ?? this.#upstreams(registries, host, mirror, !options.has(NO_DEFAULT) || host in configs)
      if ((await handover.offer(host, upstreams, [this.config])) && endpoints[host]?.includes(mirror.url) !== true) wanted.push(host)
    }
    if (wanted.length === 0) await draft.share(this.config)
    else await draft.change(this.config, addEndpoints(this.config, text, wanted, mirror.url))
    return [...options.values()].filter((note) => ![...handover.leftOut.values()].includes(note))
  }

  async proxy(): Promise<ProxyVariables | undefined> {
    return proxyIn(await this.variables(await this.#service()), 'CONTAINERD_')
  }

  async afterChange(files: readonly string[]): Promise<Action | undefined> {
    return files.includes(this.config) ? await this.#restart(`${this.title} reads it only at its start; pods go on running`) : undefined
  }

  async registries(draft: Draft): Promise<readonly string[]> {
    const { endpoints, configs } = await this.#read(draft)
    return Object.keys({ ...endpoints, ...configs }).filter((host) => !host.includes('/'))
  }

  async way(draft: Draft, { host }: Image): Promise<Way> {
    const registries = await this.#read(draft)
    if (host in registries.rewrites && (registries.endpoints[host] ?? []).length < 2)
      return { mirrors: [], file: this.config, reason: `the names of ${host} are rewritten there` }
    const mirrors = registries.endpoints[hasOwnFile(registries, host) ? host : ALL] ?? []
    return { mirrors: mirrors.map(withoutSlash), file: this.config }
  }

  async stale(): Promise<Action | undefined> {
    return this.isOlderThan([this.config]) ? this.#restart(`${this.config} was changed after ${this.title} was started`) : undefined
  }

  async pull(_draft: Draft, { reference }: Image): Promise<PullCommand | undefined> {
    if (this.found.machine.program(this.found.distribution) === undefined) return undefined
    if (this.found.distribution === 'k3s') return { program: 'k3s', args: ['crictl', 'pull', reference] }
    return { program: '/var/lib/rancher/rke2/bin/crictl', args: ['--runtime-endpoint', `unix://${K3S_SOCKET}`, 'pull', reference] }
  }

  async access(draft: Draft): Promise<Access> {
    const { machine, distribution } = this.found
    const config = `/var/lib/rancher/${distribution}/agent/etc/containerd/config.toml`
    const text = machine.isReadable(config) ? await draft.text(config) : undefined
    const client = distribution === 'k3s' ? (['k3s', 'ctr'] as const) : (['/var/lib/rancher/rke2/bin/ctr'] as const)
    return { client, socket: K3S_SOCKET, kubernetes: { snapshotter: snapshotterIn([new Toml(config, text ?? '')]) } }
  }

  #read(draft: Draft): Promise<Registries> {
    return draft.parse(this.config, (text) => readRegistries(this.config, text))
  }

  #upstreams({ endpoints, configs, rewrites }: Registries, host: string, mirror: Mirror, asksRegistry: boolean): Upstreams {
    if (isLocalHost(host)) return LOCAL_REASON
    const names = rewrites[host]
    // When k3s rewrites image names, it asks the mirror for the new names, as it does every endpoint. The registry itself knows only the
    // old names, so the agent cannot ask it.
    const upstreams = upstreamsOf(host, endpoints[host] ?? [], mirror, { configs, asksRegistry: asksRegistry && names === undefined })
    // For Docker Hub, every rewritten name must have a slash, because the agent would put any other name into `library`.
    const isKept = upstreams.length > 0 && ((host !== DOCKER_HUB && host !== ALL) || names?.every((name) => name.includes('/')) === true)
    return names === undefined || isKept ? upstreams : `${this.config} rewrites its names in a way that the agent cannot follow`
  }

  /** The note for each option that is set. It looks into the service's files, because the process hides its arguments. */
  async #sideEffects(): Promise<Map<string, string>> {
    const config = `/etc/rancher/${this.found.distribution}/config.yaml`
    const dropIns = (await this.found.machine.list(`${config}.d`)).map((name) => `${config}.d/${name}`)
    const units = ['', '-agent', '-server'].map((role) => `/etc/systemd/system/${this.found.distribution}${role}.service`)
    const notes = new Map<string, string>()
    for (const file of [config, ...dropIns, ...units]) {
      const text = this.found.machine.isDirectory(file) ? '' : ((await this.found.machine.read(file))?.toString('utf8') ?? '')
      for (const [option, note] of Object.entries(SIDE_EFFECTS)) {
        if (new RegExp(`^[^#\\n]*${option}(?!["']?\\s*[:=]\\s*["']?false)`, 'm').test(text))
          notes.set(option, `${file} sets ${option}: ${note}`)
      }
    }
    return notes
  }

  async #restart(reason: string): Promise<Action> {
    return this.serviceAction('restart', await this.#service(), reason)
  }

  async #service(): Promise<string> {
    const { machine, distribution, running } = this.found
    const unit = `/etc/systemd/system/${distribution}-agent.service`
    const isAgent = running === undefined ? (await machine.read(unit)) !== undefined : running.args[1] === 'agent'
    return isAgent ? `${distribution}-agent` : distribution === 'rke2' ? 'rke2-server' : 'k3s'
  }
}

function hasOwnFile({ endpoints, configs }: Registries, host: string): boolean {
  return (endpoints[host] ?? []).length > 0 || host in configs
}
