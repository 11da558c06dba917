/**
 * A member of a Serf cluster for Node programs. It joins a `SerfMachine` of `polycast/gossip` to sockets and a clock.
 *
 * It lacks the extras of Polycast's agent: a worker thread, a snapshot, the state of nodes, and trees for events. A program that needs the
 * last two drives a `GossipMachine` itself.
 *
 * The event loop must keep up. A program that computes for seconds is suspected in the meantime, and refutes that afterwards.
 */
import { Keyring } from '../../../../core/gossip/codec/keyring.ts'
import { GOSSIP_PROFILES, type ProfileName } from '../../../../core/gossip/swim/profile.ts'
import type { QueryFilter, UserEvent } from '../../../../core/gossip/codec/serf-messages.ts'
import { OWN_PREFIX } from '../../../../core/gossip/serf/internal-queries.ts'
import { SerfMachine } from '../../../../core/gossip/serf/serf.ts'
import type { MemberChange, SerfInput, SerfMember, SerfOutput } from '../../../../core/gossip/serf/serf-types.ts'
import type { Verdict } from '../../../../core/gossip/swim/verdict.ts'
import { utf8Encode } from '../../../../core/lib/bytes.ts'
import { fail } from '../../../../system/errors.ts'
import { GossipClock } from '../../../../system/time/gossip-clock.ts'
import { GossipSockets, encryptionOf } from '../gossip-sockets.ts'
import { ipBytes } from '../../../../system/network/ip-bytes.ts'
import { DEFAULT_GOSSIP_PORT, Joins } from '../joining/joins.ts'
import { MachineDriver } from '../../../../system/time/machine-driver.ts'

const MAX_STREAMS = 128

export interface SerfNodeOptions {
  /** This node's name, unique in the cluster. */
  readonly name: string
  /** The IP address to listen at. It is also advertised, unless `advertise` is set. */
  readonly bind: string
  /** The IP address to advertise, if it differs from `bind`. */
  readonly advertise?: string
  /** 7946 by default; 0 picks a free port. */
  readonly port?: number
  readonly tags?: Readonly<Record<string, string>>
  /** The keys of gossip, 16, 24 or 32 bytes each, the primary one first. By default gossip is not encrypted. */
  readonly keys?: readonly Uint8Array[]
  /** The cluster's label, if it has one. */
  readonly label?: string
  readonly profile?: ProfileName
  /** Called when a member, possibly this one, has changed. The verdict says why it is thought to be gone. */
  readonly onMember?: (change: MemberChange, member: SerfMember, verdict: Verdict | undefined) => void
  /** Called with each event, including this node's own. */
  readonly onEvent?: (event: UserEvent) => void
  /** Called with each query for this node, which may be answered until its timeout. It is acknowledged in any case. */
  readonly onQuery?: (query: ReceivedQuery) => void
  /** Called if another node keeps this one's name. This node should then `close`, not `leave`. */
  readonly onConflictLost?: (reason: string) => void
  /** Called for unreadable bytes: they have another key or label, or are damaged. */
  readonly onUnreadable?: (from: string, reason: string) => void
}

export interface ReceivedQuery {
  readonly name: string
  readonly payload: Uint8Array
  readonly from: string
  /** Answers the query. Throws `bad-request` if the answer is too late or too large. */
  readonly respond: (payload: Uint8Array) => void
}

export interface SerfQueryOptions {
  readonly filters?: readonly QueryFilter[]
  readonly wantsAck?: boolean
  readonly relayFactor?: number
  readonly timeoutMs?: number
  readonly onAck?: (from: string) => void
  readonly onResponse?: (from: string, payload: Uint8Array) => void
}

/** Starts a node; it is alone until it joins others. Errors: address-in-use, address-unusable, bad-request (`advertise`). */
export async function startSerfNode(options: SerfNodeOptions): Promise<SerfNode> {
  const node = new SerfNode(options)
  await node.start()
  return node
}

/** A running member; made by `startSerfNode`. */
export class SerfNode {
  readonly #options: SerfNodeOptions
  readonly #clock: GossipClock = new GossipClock()
  readonly #keyring: Keyring | undefined
  readonly #sockets: GossipSockets
  readonly #joins: Joins
  readonly #queries: Map<number, SerfQueryOptions & { readonly done: (counts: { acks: number; responses: number }) => void }> = new Map()
  readonly #departures: (() => void)[] = []
  #driver: MachineDriver<SerfInput, SerfOutput, SerfMachine> | undefined
  #rejection: string | undefined
  #closed: Promise<void> | undefined
  #nextQuery = 1

  constructor(options: SerfNodeOptions) {
    const { bind, port = DEFAULT_GOSSIP_PORT, keys, label = '', profile = 'lan', onUnreadable } = options
    this.#options = options
    this.#joins = new Joins(bind, (endpoint) => this.#order({ type: 'join', endpoints: [endpoint], ignoreOldEvents: true }))
    this.#keyring = keys === undefined ? undefined : new Keyring(keys)
    this.#sockets = new GossipSockets({
      bind,
      port,
      framing: { label: utf8Encode(label), isCompressing: true, encryption: this.#keyring && encryptionOf(this.#keyring) },
      streamTimeoutMs: GOSSIP_PROFILES[profile].streamTimeoutMs,
      maxStreamsIn: MAX_STREAMS,
      maxStreamsOut: MAX_STREAMS,
      versionsOf: (node) => this.#driver?.machine.versionsOf(node),
      onInput: (input) => this.#driver?.handle(input),
      onUnreadable: (from, _kind, reason) => onUnreadable?.(from, reason),
    })
  }

  /** Listens and starts the machine. Errors as for `startSerfNode`. */
  async start(): Promise<void> {
    const { name, bind, advertise = bind, tags = {}, profile = 'lan' } = this.#options
    const address = ipBytes(advertise)
    if (address === undefined) throw fail('bad-request', { reason: `"${advertise}" is not an IP address` })
    const port = await this.#sockets.start()
    const machine = new SerfMachine(
      {
        node: name,
        endpoint: { address, port },
        tags: new Map(Object.entries(tags)),
        profile: GOSSIP_PROFILES[profile],
        ...this.#sockets.machineOptions(0),
        keyring: this.#keyring,
      },
      this.#clock.now(),
    )
    this.#driver = new MachineDriver(machine, this.#clock, (output) => this.#output(output))
    this.#driver.flush()
  }

  /** The machine, for reading statistics, verdicts and coordinates. Do not give it inputs. */
  get machine(): SerfMachine {
    return this.#running.machine
  }

  members(): SerfMember[] {
    return this.machine.members()
  }

  /** Joins a cluster by its members' addresses, `host` or `host:port`. Returns how many answered. Errors: join-failed (none did). */
  async join(...addresses: readonly string[]): Promise<number> {
    const self = this.machine.self()
    const outcomes = await Promise.all(addresses.map((address) => this.#joins.join(address, self)))
    const joined = outcomes.filter(({ error, isSelf }) => error === undefined && !isSelf).length
    if (joined > 0 || addresses.length === 0) return joined
    throw fail('join-failed', { reason: outcomes.map(({ address, error }) => `${address}: ${error ?? 'this node itself'}`).join('; ') })
  }

  /** Sends an event to all members. Errors: bad-request (name and payload have more than 512 bytes). */
  event(name: string, payload: Uint8Array = new Uint8Array(0), canCoalesce: boolean = false): void {
    this.#order({ type: 'event', name, payload, canCoalesce })
  }

  /** Asks all members that match the filters, and resolves at the timeout. Errors: bad-request (too long). */
  query(name: string, payload: Uint8Array, options: SerfQueryOptions = {}): Promise<{ acks: number; responses: number }> {
    const { filters = [], wantsAck = false, relayFactor = 0, timeoutMs } = options
    const query = this.#nextQuery++
    return new Promise((done, reject) => {
      this.#queries.set(query, { ...options, done })
      try {
        this.#order({ type: 'query', query, name, payload, filters, wantsAck, relayFactor, timeoutMs })
      } catch (error) {
        this.#queries.delete(query)
        reject(error)
      }
    })
  }

  /** Replaces all tags of this node. Errors: bad-request (too long). */
  setTags(tags: Readonly<Record<string, string>>): void {
    this.#order({ type: 'tags', tags: new Map(Object.entries(tags)) })
  }

  /** Announces this node's leave, then closes it. */
  async leave(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#departures.push(resolve)
      if (this.#departures.length === 1) this.#order({ type: 'leave' })
    })
    await this.close()
  }

  /** Ends without notice, like a crash. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#driver?.stop()
    this.#driver = undefined
    await this.#sockets.close()
    // Release every caller that is still waiting.
    this.#joins.close()
    for (const departed of this.#departures.splice(0)) departed()
    for (const { done } of this.#queries.values()) done({ acks: 0, responses: 0 })
    this.#queries.clear()
  }

  get #running(): MachineDriver<SerfInput, SerfOutput, SerfMachine> {
    if (this.#driver === undefined) throw fail('shutting-down', {})
    return this.#driver
  }

  #order(input: SerfInput): void {
    this.#rejection = undefined
    this.#running.handle(input)
    if (this.#rejection !== undefined) throw fail('bad-request', { reason: this.#rejection })
  }

  #output(output: SerfOutput): void {
    const { onMember, onEvent, onQuery, onConflictLost } = this.#options
    switch (output.type) {
      case 'send':
      case 'open-stream':
      case 'send-stream':
      case 'close-stream':
      case 'answer':
      case 'refuse':
        return this.#sockets.carryOut(output)
      case 'member':
        return onMember?.(output.change, output.member, output.verdict)
      case 'event':
        return onEvent?.(output.event)
      case 'query': {
        const { name, payload, sourceNode: from } = output.query
        if (name.startsWith(OWN_PREFIX)) return
        const respond = (answer: Uint8Array): void => this.#order({ type: 'respond', request: output.request, payload: answer })
        return onQuery?.({ name, payload, from, respond })
      }
      case 'query-ack':
        return this.#queries.get(output.query)?.onAck?.(output.from)
      case 'query-response':
        return this.#queries.get(output.query)?.onResponse?.(output.from, output.payload)
      case 'query-done': {
        const { acks, responses } = output
        this.#queries.get(output.query)?.done({ acks, responses })
        this.#queries.delete(output.query)
        return
      }
      case 'exchanged':
        if (output.isJoin) this.#joins.exchanged(output.to, output.error)
        return
      case 'departed':
        for (const departed of this.#departures.splice(0)) departed()
        return
      case 'conflict-lost':
        return onConflictLost?.(output.reason)
      case 'rejected':
        this.#rejection = output.reason
        return
      default:
      // The other outputs are covered by the member events, or are for the agent's snapshot, key file and log.
    }
  }
}
