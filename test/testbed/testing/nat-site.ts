/** A site behind a router that translates addresses and admits nothing. The router is a host of a LAN, and all sites use 192.168.1.0/24. */
import { execFileSync } from 'node:child_process'
import type { Lan } from './lan.ts'

/** The router's address as its machines see it. */
export const GATEWAY = '192.168.1.1'

/** Packets of a connection that the router has forgotten are dropped without an answer, in both directions. */
const RULES = `table ip site {
  chain translate { type nat hook postrouting priority srcnat; oifname "eth0" masquerade fully-random; }
  chain pass { type filter hook forward priority filter; ct state invalid drop; iifname "eth0" ct state new drop; }
  chain own { type filter hook input priority filter; iifname "eth0" ct state != established drop; }
}`

export class Site {
  readonly #lan: Lan
  readonly #router: number

  /** The site ends with the LAN. */
  constructor(lan: Lan, router: number) {
    this.#lan = lan
    this.#router = router
    this.#onRouter(`ip link add inside up type bridge; ip address add ${GATEWAY}/24 dev inside`)
    lan.onHost(router, 'nft', RULES)
    lan.onHost(router, 'sysctl', '-qw', 'net.ipv4.ip_forward=1', 'net.netfilter.nf_conntrack_tcp_loose=0')
  }

  /** The bytes that have come in over the site's line, with their headers. */
  get receivedBytes(): number {
    return this.#lan.counters()[`h${this.#router}`]!.rx
  }

  /** Plugs a machine in, and gives the prefix for commands on it. */
  addMachine(name: string, address: string): readonly string[] {
    const namespace = this.#lan.namespace(name)
    execFileSync('ip', ['netns', 'add', namespace])
    this.#onRouter(`ip link add ${name} up master inside type veth peer name eth0 netns ${namespace}`)
    const steps = ['link set lo up', 'link set eth0 up', `address add ${address}/24 brd + dev eth0`, `route add default via ${GATEWAY}`]
    execFileSync('ip', ['-n', namespace, '-batch', '-'], { input: `${steps.join('\n')}\n` })
    return ['nsenter', `--net=/run/netns/${namespace}`]
  }

  /** Isolated machines reach only the router, as the guests of an access point do. */
  isolate(names: readonly string[], isIsolated: boolean): void {
    for (const name of names) this.#onRouter(`bridge link set dev ${name} isolated ${isIsolated ? 'on' : 'off'}`)
  }

  /** From now on the router passes no packets that match this rule of nftables. */
  block(rule: string): void {
    this.#lan.onHost(this.#router, 'nft', `add rule ip site pass ${rule} drop`)
  }

  /** Gives the router another public address. The kernel forgets all connections that had the old one. */
  renumber(address: string): void {
    this.#lan.readdress(this.#router, address)
  }

  #onRouter(script: string): void {
    this.#lan.onHost(this.#router, 'sh', '-ec', script)
  }
}
