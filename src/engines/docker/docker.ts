/**
 * Docker. Its image store decides how it can be told of a mirror:
 *
 *  - Its own store asks the mirrors of `registry-mirrors` in daemon.json, for Docker Hub only. It reloads them on SIGHUP.
 *  - containerd's image store, the default of new installations since 29, reads hosts files for any registry at each pull (moby's
 *    daemon/hosts.go, since 28). A registry's settings in daemon.json or in flags (mirrors, insecure) count only while its hosts file
 *    names no other host. So a hosts file that is created here repeats them.
 */
import { BlockList, isIP } from 'node:net'
import type { ProxyVariables } from '../../core/lib/mirror/registry-settings.ts'
import { asRecord, asStrings } from '../../core/lib/unknown-values.ts'
import { Draft } from '../draft.ts'
import { type Access, type Action, Engine, type PullCommand, type Way, type Wish, type Installation } from '../engine.ts'
import { proxyIn, serviceWords } from '../handover/service-files.ts'
import { addressAt, certificatesIn, type Upstream, type Upstreams } from '../handover/upstreams.ts'
import { directoryOf, hostsWithDirectories, MARK, mirrorsFor, planHosts, type Further } from '../hosts-files.ts'
import { Json } from '../json.ts'
import { flagValues, isAtLeast, versionIn, type Machine } from '../machine.ts'
import type { Process } from '../processes.ts'
import { ALL, COMMON_REGISTRIES, DOCKER_HUB, isLocalHost, withoutSlash, type Image, type Mirror } from '../image-names.ts'
import { askDaemon, type DaemonInfo } from './daemon.ts'

export const DOCKER_SOCKET = '/run/docker.sock'
/** The directories of docker's own stores. If one is not empty, docker 29 keeps using it. */
const OLD_STORES = ['overlay2', 'fuse-overlayfs', 'btrfs', 'zfs', 'vfs']

export async function findDocker(machine: Machine, named: string | undefined): Promise<Engine | undefined> {
  const ownSocket = `${process.env['XDG_RUNTIME_DIR'] ?? ''}/docker.sock`
  // For a user other than root, the system's docker is used too, unless that user runs a rootless one.
  const isOwn = machine.userConfig !== undefined && machine.changedAt(ownSocket) !== undefined
  const folder = isOwn ? `${machine.userConfig}/docker` : '/etc/docker'
  const running = (await machine.processes('dockerd')).at(0)
  const config = named ?? flagValues(running?.args ?? [], '--config-file').at(-1) ?? `${folder}/daemon.json`
  const isThere =
    named !== undefined || running !== undefined || machine.program('dockerd') !== undefined || (await machine.read(config)) !== undefined
  if (!isThere) return undefined
  const settings = new Json(config, (await new Draft(machine).text(config)) ?? '').value
  const socket = socketOf(settings['hosts'], running) ?? (isOwn ? ownSocket : DOCKER_SOCKET)
  const info = await askDaemon(machine.at(socket))
  const version = versionIn(info?.version) ?? (await machine.version('dockerd'))
  const flags = running?.args ?? (await serviceWords(machine, 'docker'))
  const certificates = `${folder}/certs.d`
  return new Docker('docker', 'docker', { machine, config, certificates, socket, running, info, version, settings, flags })
}

interface Found extends Installation {
  readonly certificates: string
  readonly socket: string
  readonly info: DaemonInfo | undefined
  readonly settings: Readonly<Record<string, unknown>>
  /** The arguments of the daemon, or the words of its service's files if it does not run. */
  readonly flags: readonly string[]
}

class Docker extends Engine<Found> {
  async plan(draft: Draft, wish: Wish): Promise<readonly string[]> {
    if (await this.#readsHostsFiles()) return await this.#planHosts(draft, wish)
    const notes: string[] = []
    const others = wish.registries.filter((host) => host !== ALL && host !== DOCKER_HUB)
    if (others.length > 0 || wish.registries.includes(ALL)) {
      const which = others.length > 0 ? others.join(', ') : 'other registries'
      notes.push(
        `with its own image store docker asks mirrors for Docker Hub alone, not for ${which}; for those: ${this.#wayToHostsFiles()}`,
      )
    }
    if (!wish.registries.includes(ALL) && !wish.registries.includes(DOCKER_HUB)) return notes
    const { mirror, handover } = wish
    if (this.#flagged('--registry-mirror').length > 0) {
      const reason = `docker is started with --registry-mirror, and would not start with mirrors in ${this.config} too`
      handover.leaveOut(DOCKER_HUB, `${reason}: move that flag's value into "registry-mirrors" there, and run this again`)
      return notes
    }
    const json = await this.#json(draft)
    if (!(await handover.offer(DOCKER_HUB, await this.#hubUpstreams(draft, json, mirror), [this.config]))) return notes
    if (mirrorsOf(json).includes(mirror.url)) await draft.share(this.config)
    else await draft.change(this.config, [json.addFirst('registry-mirrors', mirror.url)])
    return notes
  }

  /** Docker's proxy settings. A flag overrides daemon.json, which overrides the environment. */
  async proxy(): Promise<ProxyVariables | undefined> {
    const variables = { ...(await this.variables('docker')) }
    for (const name of ['http-proxy', 'https-proxy', 'no-proxy']) {
      const value = flagValues(this.found.flags, `--${name}`).at(-1) ?? asRecord(this.found.settings['proxies'])[name]
      if (typeof value === 'string' && value !== '') variables[name.replace('-', '_').toUpperCase()] = value
    }
    return proxyIn(variables)
  }

  async afterChange(files: readonly string[]): Promise<Action | undefined> {
    return files.includes(this.config) ? this.#reload('docker loads new mirrors only on a reload; containers go on running') : undefined
  }

  async registries(draft: Draft): Promise<readonly string[]> {
    // If a whole network is listed as insecure, setup covers only the common registries and those that the user names.
    const hasNetwork = this.#insecure(await this.#json(draft)).some((host) => host.includes('/'))
    return !hasNetwork && (await this.#readsHostsFiles()) ? hostsWithDirectories(draft, [this.found.certificates]) : []
  }

  async way(draft: Draft, { host }: Image): Promise<Way> {
    const json = await this.#json(draft)
    const legacy = host === DOCKER_HUB ? mirrorsOf(json) : []
    if (await this.#readsHostsFiles()) {
      const found = await mirrorsFor(draft, [this.found.certificates], host)
      return found.mirrors.length > 0 || legacy.length === 0 ? found : { mirrors: legacy, file: this.config }
    }
    if (host === DOCKER_HUB) return { mirrors: legacy, file: this.config }
    const reason = "docker's own image store asks mirrors for Docker Hub alone"
    return { mirrors: [], file: this.config, reason, remedy: this.#wayToHostsFiles(), isLimit: true }
  }

  async stale(draft: Draft): Promise<Action | undefined> {
    const { info } = this.found
    if (await this.#readsHostsFiles()) return this.#hiddenSetting(draft)
    const isStale =
      info === undefined ? this.isOlderThan([this.config]) : mirrorsOf(await this.#json(draft)).some((url) => !info.mirrors.includes(url))
    return isStale ? this.#reload(`${this.config} has mirrors that docker has not loaded yet`) : undefined
  }

  async pull(_draft: Draft, { reference }: Image): Promise<PullCommand | undefined> {
    if (this.found.machine.program('docker') === undefined) return undefined
    return { program: 'docker', args: ['--host', `unix://${this.found.socket}`, 'pull', reference] }
  }

  /** The usual socket is not passed on, so that the client finds it by itself or follows the user's docker context. */
  async access(): Promise<Access> {
    const { socket } = this.found
    return { client: ['docker'], socket: socket.endsWith(DOCKER_SOCKET) ? undefined : socket }
  }

  /** The mirrors after ours and then Docker Hub, as docker's own store asks them. */
  async #hubUpstreams(draft: Draft, json: Json, mirror: Mirror): Promise<Upstreams> {
    const mirrors = mirrorsOf(json)
    const upstreams: Upstream[] = []
    for (const url of mirrors.slice(mirrors.indexOf(mirror.url) + 1)) {
      const root = URL.parse(`${url}/v2`)
      const place = root === null ? undefined : addressAt(root, DOCKER_HUB)
      if (root === null || place === undefined) return `its mirror ${url} is no address that the agent can ask`
      const certificates = await certificatesIn(draft, `${this.found.certificates}/${root.host}`)
      const verify = isInsecure(url, this.#insecure(json)) ? false : undefined
      upstreams.push({ ...place, ...certificates, verify, credentials: true })
    }
    return [...upstreams, {}]
  }

  async #planHosts(draft: Draft, wish: Wish): Promise<string[]> {
    const json = await this.#json(draft)
    const insecure = this.#insecure(json)
    const networks = insecure.filter((host) => host.includes('/'))
    const isAll = wish.registries.includes(ALL)
    const named = wish.registries.filter((host) => host !== ALL)
    const further = new Map<string, Further>()
    for (const host of [...insecure.filter((one) => !networks.includes(one)), ...named.filter((one) => isInsecure(one, networks))]) {
      // Docker asks an insecure registry by HTTPS without verification, then by HTTP. These lines do the same.
      further.set(host, { top: [`server = ${JSON.stringify(`http://${host}`)}`, 'skip_verify = true'], mirrors: [] })
    }
    const mirrors = this.#mirrors(json).map((url) => ({ url, isInsecure: isInsecure(url, insecure) }))
    if (mirrors.length > 0) further.set(DOCKER_HUB, { top: [], mirrors })
    const meant = new Map([...further].filter(([host]) => isAll || named.includes(host)))
    const reader = { roots: [this.found.certificates], further: meant }
    const notes = meant.has(DOCKER_HUB) ? [`docker's mirrors are repeated in the hosts file of ${DOCKER_HUB}, which overrides them`] : []
    if (!isAll) return [...notes, ...(await planHosts(draft, reader, wish))]
    if (networks.length === 0) {
      notes.push('a mirror or an insecure registry that you give docker later counts only after another run of this command')
      return [...notes, ...(await planHosts(draft, reader, wish))]
    }
    notes.push(
      `insecure-registries has a network (${networks.join(', ')}), whose registries an entry for all would make ` +
        `secure: only ${COMMON_REGISTRIES.join(', ')} and named ones get it; name others with --registry`,
    )
    return [...notes, ...(await planHosts(draft, reader, { ...wish, registries: [...COMMON_REGISTRIES, ...named] }))]
  }

  /** The action that is due if the hosts file for all registries hides a setting that docker got after setup. */
  async #hiddenSetting(draft: Draft): Promise<Action | undefined> {
    const json = await this.#json(draft)
    const hosts = [...this.#insecure(json), ...(this.#mirrors(json).length > 0 ? [DOCKER_HUB] : [])]
    for (const host of hosts) {
      const directory = await directoryOf(draft, [this.found.certificates], host)
      const file = `${directory}/hosts.toml`
      if (directory?.endsWith('/_default') === true && (await draft.text(file))?.startsWith(MARK) === true)
        return { command: 'polycast image setup', reason: `${file} hides docker's setting for ${host}` }
    }
    return undefined
  }

  /** The mirrors of Docker Hub, from the file and from flags. */
  #mirrors(json: Json): string[] {
    return [...new Set([...mirrorsOf(json), ...this.#flagged('--registry-mirror').map(withoutSlash)])]
  }

  /** The insecure registries and networks, from the file, from flags and from the daemon. Those on loopback need no setting. */
  #insecure(json: Json): string[] {
    const all = [
      ...asStrings(json.value['insecure-registries']),
      ...this.#flagged('--insecure-registry'),
      ...(this.found.info?.insecure ?? []),
    ]
    const bare = all.map((one) => withoutSlash(one.replace(/^https?:\/\//i, '')))
    return [...new Set(bare)].filter((one) => (!isLocalHost(one.replace(/\/\d+$/, '')) && one !== '::1/128') || one === '0.0.0.0/0')
  }

  #flagged(name: string): string[] {
    return flagValues(this.found.flags, name)
  }

  /** Whether docker reads hosts files. If the daemon does not answer, this applies the rules by which docker decides at its start. */
  async #readsHostsFiles(): Promise<boolean> {
    const { info, version, settings, machine } = this.found
    if (version !== undefined && !isAtLeast(version, 28)) return false
    if (info !== undefined) return info.hasContainerdStore
    const chosen = asRecord(settings['features'])['containerd-snapshotter']
    if (typeof chosen === 'boolean') return chosen
    if (version === undefined || !isAtLeast(version, 29)) return false
    if (OLD_STORES.some((store) => store === settings['storage-driver']) || settings['userns-remap'] !== undefined) return false
    const data = typeof settings['data-root'] === 'string' ? settings['data-root'] : '/var/lib/docker'
    const left = await Promise.all(OLD_STORES.map((store) => machine.list(`${data}/${store}`)))
    return left.every((names) => names.length === 0)
  }

  /** Advice for a user who wants the mirror for registries other than Docker Hub. */
  #wayToHostsFiles(): string {
    const { version } = this.found
    const update = version === undefined || isAtLeast(version, 28) ? '' : 'update docker to 28 or newer, '
    return (
      `${update}set "features": {"containerd-snapshotter": true} in ${this.config} and restart docker (its images have ` +
      'to be pulled anew), then: polycast image setup'
    )
  }

  #json(draft: Draft): Promise<Json> {
    return draft.parse(this.config, (text) => new Json(this.config, text))
  }

  #reload(reason: string): Action {
    return this.serviceAction('reload', 'docker', reason)
  }
}

/** Whether a host, or that of a URL, is in a list of hosts and networks. */
function isInsecure(address: string, list: readonly string[]): boolean {
  const host = address.replace(/^https?:\/\//, '').replace(/\/.*/, '')
  const ip = host.replace(/:\d+$/, '').replaceAll(/[[\]]/g, '')
  const family = isIP(ip) === 6 ? 'ipv6' : 'ipv4'
  const networks = new BlockList()
  for (const [, base = '', bits] of list.map((one) => /^(.+)\/(\d+)$/.exec(one) ?? [])) {
    if (isIP(ip) !== 0 && isIP(base) === isIP(ip)) networks.addSubnet(base, Number(bits), family)
  }
  return list.includes(host) || (isIP(ip) !== 0 && networks.check(ip, family))
}

function mirrorsOf({ value }: Json): string[] {
  return asStrings(value['registry-mirrors']).map(withoutSlash)
}

function socketOf(hosts: unknown, running: Process | undefined): string | undefined {
  const all = [...flagValues(running?.args ?? [], '-H', '--host'), ...asStrings(hosts)]
  return all.find((host) => host.startsWith('unix://'))?.slice('unix://'.length)
}
