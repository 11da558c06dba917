/** All chains of a node: those that it publishes, its copies of others, and the answers to other nodes' calls. */
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Numbering } from '../../../core/live/segmenter.ts'
import { BusyInterval } from '../../../system/time/busy-interval.ts'
import { explainError } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { Listeners } from '../../../system/listeners.ts'
import type { Chain, ChainHost } from './chain.ts'
import {
  type ChainFigures,
  type ClearParams,
  type KeepParams,
  type ValuesParams,
  type ValuesResult,
  type PushParams,
  type ReadParams,
  type ReadResult,
} from './chain-messages.ts'
import { Directory, keyOf, type Listed, type Named } from './chain-directory.ts'
import { HeldCopies, type HeldFiles } from './held-copies.ts'
import { KeptTable } from './kept-table.ts'
import { decodeNotice } from './notices.ts'
import { isCopied, markAsOriginal } from './original-mark.ts'
import { OwnChain } from './own-chain.ts'
import { newRecord, noteWritten, recover, type ChainRecord, type OwnHost } from './own-parts.ts'
import { PendingClears, type Pending } from './pending-clears.ts'
import { Proofs } from './signing/proofs.ts'
import { PublisherKeys, type SavedKey, type Signer } from './signing/publisher-keys.ts'
import { Replica } from './replica.ts'
import { Retained } from './retained-values.ts'
import { ValueFiles } from './value-files.ts'
import { ValueSpace } from './value-space.ts'
import { WindowBudget } from './window.ts'

export interface ChainsOptions extends Omit<ChainHost, 'directory' | 'budget' | 'received' | 'heldBytes' | 'proofs'> {
  /** Undefined in an unsecured cluster. */
  readonly signer?: Signer
  readonly dataDirectory: string
  readonly boot: string
  /** How long messages of topics are kept. */
  readonly topicKeepMs: number
}

/** The heads of this many chains take less than half of a node's state. */
const MAX_OWN_CHAINS = 1000
/** The figures of this many chains fit into one answer. */
const MAX_FIGURES = 5000
const SWEEP_MS = 2000
/** The list of parts is rewritten from this length on, so it stays small beside the smallest quota. */
const LONG_RECORDS_BYTES = 64 * 1024

export class Chains {
  readonly host: OwnHost
  readonly retained: Retained
  readonly #held: HeldCopies
  readonly #pending: PendingClears
  /** By `keyOf`. */
  readonly #own: Map<string, OwnChain> = new Map()
  /** A chain of this node has been removed. Its tip is final. */
  readonly removals: Listeners<Chain> = new Listeners()
  readonly #removing: Map<string, Promise<void>> = new Map()
  /** Own ones and replicas, by epoch. */
  readonly #all: Map<string, OwnChain | Replica> = new Map()
  readonly #sweeping: BusyInterval = new BusyInterval(() => this.#sweep(), {
    everyMs: SWEEP_MS,
    isBusy: () => this.#all.size + this.#held.size + this.#pending.size > 0,
  })
  #isClosed = false

  private constructor(host: OwnHost, held: HeldCopies, pending: PendingClears) {
    this.host = host
    this.#held = held
    this.#pending = pending
    this.retained = new Retained(host, held, pending)
    host.directory.heads.add(({ head, isGone }) => {
      const replica = this.#replica(head.epoch)
      if (!isGone) replica?.headChanged(head)
      else if (replica !== undefined) this.#drop(replica)
    })
    host.directory.nodes.add((node) => {
      for (const chain of this.#all.values())
        if (chain instanceof OwnChain) chain.nodeChanged(node)
        else if (chain.publisher === node) chain.publisherChanged()
    })
    host.gossip.notices.add((bytes) => {
      const notice = decodeNotice(bytes)
      void this.#replica(notice.epoch)?.hearNotice(notice)
    })
  }

  /** Takes up the chains that this node published before its start. Errors: data-dir-unusable. */
  static async open(options: ChainsOptions): Promise<Chains> {
    const records = await KeptTable.open<ChainRecord>(join(options.dataDirectory, 'chains', 'own'), LONG_RECORDS_BYTES)
    const written = await KeptTable.open<number>(join(options.dataDirectory, 'chains', 'written'), LONG_RECORDS_BYTES)
    const clears = await KeptTable.open<Pending>(join(options.dataDirectory, 'chains', 'clears'))
    const space = new ValueSpace(options.live)
    const valueFiles: OwnHost['valueFiles'] = new ValueFiles(join(options.dataDirectory, 'chains', 'values'), space)
    const heldFiles: HeldFiles = new ValueFiles(join(options.dataDirectory, 'chains', 'held'), space)
    await valueFiles.open()
    const home = `${options.calls.selfName} ${(await stat(options.dataDirectory)).ino}`
    const received = { swarm: 0, broadcast: 0, push: 0, request: 0 }
    const { signer } = options
    const keys = signer && (await KeptTable.open<SavedKey>(join(options.dataDirectory, 'chains', 'keys')))
    const directory = new Directory(options)
    const host: OwnHost = {
      ...options,
      records,
      written,
      valueFiles,
      heldBytes: (epoch) => heldFiles.bytesOf(epoch),
      home,
      received,
      directory,
      proofs: signer && keys && new Proofs(signer, new PublisherKeys({ ...options, directory }, signer, keys)),
      budget: new WindowBudget(),
    }
    const found = [...records.values.values()]
    const epochs = new Set(found.map(({ epoch }) => epoch))
    for (const epoch of [...written.values.keys()]) if (!epochs.has(epoch)) noteWritten(host, epoch, undefined)
    const mark = join(options.dataDirectory, 'chains', 'original')
    // A record from before a damage is as outdated as one from a copy, and its numbers may have been used since.
    const isCopy = records.hasLostRecords || (await isCopied(mark))
    for (const record of found) await recover(host, record, isCopy)
    await host.live.keepOnly(found.flatMap(({ parts }) => parts.map(({ id }) => id)))
    const held = new HeldCopies(host, heldFiles)
    await held.load()
    const chains = new Chains(host, held, new PendingClears(host, clears))
    chains.#sweeping.wake()
    for (const record of found) {
      if (record.kind === 'topic') record.keepMs = options.topicKeepMs
      const chain = chains.#begin(record)
      chain.note(records.set(keyOf(record), record), 'chain-not-written', 'a resumed chain could not be saved')
    }
    try {
      // The new epochs must be on the disk before the sign of the copy goes.
      if (isCopy && found.length > 0) await records.refresh()
      await markAsOriginal(mark)
    } catch (error) {
      const reason = explainError(error)
      options.log.warn(
        { logCode: 'chain-not-written', path: mark, reason },
        'the file that reveals a restored copy of the topics was not written',
      )
    }
    return chains
  }

  /** This node's chain of a name; a new one where there is none. Errors: too-many-topics, shutting-down. */
  async own(named: Named, keepMs: number): Promise<OwnChain> {
    await this.#removing.get(keyOf(named))
    if (this.#isClosed) throw fail('shutting-down', {})
    const known = this.#own.get(keyOf(named))
    if (known !== undefined) known.usedAt = this.host.time.now()
    else if (this.#own.size >= MAX_OWN_CHAINS) this.#makeRoom()
    return known ?? this.#begin(newRecord(this.host, named, keepMs))
  }

  /** Removes a chain of this node with all its batches; false where there is none. */
  async remove(named: Named): Promise<boolean> {
    const key = keyOf(named)
    const chain = this.#own.get(key)
    if (chain === undefined) return false
    this.#own.delete(key)
    this.#all.delete(chain.head.epoch)
    const removing = chain.close(true).finally(() => {
      this.#removing.delete(key)
      this.removals.call(chain)
    })
    this.#removing.set(key, removing)
    await removing
    return true
  }

  /** Resolves once the removals that are under way have ended. */
  async removed(): Promise<void> {
    await Promise.allSettled(this.#removing.values())
  }

  /** This node's copy of a listed chain. */
  copyOf({ publisher, head }: Listed): Chain {
    const chain = this.#all.get(head.epoch) ?? new Replica(this.host, publisher, head, () => this.#held.get(head.epoch))
    this.#all.set(head.epoch, chain)
    this.#sweeping.wake()
    return chain
  }

  /** The figures of the chains that this node publishes or reads. */
  figures(): ChainFigures[] {
    const used = [...this.#all.values()].filter((chain) => chain instanceof OwnChain || chain.readers > 0)
    return used.slice(0, MAX_FIGURES).map((chain) => chain.figures())
  }

  /** The chain of an epoch, if this node publishes, reads or holds it. */
  known(epoch: string): Listed | undefined {
    return this.#all.get(epoch) ?? this.#held.get(epoch)
  }

  /** Answers `chain.read`. */
  async read({ epoch, where }: ReadParams): Promise<ReadResult | null> {
    const copy = this.#all.has(epoch) ? undefined : this.#held.get(epoch)
    const chain = copy === undefined ? this.#all.get(epoch) : this.copyOf(copy)
    if (chain instanceof Replica) await chain.hearCopy()
    if (chain === undefined || (chain instanceof Replica && chain.peek(chain.tip.number - 1) === undefined && !('number' in where)))
      return null
    if (!(chain instanceof OwnChain)) return chain.serve(where)
    if (!('number' in where)) return { ...(await chain.serve(where)), open: chain.head.parts }
    const part = await chain.shareSealed(where.number)
    return { ...(await chain.serve(where)), ...(part && { part }) }
  }

  /** Answers `chain.segments`. */
  async segments(epoch: string): Promise<Numbering | null> {
    return (await this.#all.get(epoch)?.nextSegment()) ?? null
  }

  /** Answers `chain.push`. */
  async push(params: PushParams, publisher: string): Promise<object> {
    const replica = this.#hear(params, publisher)
    if (params.confirm !== undefined) await replica.confirm(params.confirm, params.tip.number)
    return {}
  }

  /** Answers `chain.keep`. Another holder's offer counts only while the publisher is down. */
  async keep(params: KeepParams, from: string): Promise<{ isKept: boolean }> {
    const { publisher } = params
    const { directory, proofs } = this.host
    if (from !== publisher && directory.isUp(publisher)) return { isKept: false }
    // A holder of 0.6.0 has no proofs. It repeats its offer until it is told that the copy is here.
    if (from !== publisher && proofs !== undefined && !(await proofs.admitsOffer(params)))
      return { isKept: (this.#held.get(params.head.epoch)?.tip.number ?? -1) >= params.tip.number }
    if (this.#isClosed) throw fail('shutting-down', {})
    // The key is saved now, because the seeds may be down when the copy is needed.
    void proofs?.keys.of(params)
    this.#hear(params, publisher)
    const isKept = await this.#held.take(params, from)
    // A copy may outlive all nodes that have carried its clears so far, so the new holder carries them too.
    const clears = from === publisher ? [] : directory.clears(params.head)
    if (clears.length > 0) await this.#pending.add({ publisher, name: params.head.name, epoch: params.head.epoch, clears })
    return { isKept }
  }

  /** Answers `chain.values`. */
  values(params: ValuesParams): Promise<ValuesResult | null> {
    const chain = this.#all.get(params.epoch)
    return this.retained.serve(params, chain instanceof OwnChain ? chain : undefined)
  }

  /** Answers `chain.clear`. */
  async clear({ key, clears, ...named }: ClearParams): Promise<object> {
    if (this.#isClosed) throw fail('shutting-down', {})
    const chain = this.#own.get(keyOf({ kind: 'topic', name: named.name }))
    if (named.publisher === this.host.calls.selfName)
      await (clears === undefined ? chain?.clearNow(key) : chain?.applyClears(named.epoch, clears))
    else if (clears !== undefined) await this.#pending.add({ ...named, clears })
    this.#sweeping.wake()
    return {}
  }

  /** Seals this node's parts, so that its chains keep their epochs over a reboot. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweeping.stop()
    for (const chain of this.#all.values()) if (chain instanceof Replica) chain.close()
    await Promise.all([...this.#own.values()].map((chain) => chain.close(false)))
    await Promise.all([this.host.records.close(), this.host.written.close(), this.#held.close(), this.#pending.close()])
    await this.host.proofs?.keys.close()
  }

  #begin(record: ChainRecord): OwnChain {
    const chain = new OwnChain(this.host, record)
    this.#own.set(keyOf(record), chain)
    this.#all.set(record.epoch, chain)
    this.#sweeping.wake()
    chain.announce()
    return chain
  }

  #hear(params: PushParams, publisher: string): Replica {
    const listed = this.host.directory.heard(publisher, params.head)
    if (listed === undefined) throw fail('topic-not-found', { topic: params.head.name })
    const replica = this.copyOf(listed)
    if (!(replica instanceof Replica) || replica.publisher !== publisher || replica.head.epoch !== params.head.epoch)
      throw fail('overloaded', { reason: `it has not heard yet that ${params.head.name} has restarted` })
    const { clearedBelow = 0 } = params.head
    if (clearedBelow > (replica.head.clearedBelow ?? 0)) replica.head = { ...replica.head, clearedBelow }
    replica.followNew(params.head.parts)
    replica.hear(params, 'push')
    return replica
  }

  /** Removes the topic that has been empty for the longest time, before its time to be kept is over. Errors: too-many-topics. */
  #makeRoom(): void {
    const oldest = [...this.#own.values()].reduce((a, b) => (b.emptyAt < a.emptyAt ? b : a))
    if (oldest.emptyAt >= oldest.now()) throw fail('too-many-topics', { limit: MAX_OWN_CHAINS })
    this.#expire(oldest)
  }

  #expire(chain: OwnChain): void {
    chain.note(this.remove(chain.head), 'chain-not-cleaned', 'an ended stream or an expired topic was not removed')
  }

  #replica(epoch: string): Replica | undefined {
    const chain = this.#all.get(epoch)
    return chain instanceof Replica ? chain : undefined
  }

  #drop(replica: Replica): void {
    replica.close()
    this.#all.delete(replica.head.epoch)
  }

  #sweep(): void {
    for (const chain of this.#all.values()) chain.sweep(SWEEP_MS)
    for (const chain of this.#all.values()) {
      if (chain instanceof Replica) {
        if (chain.readers === 0 && this.host.budget.isSpent) this.#drop(chain)
      } else if (chain.isSpent) this.#expire(chain)
    }
    this.#held.sweep()
    this.retained.sweep()
    this.#pending.sweep()
  }
}
