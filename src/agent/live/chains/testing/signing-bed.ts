/** Nodes of a secured cluster with real chains, keys and files. Calls, gossip, the data plane and the seed's records are fakes. */
import { createPrivateKey, createPublicKey, randomBytes, X509Certificate } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { makeAuthority, issue, makeKey } from '../../../credentials/certificates/certificates.ts'
import { fail } from '../../../../system/errors.ts'
import { Listeners } from '../../../../system/listeners.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { KeyAnswer } from '../../../cluster/calls/key-calls.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { NodeCall } from '../../../cluster/calls/node-call.ts'
import { ChainGossip } from '../../../cluster/gossip/chain-gossip.ts'
import type { LivePlane } from '../../../transfer/data-plane/live/live-plane.ts'
import { temporaryDirectory } from '../../../transfer/store/testing/store-fixture.ts'
import { Chains } from '../chains.ts'
import type { Signer } from '../signing/publisher-keys.ts'

/** Answers a call. */
type Answerer = (method: string, params: never, from: string) => unknown

export class SigningBed {
  readonly clock: ManualClock = new ManualClock(1_000_000)
  /** The members that are up. A test can put a forger here. */
  readonly up: Map<string, Answerer> = new Map()
  /** The answers of the member `seed` about names. */
  readonly records: Map<string, KeyAnswer> = new Map()
  /** The members that run 0.6.0. */
  readonly older: Set<string> = new Set()
  /** All notices that were sent, and the ids of all swarms that were joined. */
  readonly notices: Uint8Array[] = []
  readonly joined: string[] = []
  readonly #authority = makeAuthority(Date.now())
  readonly #changes = new Listeners<{ name: string }>()
  readonly #running: Map<string, Chains> = new Map()
  /** The chunks of all parts. They outlive a node's restart. */
  readonly #parts: Map<string, Uint8Array[]> = new Map()
  readonly #directory: string

  constructor(t: TestContext) {
    t.after(async () => {
      for (const name of [...this.#running.keys()]) await this.stop(name)
    })
    this.#directory = temporaryDirectory(t)
    this.up.set('seed', (method, { name }: { name: string }) => {
      if (method !== 'trust.key') throw fail('overloaded', { reason: 'it holds no copies' })
      return this.records.get(name) ?? { isMachine: false }
    })
  }

  /** A new key and certificate for a name. */
  signer(name: string): Signer & { readonly key: string } {
    const privateKey = createPrivateKey(makeKey())
    const publicKey = createPublicKey(privateKey)
    const memberIn = (pem: string): string | undefined => /CN=(.*)/.exec(new X509Certificate(pem).subject)?.[1]
    const certificate = issue(this.#authority, { publicKey, owner: { name, role: 'node' }, now: Date.now() })
    return { certificate, privateKey, memberIn, key: publicKey.export({ type: 'spki', format: 'der' }).toString('base64') }
  }

  /** Starts a node with a new key. One of `older` does what 0.6.0 does: it neither signs, checks nor keeps proofs. */
  async start(name: string): Promise<Chains> {
    const signer = this.older.has(name) ? undefined : this.signer(name)
    this.records.set(name, { key: signer?.key, isMachine: true })
    const gossip = new ChainGossip({
      set: async (key, value) => this.gossip(name, key, value),
      notify: async (bytes) => void this.notices.push(bytes),
    })
    const dataDirectory = join(this.#directory, name)
    await mkdir(dataDirectory, { recursive: true })
    const log = { debug: ignore, info: ignore, warn: ignore, error: ignore }
    const node = { live: this.#plane(), gossip, calls: this.#calls(name), clock: this.clock, time: this.clock, log, signer }
    const chains = await Chains.open({
      ...node,
      dataDirectory,
      boot: 'x',
      topicKeepMs: 1e9,
      keepBytes: 2 ** 30,
    })
    const answers: Record<string, (params: never, from: string) => unknown> = {
      'chain.read': (params) => chains.read(params),
      'chain.push': (params, from) => chains.push(params, from),
      'chain.keep': (params, from) => chains.keep(params, from),
      'chain.values': (params) => chains.values(params),
      ...(signer && { 'chain.key': (params: { name: string }) => chains.host.proofs!.keys.certificateOf(params.name) }),
    }
    this.#running.set(name, chains)
    this.up.set(name, (method, params, from) => {
      if (answers[method] === undefined) throw fail('bad-request', { reason: `this node has no method ${method}`, unknownCall: method })
      return answers[method](params, from)
    })
    this.#changes.call({ name })
    return chains
  }

  async stop(name: string): Promise<void> {
    this.up.delete(name)
    await this.#running.get(name)?.close()
    this.#running.delete(name)
    this.#changes.call({ name })
  }

  /** Tells all running nodes a key of a node's state. */
  gossip(node: string, key: string, value: Uint8Array | undefined): void {
    for (const { host } of this.#running.values()) host.gossip.take({ node, key, value })
  }

  #calls(selfName: string): Calls {
    const member = (name: string): object => ({ name, status: 'alive', swarmPort: 1, tags: {} })
    const call = async ({ name }: { name: string }, { name: method, params, result }: NodeCall<never, unknown>, given: unknown) => {
      const answer = this.up.get(name)
      if (answer === undefined) throw fail('member-unreachable', { address: name, reason: 'it is down' })
      const told = await answer(method, params.parse(JSON.parse(JSON.stringify(given))), selfName)
      return result.parse(JSON.parse(JSON.stringify(told)))
    }
    return {
      ...{ selfName, self: member(selfName), member, call, onChange: this.#changes.add.bind(this.#changes) },
      live: () => [...this.up.keys()].filter((name) => name !== selfName).map(member),
      seeds: () => (this.up.has('seed') ? [member('seed')] : []),
      isLive: (name: string) => this.up.has(name),
      isAgent: (name: string) => name !== 'seed',
      supports: (name: string) => !this.older.has(name),
      ...{ agentVersion: () => 'x', goneForMs: () => 1e9, addressOf: () => 'address' },
    } as unknown as Calls
  }

  #plane(): LivePlane {
    const parts = this.#parts
    const done = async (): Promise<void> => undefined
    return {
      ...{ sync: done, close: done, remove: done, keepOnly: done, countValues: done },
      open: async () => randomBytes(32).toString('hex'),
      append: async (id: string, chunks: Uint8Array[]) => void parts.set(id, [...(parts.get(id) ?? []), ...chunks]),
      read: async (id: string, chunk: number) => parts.get(id)?.slice(chunk, chunk + 1) ?? [],
      share: async (swarmId: string) => ({ swarmId, trackers: ['address'], name: 'part' }),
      follow: ({ swarmId }: { swarmId: string }) => (
        this.joined.push(swarmId),
        { ended: new Promise(ignore), skipTo: ignore, stop: ignore }
      ),
    } as unknown as LivePlane
  }
}

function ignore(): void {
  // The tests look at what readers get.
}
