/** A swarm in the virtual network: nodes that run the production machines, injected faults, and the results. */
import { outboundAddress } from '../core/lib/outbound-address.ts'
import type { HostOptions } from './network-host.ts'
import { Network } from './network.ts'
import { idOf, SwarmHost, type Behaviour, type HostWorld, type Misbehaviour, type SwarmWorldOptions } from './swarm-host.ts'
import { WorldChecks } from './world-checks.ts'

/** The interval between checks of the bounds. */
const SAMPLE_MS = 1000

export class SwarmWorld implements HostWorld {
  readonly options: SwarmWorldOptions
  readonly network: Network
  /** The origin, then the peers: peer i is host i + 1. */
  readonly hosts: SwarmHost[] = []
  readonly misbehaviours: Misbehaviour[] = []
  readonly checks: WorldChecks
  /** Honest nodes that are still expected to get everything. */
  readonly #awaited: Set<number> = new Set()
  /** The number of hosts at each site. */
  readonly #siteHosts: Map<string, number> = new Map()

  constructor(options: SwarmWorldOptions) {
    this.options = options
    this.network = new Network(options)
    this.checks = new WorldChecks(this)
    this.#addHost(options.origin, 'honest')
    options.peers.forEach((peer, i) => this.#addHost(peer, options.behaviour?.(i) ?? 'honest'))
    this.hosts[0]!.start(0)
    options.peers.forEach((_, i) => {
      this.network.at(options.joinAt?.(i) ?? 0, (now) => this.hosts[i + 1]!.start(now))
    })
    this.#sampleAt(SAMPLE_MS)
  }

  #addHost(options: HostOptions, behaviour: Behaviour): void {
    const { site = '' } = options
    const place =
      this.options.sites?.[site]?.outbound === undefined
        ? { zone: this.options.hasZones === true ? site : '', address: this.#nextAddress(site) }
        : { zone: site, address: outboundAddress(idOf(this.hosts.length)) }
    const host = new SwarmHost(this, this.hosts.length, place, behaviour)
    if (this.isExpected(host)) this.#awaited.add(host.index)
    this.hosts.push(host)
    this.network.addHost(options, host)
  }

  /** Each site has a range of addresses, in subnets of `subnetHosts` hosts. */
  #nextAddress(site: string): string {
    const hosts = this.#siteHosts.get(site) ?? 0
    this.#siteHosts.set(site, hosts + 1)
    const { subnetHosts = 250 } = this.options
    return `10.${[...this.#siteHosts.keys()].indexOf(site)}.${Math.floor(hosts / subnetHosts)}.${1 + (hosts % subnetHosts)}:1`
  }

  #sampleAt(time: number): void {
    this.network.at(time, () => {
      this.checks.sample()
      this.#sampleAt(time + SAMPLE_MS)
    })
  }

  /** Whether a host must get all available chunks, as long as it is up. */
  isExpected({ index, behaviour }: SwarmHost): boolean {
    return behaviour === 'honest' && (index === 0 || (this.options.isAwaited?.(index - 1) ?? true))
  }

  /** A host has everything. */
  completed(host: SwarmHost, now: number): void {
    this.checks.completed(host)
    host.doneAt = Math.min(host.doneAt, now)
    this.#awaited.delete(host.index)
  }

  // ---- faults ----

  /** Stops a host for good. A process that ends closes its connections; a machine that loses power (`isSilent`) does not. */
  crash(index: number, isSilent = false): void {
    this.#awaited.delete(index)
    this.#stop(index, isSilent)
  }

  /** Stops a host as `crash` does, and restarts it later with the chunks that it had. */
  outage(index: number, isSilent: boolean, forMs: number): void {
    const host = this.hosts[index]!
    this.#stop(index, isSilent)
    this.network.at(this.network.now + forMs, (now) => {
      this.network.restart(index)
      host.start(now)
    })
  }

  #stop(index: number, isSilent: boolean): void {
    this.hosts[index]!.stop()
    this.checks.stopped(this.hosts[index]!)
    this.network.crash(index, isSilent)
  }

  /** Changes the rate of a host's uplink. */
  setUplink(index: number, upBytesPerSec: number): void {
    const host = this.network.hosts[index]!
    host.options = { ...host.options, upBytesPerSec }
  }

  /** Cuts these hosts off from the others for a while. */
  partition(indices: readonly number[], forMs: number): void {
    this.network.partition(new Map(indices.map((index) => [index, 1])))
    this.network.at(this.network.now + forMs, () => this.network.heal())
  }

  // ---- the run ----

  /** Runs until all awaited hosts have everything, or until `untilMs`. Then runs the final checks. */
  run(untilMs: number): void {
    this.network.run(untilMs, () => this.#awaited.size === 0)
    this.checks.finish()
  }

  /** Seconds from joining to the last chunk, of every peer that has got it, sorted. */
  times(): number[] {
    return this.hosts
      .slice(1)
      .filter((host) => host.doneAt < Infinity)
      .map((host) => (host.doneAt - host.joinedAt) / 1000)
      .sort((a, b) => a - b)
  }
}
