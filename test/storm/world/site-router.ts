/** The router of a storm's outbound members. It translates their addresses with nftables, and admits no connection from outside. */
import { runTool } from './run-tool.ts'

/** Its public addresses end in these numbers, one after the other. */
const HOST_NUMBERS = { first: 100, count: 100 }

const RULES = [
  'table ip router {',
  'chain translate { type nat hook postrouting priority srcnat; oifname "wan" masquerade fully-random; }',
  'chain pass { type filter hook forward priority filter; ct state invalid drop; iifname "wan" ct state new drop; }',
  'chain cuts { type filter hook forward priority filter; }',
  'chain own { type filter hook input priority filter; policy drop; }',
  '}',
]

export class Router {
  readonly #launcher: readonly string[]
  readonly #subnet: string
  #renumberings = 0

  /** `launcher` leads to a namespace with the interfaces wan, which is in `subnet`, and lan, which gets the address `gateway`. */
  constructor(launcher: readonly string[], subnet: string, gateway: string) {
    this.#launcher = launcher
    this.#subnet = subnet
    runTool([...launcher, 'ip', 'addr', 'add', `${gateway}/24`, 'dev', 'lan'])
    runTool([...launcher, 'nft', '-f', '-'], RULES)
    this.#set('ipv4/ip_forward', 1)
    this.connect('same address')
  }

  /**
   * Takes its public address away, and the kernel forgets all connections with it. Their later packets are `dropped`, or pass from another
   * port, so that the connections are `reset` by their other ends.
   */
  disconnect(fate: 'dropped' | 'reset'): void {
    this.#set('netfilter/nf_conntrack_tcp_loose', fate === 'reset' ? 1 : 0)
    runTool([...this.#launcher, 'ip', 'addr', 'flush', 'dev', 'wan'])
  }

  connect(how: 'same address' | 'new address'): void {
    if (how === 'new address') this.#renumberings++
    const address = `${this.#subnet}.${HOST_NUMBERS.first + (this.#renumberings % HOST_NUMBERS.count)}`
    runTool([...this.#launcher, 'ip', 'addr', 'add', `${address}/24`, 'dev', 'wan'])
  }

  /** Drops the packets from each first address to the second, in place of the former ones. */
  drop(ways: readonly (readonly [from: string, to: string])[]): void {
    const rules = ways.map(([from, to]) => `add rule ip router cuts ip saddr ${from} ip daddr ${to} drop`)
    runTool([...this.#launcher, 'nft', '-f', '-'], ['flush chain ip router cuts', ...rules])
  }

  #set(setting: string, value: number): void {
    runTool([...this.#launcher, 'tee', `/proc/sys/net/${setting}`], [String(value)])
  }
}
