/** The router of a storm's outbound members. It translates their addresses with nftables, and admits no connection from outside. */
import { runTool } from './run-tool.ts'

/** The range of host numbers that the router's public address takes in turn. */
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
   * Removes the router's public address, which makes the kernel forget all its connections. Later packets of those connections are either
   * `dropped`, or sent on from a different port, so that the other end answers with a `reset`.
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

  /** Drops the packets from the first address of each pair to the second. These rules replace the previous ones. */
  drop(ways: readonly (readonly [from: string, to: string])[]): void {
    const rules = ways.map(([from, to]) => `add rule ip router cuts ip saddr ${from} ip daddr ${to} drop`)
    runTool([...this.#launcher, 'nft', '-f', '-'], ['flush chain ip router cuts', ...rules])
  }

  #set(setting: string, value: number): void {
    runTool([...this.#launcher, 'tee', `/proc/sys/net/${setting}`], [String(value)])
  }
}
