/**
 * A cluster for tests, in one process. Its members know each other at once. Its data plane keeps the contract of data-plane.ts without
 * sockets, threads or chunk hashes.
 *
 * It behaves like the real one wherever the delivery service could tell:
 *  - Calls and their errors pass through JSON.
 *  - A publication can be fetched before its source has ended.
 *  - A transfer takes bytes from any live node of the swarm, reuses pieces of other contents, and stalls when no node is left.
 *  - A node's data survives its crash, and the promises of a crashed node never settle.
 *
 * Time on the wire is not modelled.
 */
import { mkdir } from 'node:fs/promises'
import { PROTOCOL } from '../../../cluster/membership/protocol.ts'
import { join } from 'node:path'
import { fail } from '../../../../system/errors.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import type { Membership } from '../../../cluster/membership/membership.ts'
import type { Content, FakeDisk, FakeSource } from './fake-content.ts'
import { FakeNode } from './fake-node.ts'

/** The network, the membership and the sources that the nodes share. */
export class FakeCluster {
  readonly nodes: Map<string, FakeNode> = new Map()
  readonly sources: Map<string, FakeSource> = new Map()
  readonly disks: Map<string, FakeDisk> = new Map()
  readonly members: Map<string, Member> = new Map()
  readonly listeners: Set<(member: Member) => void> = new Set()
  /** Every call that reached a node: `from>to method`. */
  readonly calls: string[] = []
  /** The errors of failed publications, by swarm. Transfers of these swarms fail with them. */
  readonly failures: Map<string, Error> = new Map()
  /** The protocol numbers of older members. They count from the member's next start. */
  readonly protocols: Map<string, number> = new Map()
  /** Members whose certificate has the role seed. */
  readonly seedRoles: Set<string> = new Set()
  /** The tags in the certificates, by the node's name. */
  readonly fixedTags: Map<string, Record<string, string>> = new Map()
  /** Pairs of addresses that can't reach each other, `a b`, both ways. */
  readonly cuts: Set<string> = new Set()
  /** During a partition: the members of one side. */
  #side: ReadonlySet<string> | undefined
  /** Transfers wait here before each piece: a test may hold them back. */
  pieceGate: ((node: string, piece: number) => Promise<void>) | undefined
  /** Transfers that have all their bytes wait for this, as they do for a slow disk. */
  synced: Promise<void> | undefined
  /** Paths that are published are read to their end when this resolves; a rejection is the source's failure. */
  readGate: Promise<void> | undefined
  /** Outputs wait here before they write: a test may hold them back. */
  outputGate: ((node: string, dest: string) => Promise<void>) | undefined
  /** Tickets have passes, as in a secured cluster. Transfers do not ask for them. */
  hasPasses: boolean = false
  isOver: boolean = false
  readonly #directory: string
  #nextAddress = 1
  #end: () => void = () => undefined
  readonly #over: Promise<void> = new Promise((resolve) => {
    this.#end = resolve
  })

  /** `directory` is where the nodes keep their files. */
  constructor(directory: string) {
    this.#directory = directory
  }

  source(url: string, bytes: Buffer, gate?: Promise<void>): FakeSource {
    const source: FakeSource = { bytes, fetches: 0, unchanged: 0, headers: undefined, gate }
    this.sources.set(url, source)
    return source
  }

  /** Starts a node. One that crashed gets its old data back. `announce` makes it reachable and tells the others. */
  async start(name: string, tags: Record<string, string> = {}): Promise<FakeNode> {
    const directory = join(this.#directory, name)
    await mkdir(directory, { recursive: true })
    const disk = this.disks.get(name) ?? { directory, contents: new Map<string, Content>() }
    this.disks.set(name, disk)
    const before = this.members.get(name)
    const address = before?.address ?? `127.0.0.${this.#nextAddress++}`
    const member: Member = {
      name,
      address,
      gossipPort: 7946,
      swarmPort: 7947,
      status: 'alive',
      tags,
      incarnation: (before?.incarnation ?? 0) + 1,
      isSeed: tags['role'] === 'seed',
      protocol: this.protocols.get(name) ?? PROTOCOL,
    }
    const node = new FakeNode(this, member, new FakeMembership(this, name), disk)
    this.members.set(name, member)
    return node
  }

  /** Tells all nodes that a started node is there, as a real agent does once it answers calls. */
  announce(node: FakeNode): void {
    this.nodes.set(node.address, node)
    this.change(node.membership.self)
  }

  /** Ends a node as kill -9 does; the membership notices only when `change` says so. */
  crash(node: FakeNode): void {
    node.isAlive = false
    this.nodes.delete(node.address)
    this.listeners.forEach((listener) => {
      if (node.membership.ownListeners.has(listener)) this.listeners.delete(listener)
    })
    node.crash()
  }

  change(member: Member): void {
    this.members.set(member.name, member)
    for (const listener of [...this.listeners]) listener(member)
  }

  /** Ends all transfers and rejects the promises of crashed nodes, so that a test can close everything. */
  end(): void {
    this.isOver = true
    this.#end()
  }

  /** The answer that a crashed node gets: it stays pending until the test ends. */
  async never(): Promise<never> {
    await this.#over
    throw fail('shutting-down', {})
  }

  setStatus(name: string, status: Member['status']): void {
    const member = this.members.get(name)
    if (member !== undefined) this.change({ ...member, status })
  }

  /** Drops a member from the list, as `forget --prune` does. */
  prune(name: string): void {
    const member = this.members.get(name)!
    this.members.delete(name)
    for (const listener of [...this.listeners]) listener({ ...member, status: 'left' })
  }

  /** Cuts these members off from the others. Each side sees the other one dead. Without names all are joined again. */
  part(...names: string[]): void {
    this.#side = names.length === 0 ? undefined : new Set(names)
    this.cuts.clear()
    const members = [...this.members.values()]
    const nodes = [...this.nodes.values()]
    for (const a of nodes) for (const b of nodes) if (this.#areParted(a.name, b.name)) this.cuts.add(`${a.address} ${b.address}`)
    for (const { name, membership } of nodes)
      for (const member of members) for (const listener of [...membership.ownListeners]) listener(this.seenBy(name, member))
  }

  seenBy(name: string, member: Member): Member {
    return this.#areParted(name, member.name) ? { ...member, status: 'dead' } : member
  }

  #areParted(a: string, b: string): boolean {
    return this.#side !== undefined && this.#side.has(a) !== this.#side.has(b)
  }

  reaches(a: string, b: string): boolean {
    return !this.cuts.has(`${a} ${b}`) && !this.cuts.has(`${b} ${a}`)
  }
}

/** The membership of one fake node. */
export class FakeMembership implements Membership {
  readonly ownListeners: Set<(member: Member) => void> = new Set()
  readonly #cluster: FakeCluster
  readonly #name: string

  constructor(cluster: FakeCluster, name: string) {
    this.#cluster = cluster
    this.#name = name
  }

  get self(): Member {
    const member = this.#cluster.members.get(this.#name)
    if (member === undefined) throw new Error(`no member ${this.#name}`)
    return member
  }

  members(): Member[] {
    return [...this.#cluster.members.values()]
      .map((member) => this.#cluster.seenBy(this.#name, member))
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  isListed(name: string): boolean {
    return this.#cluster.members.has(name)
  }

  agentVersion(): string {
    return '0.6.0'
  }

  onChange(listener: (member: Member) => void): () => void {
    this.ownListeners.add(listener)
    this.#cluster.listeners.add(listener)
    return () => {
      this.ownListeners.delete(listener)
      this.#cluster.listeners.delete(listener)
    }
  }

  onConflict(): () => void {
    return () => undefined
  }

  join(): Promise<number> {
    return Promise.resolve(this.#cluster.members.size - 1)
  }

  leave(): Promise<void> {
    this.#cluster.setStatus(this.#name, 'left')
    return Promise.resolve()
  }

  start(): Promise<{ gossipPort: number }> {
    return Promise.resolve({ gossipPort: this.self.gossipPort })
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}
