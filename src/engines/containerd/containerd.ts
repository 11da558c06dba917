/** containerd, as Kubernetes and nerdctl use it. */
import type { ProxyVariables } from '../../core/lib/mirror/registry-settings.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'
import { Draft } from '../draft.ts'
import { type Access, type Action, Engine, type Installation, type PullCommand, type Way, type Wish } from '../engine.ts'
import { proxyIn } from '../handover/service-files.ts'
import { hostsWithDirectories, mirrorsFor, planHosts, redirectingFile } from '../hosts-files.ts'
import { flagValues, isAtLeast, type Machine } from '../machine.ts'
import { withoutSlash, type Image } from '../image-names.ts'
import type { Process } from '../processes.ts'
import { k0sOf, microk8sOf, PLAIN, TALOS, type Distribution } from './distributions.ts'
import { addEndpoints, setConfigPath } from './registry-table.ts'
import { readSettings, snapshotterIn, type Settings } from './settings.ts'

/** Programs that start and configure a containerd of their own, and the paths in which they keep its configuration. */
const OWNERS = new Set(['k3s', 'rke2', 'dockerd'])
const OWNED = /\/(?:rancher|docker)\//

/** Finds the containerd that Kubernetes uses, if the machine has several. */
export async function findContainerd(machine: Machine, named: string | undefined): Promise<Engine | undefined> {
  const special = [await k0sOf(machine), microk8sOf(machine), TALOS]
  const distributionAt = (config: string): Distribution =>
    special.find((one) => one.config === config || (config.includes('/microk8s/') && one.config.includes('/microk8s/'))) ?? {
      ...PLAIN,
      config,
    }
  const hasOwn = machine.program(PLAIN.program) !== undefined || machine.isFile(PLAIN.config)
  const processes = (await machine.processes('containerd'))
    .filter((one) => !OWNERS.has(one.parent) && !OWNED.test(configOf(one) ?? ''))
    // The containerd of k3s may hide its arguments.
    .filter((one) => one.args.length > 1 || hasOwn || (!machine.isDirectory('/etc/rancher') && machine.program('k3s') === undefined))
    .map((running) => ({ running, distribution: distributionAt(configOf(running) ?? PLAIN.config) }))
  const started = processes.find(({ distribution }) => special.includes(distribution)) ?? processes[0]
  const installed = special.find(({ config }) => machine.isFile(config)) ?? (hasOwn ? PLAIN : undefined)
  const distribution = named === undefined ? (started?.distribution ?? installed) : distributionAt(named)
  if (distribution === undefined) return undefined
  const { config, label, program } = distribution
  const running = (processes.find((one) => one.distribution.config === config) ?? started)?.running
  // Before k0s has started once, there is no containerd program to ask for its version. The version of the configuration file that k0s
  // writes shows whether it is containerd 2.
  const isSecond = distribution.dropIns !== undefined && /^version = [3-9]/m.test((await machine.read(config))?.toString('utf8') ?? '')
  const version = (await machine.version(program)) ?? (isSecond ? [2] : undefined)
  return new Containerd('containerd', label, { machine, config, running, version, distribution })
}

function configOf({ args }: Process): string | undefined {
  return flagValues(args, '-c', '--config').at(-1)
}

class Containerd extends Engine<Installation & { readonly distribution: Distribution }> {
  async plan(draft: Draft, wish: Wish): Promise<readonly string[]> {
    const settings = await this.#settings(draft)
    const { version, distribution } = this.found
    const { hosts, dropIns } = distribution
    const reader = {
      headers: settings.headers,
      logins: Object.keys(settings.configs).filter((host) => asRecord(settings.configs[host])['auth'] !== undefined),
      needsHostTable: version !== undefined && !isAtLeast(version, 1, 7, 28),
    }
    if (settings.isCriOff) {
      // With the CRI plugin off, only nerdctl and ctr pull through this containerd. nerdctl reads this directory by default, and ctr can be
      // told to.
      const notes = await planHosts(draft, { ...reader, roots: [hosts] }, wish)
      return [`its CRI plugin is off, so the entry is for nerdctl, and for ctr with --hosts-dir ${hosts}`, ...notes]
    }
    const isOld = settings.configPath === '' && (Object.keys(settings.endpoints).length > 0 || settings.hasOldTls)
    if (isOld) {
      await addEndpoints(draft, settings, wish)
      return [
        'its registries are set in the way of containerd 1.4 (mirrors, configs), beside which there can be no ' +
          'config_path; so the entry is made that way',
      ]
    }
    if (settings.roots.length > 0) return planHosts(draft, { ...reader, roots: settings.roots }, wish)
    const root = settings.configPath.split(':').find((path) => path !== '') ?? hosts
    // If an earlier setup has set config_path, the files are in force already.
    const isRead = (await this.#settings(new Draft(draft.machine))).roots.includes(root)
    const unread = isRead ? undefined : await redirectingFile(draft, root, wish)
    const notes = await planHosts(draft, { ...reader, roots: [root] }, wish)
    if (unread !== undefined) {
      const reason =
        `Kubernetes' pulls do not go through the mirror: they do not follow ${unread} now, and config_path would put it in force. ` +
        `If that is meant, set config_path = "${root}" in ${this.config}`
      return [reason, ...notes]
    }
    await setConfigPath(draft, dropIns === undefined ? this.config : `${dropIns}/polycast.toml`, settings, version, root)
    const list = `config_path was a list, which this containerd takes for the name of one directory: it is ${root} now`
    return settings.configPath.includes(':') ? [list, ...notes] : notes
  }

  async proxy(): Promise<ProxyVariables | undefined> {
    return proxyIn(await this.variables(this.found.distribution.service))
  }

  async afterChange(files: readonly string[]): Promise<Action | undefined> {
    if (files.every((file) => file.endsWith('/hosts.toml'))) return undefined
    return this.#restart('containerd reads its own configuration only at its start; containers go on running')
  }

  async registries(draft: Draft): Promise<readonly string[]> {
    const { isCriOff, roots, endpoints } = await this.#settings(draft)
    if (isCriOff) return hostsWithDirectories(draft, [this.found.distribution.hosts])
    return [...Object.keys(endpoints), ...(await hostsWithDirectories(draft, roots))]
  }

  async way(draft: Draft, { host }: Image): Promise<Way> {
    const settings = await this.#settings(draft)
    const { configPath, endpoints, misplaced, place } = settings
    const file = place?.path ?? this.config
    if (settings.isCriOff) return mirrorsFor(draft, [this.found.distribution.hosts], host)
    const hasEndpoints = Object.keys(endpoints).length > 0
    if (configPath !== '' && hasEndpoints) {
      const reason = `${file} has both mirrors and config_path: with both, containerd does not start its CRI plugin, so all pulls fail`
      return { mirrors: [], file, reason, remedy: `remove the tables "mirrors" from ${file}, then: ${this.#restart('').command}` }
    }
    if (hasEndpoints) return { mirrors: (endpoints[host] ?? endpoints['*'] ?? []).map(withoutSlash), file }
    if (settings.roots.length > 0) return mirrorsFor(draft, settings.roots, host)
    if (misplaced !== undefined) {
      const reason = `config_path is in the table ${misplaced.table} of ${misplaced.path}, which this containerd does not read`
      return { mirrors: [], file, reason }
    }
    const isListByDefault = this.found.version !== undefined && isAtLeast(this.found.version, 2, 2)
    const list = 'a list of directories, which containerd since 2.1 takes for the name of one'
    if (configPath !== '') return { mirrors: [], file, reason: `config_path in ${file} is ${list}: ${configPath}` }
    const reason = `config_path is not set in ${file}, and its default is ${isListByDefault ? list : 'to read no hosts files'}`
    return { mirrors: [], file, reason }
  }

  async stale(draft: Draft): Promise<Action | undefined> {
    const { layers } = await this.#settings(draft)
    const isStale = this.isOlderThan(layers.map(({ path }) => path))
    return isStale ? this.#restart(`${this.config} was changed after containerd was started`) : undefined
  }

  async pull(draft: Draft, { reference }: Image): Promise<PullCommand | undefined> {
    const settings = await this.#settings(draft)
    const address = this.#socket(settings)
    if (this.found.machine.program('crictl') !== undefined) {
      return { program: 'crictl', args: ['--runtime-endpoint', `unix://${address}`, 'pull', reference] }
    }
    if (this.found.machine.program('ctr') === undefined) return undefined
    const common = ['--address', address, '--namespace', 'polycast-check', 'images']
    return {
      program: 'ctr',
      args: [...common, 'pull', '--hosts-dir', settings.roots[0] ?? this.found.distribution.hosts, reference],
      after: [...common, 'rm', reference],
      caveat: 'ctr was told where the hosts files are; Kubernetes finds them by config_path, which only a pull with crictl tries out',
    }
  }

  async access(draft: Draft): Promise<Access> {
    const { machine, distribution } = this.found
    const settings = await this.#settings(draft)
    const hasKubelet = machine.isDirectory('/var/lib/kubelet') || machine.program('kubelet') !== undefined
    const isForKubernetes = !settings.isCriOff && (hasKubelet || distribution.program !== PLAIN.program)
    const kubernetes = isForKubernetes ? { snapshotter: snapshotterIn(settings.layers.map(({ toml }) => toml)) } : undefined
    return { client: distribution.client, socket: this.#socket(settings), kubernetes }
  }

  #settings(draft: Draft): Promise<Settings> {
    return readSettings(draft, this.found.distribution, this.found.version)
  }

  #socket({ layers: [main] }: Settings): string {
    const toml = main?.toml
    const address = toml?.at('grpc', 'address') ?? toml?.at('plugins', 'io.containerd.server.v1.grpc', 'address')
    const started = flagValues(this.found.running?.args ?? [], '-a', '--address').at(-1)
    return started ?? (typeof address === 'string' && /^\/[^$]+$/.test(address) ? address : this.found.distribution.socket)
  }

  #restart(reason: string): Action {
    return this.serviceAction('restart', this.found.distribution.service, reason)
  }
}
