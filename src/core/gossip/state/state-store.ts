/**
 * Holds the maps of all nodes within limits, and the tree of hashes over them (docs/specs/05-state.md §3).
 *
 * A node is the only authority on its own map, and never adopts other nodes' copies of it. If a copy is ahead of the node's own version,
 * the node refutes it. That happens after a restart with the same or an earlier generation, or if the copy was forged.
 */
import { utf8Decode, utf8Encode } from '../../lib/bytes.ts'
import { assert } from '../../lib/assert.ts'
import { remember } from '../../lib/remember.ts'
import { DigestTree, hashDigest, positionOf } from './digest-tree.ts'
import { costBytes, NodeMap, type ApplyResult, type Change } from './node-map.ts'
import { MAX_KEY_BYTES, MAX_NODE_NAME_BYTES, MAX_STATE_MESSAGE_BYTES, MAX_TTL_MS, MAX_VALUE_BYTES, MAX_VERSION } from './state-codec.ts'
import type { DeltaSection, NodeDigest } from './state-messages.ts'
import type { StateOptions, StateOutput, StateSettings } from './state-types.ts'

/** An `ApplyResult`, or the reason why a delta was not applied: it is unwanted, there is no room, or no honest node would send it. */
export type TakeResult = ApplyResult | 'unwanted' | 'no-room' | { readonly refused: string }

/** No clock reaches this, and larger numbers would soon be inexact. */
const MAX_GENERATION = 2 ** 52

export class StateStore {
  readonly tree: DigestTree<NodeMap> = new DigestTree()
  readonly own: NodeMap
  bytesHeld = 0
  overflowedNodes = 0
  overflowedDeltas = 0
  droppedQuarantines = 0
  refutations = 0
  readonly #maps: Map<string, NodeMap> = new Map()
  /** By forgotten node: the last generation that is refused, and until when. */
  readonly #quarantine: Map<string, { readonly generation: number; readonly until: number }> = new Map()
  readonly #settings: StateSettings
  readonly #emit: (output: StateOutput) => void
  /** The wall clock minus `now`; undefined without a wall clock. */
  readonly #clockOffsetMs: number | undefined
  /** A lower bound for the next expiry. */
  expiryAt: number = Infinity
  /** When this node's tombstones are next checked. */
  collectAt: number = Infinity
  #refutedAt = -Infinity

  constructor(options: StateOptions, settings: StateSettings, emit: (output: StateOutput) => void, now: number) {
    const { maxMessageBytes, fanout, maxBurstMessages } = settings
    assert(maxMessageBytes >= 64 && maxMessageBytes <= MAX_STATE_MESSAGE_BYTES, `messages of 64 to ${MAX_STATE_MESSAGE_BYTES} bytes`)
    assert(fanout >= 1 && maxBurstMessages >= 1, 'at least one node to tell, and one message for it')
    assert(isName(options.node, MAX_NODE_NAME_BYTES), 'a node with a name that fits')
    this.#settings = settings
    this.#emit = emit
    this.#clockOffsetMs = options.wallClockMs === undefined ? undefined : options.wallClockMs - now
    this.own = this.#add(options.node, options.generation)
    this.own.isWhole = true
  }

  get(node: string): NodeMap | undefined {
    return this.#maps.get(node)
  }

  all(): NodeMap[] {
    return [...this.#maps.values()]
  }

  // ---- this node's own map ----

  /** The reason why this node may not set this value; undefined if it may. */
  check(key: string, value: Uint8Array): string | undefined {
    const { maxNodeBytes } = this.#settings
    if (!isName(key, MAX_KEY_BYTES)) return `a key has 1 to ${MAX_KEY_BYTES} bytes of UTF-8`
    if (value.length > MAX_VALUE_BYTES) return `a value has at most ${MAX_VALUE_BYTES} bytes, not ${value.length}`
    const before = this.own.get(key)
    const replacedBytes = before?.value === undefined ? 0 : costBytes(key, before.value)
    const bytes = this.own.valueBytes - replacedBytes + costBytes(key, value)
    return bytes > maxNodeBytes ? `the state of a node has at most ${maxNodeBytes} bytes, not ${bytes}` : undefined
  }

  /** Sets a key, or removes it if the value is undefined. */
  put(key: string, value: Uint8Array | undefined, ttlMs: number | undefined, now: number): void {
    const { own } = this
    const bytes = own.bytes
    const change = own.put(key, value, ttlMs, now)
    this.#update(own, bytes)
    this.#changed(own, [change])
    if (value === undefined) this.collectAt = Math.min(this.collectAt, now + this.#settings.graceMs + this.#batchMs())
    this.#makeRoom()
  }

  /** Collects the tombstones that are old enough. */
  collect(now: number): void {
    if (now < this.collectAt) return
    const upTo = this.own.lastTombstoneBefore(now - this.#settings.graceMs)
    if (upTo > 0) this.#change(() => this.own.collect(upTo))
    const oldest = this.own.oldestTombstone()
    this.collectAt = oldest === undefined ? Infinity : oldest.changedAt + this.#settings.graceMs + this.#batchMs()
  }

  // ---- the maps of other nodes ----

  /** Whether the digest offers versions that this node lacks and wants. */
  isBehind(told: NodeDigest, now: number): boolean {
    const { node, generation, version } = told
    if (node === this.own.node || this.isQuarantined(node, generation, now) || this.#isTooFarAhead(generation, now)) return false
    const map = this.#maps.get(node)
    if (map === undefined) return this.#maps.size < this.#settings.maxNodes
    return generation > map.generation || (generation === map.generation && version > map.version)
  }

  /** Whether this node knows more than another. */
  isAhead(map: NodeMap, told: NodeDigest): boolean {
    return map.generation > told.generation || (map.generation === told.generation && map.version > told.version)
  }

  isQuarantined(node: string, generation: number, now: number): boolean {
    const quarantine = this.#quarantine.get(node)
    return quarantine !== undefined && now < quarantine.until && generation <= quarantine.generation
  }

  /** The reason why a digest cannot be true, or undefined. A digest of this node that is ahead of its own map is refuted here. */
  doubt(told: { readonly node: string; readonly generation: number; readonly version: number }, now: number): string | undefined {
    if (this.#isTooFarAhead(told.generation, now)) return `the generation ${told.generation} of ${told.node} is too far ahead of the clock`
    const { own } = this
    if (told.node !== own.node) return undefined
    const isLater = told.generation > own.generation
    if (told.generation < own.generation || (!isLater && told.version <= own.version)) return undefined
    if (told.generation >= MAX_GENERATION) return `the generation ${told.generation} claimed for this node is impossibly high`
    if (!isLater && told.version >= MAX_VERSION / 2) return `the version ${told.version} claimed for this node is impossibly high`
    if (now - this.#refutedAt < this.#settings.roundIntervalMs) return undefined
    this.#refutedAt = now
    this.refutations++
    this.#change(() => (isLater ? own.beginAnew(told.generation + 1) : own.refute(told.version)))
    return undefined
  }

  take(section: DeltaSection, now: number): TakeResult {
    const { node, generation } = section
    const doubt = this.doubt({ node, generation, version: section.to }, now)
    if (doubt !== undefined) return { refused: doubt }
    if (node === this.own.node || this.isQuarantined(node, generation, now)) return 'unwanted'
    const { maxNodes, maxNodeBytes, maxTotalBytes } = this.#settings
    let map = this.#maps.get(node)
    if (map === undefined) {
      if (section.from > 0) return 'gap'
      if (this.#maps.size >= maxNodes) {
        this.overflowedNodes++
        return 'no-room'
      }
    }
    const growthBytes = map === undefined ? sectionCostBytes(section) : map.growth(section)
    // A delta that needs no more room, such as a removal or a smaller value, is always applied.
    if (growthBytes > 0 && growthBytes < Infinity && this.bytesHeld + growthBytes > maxTotalBytes) {
      this.overflowedDeltas++
      return 'no-room'
    }
    map ??= this.#add(node, generation)
    const changes: Change[] = []
    const bytes = map.bytes
    // Allow twice the limit: until it has the later versions, a copy may hold an old large value beside its replacement.
    const result = map.apply(section, 2 * maxNodeBytes, changes, now)
    this.#update(map, bytes)
    this.#changed(map, changes)
    return result === 'too-large' ? { refused: `the state of ${node} exceeds the size limit` } : result
  }

  forget(node: string, now: number): void {
    const map = this.#maps.get(node)
    if (map === undefined || map === this.own) return
    const changes = [...map.values()].map(({ key }) => ({ key, value: undefined, version: map.version }))
    this.tree.remove(map)
    this.#maps.delete(node)
    this.bytesHeld -= map.bytes
    this.#changed(map, changes)
    const { quarantineMs, maxQuarantined } = this.#settings
    remember(
      this.#quarantine,
      node,
      { generation: map.generation, until: now + quarantineMs },
      maxQuarantined,
      () => this.droppedQuarantines++,
    )
  }

  /** Lifts the quarantine of a node that is back. */
  welcome(node: string): void {
    this.#quarantine.delete(node)
  }

  // ---- expiry ----

  /** Removes expired keys. */
  expire(now: number): void {
    if (now < this.expiryAt) return
    const { expirySlackMs } = this.#settings
    let next = Infinity
    for (const map of this.#maps.values()) {
      const slackMs = map === this.own ? 0 : expirySlackMs
      if (map.expiryAt + slackMs <= now) {
        for (const key of map.expired(slackMs, now)) {
          if (map === this.own) this.put(key, undefined, undefined, now)
          else this.#dropValue(map, key)
        }
      }
      next = Math.min(next, map.expiryAt + slackMs)
    }
    this.expiryAt = next
  }

  // ---- internals ----

  #add(node: string, generation: number): NodeMap {
    const map = new NodeMap(node, positionOf(node), generation)
    map.hash = hashDigest(node, generation, 0)
    this.#maps.set(node, map)
    this.tree.add(map)
    return map
  }

  #change(change: () => void): void {
    const bytes = this.own.bytes
    change()
    this.#update(this.own, bytes)
  }

  /** Updates the byte count, the tree and the next expiry after a change. */
  #update(map: NodeMap, bytesBefore: number): void {
    this.bytesHeld += map.bytes - bytesBefore
    this.expiryAt = Math.min(this.expiryAt, map.expiryAt + (map === this.own ? 0 : this.#settings.expirySlackMs))
    this.tree.update(map, hashDigest(map.node, map.generation, map.version))
  }

  /** Collects tombstones early if values need the room. Other nodes then walk the map again, so no removed key comes back. */
  #makeRoom(): void {
    const { own } = this
    while (own.bytes > this.#settings.maxNodeBytes) this.#change(() => own.collect(own.halfOfTombstones()))
  }

  #dropValue(map: NodeMap, key: string): void {
    const bytes = map.bytes
    const change = map.dropValue(key)
    this.bytesHeld += map.bytes - bytes
    if (change !== undefined) this.#changed(map, [change])
  }

  #changed({ node, generation }: NodeMap, changes: readonly Change[]): void {
    for (const { key, value, version } of changes) this.#emit({ type: 'changed', node, key, value, version, generation })
  }

  #isTooFarAhead(generation: number, now: number): boolean {
    return this.#clockOffsetMs !== undefined && generation > this.#clockOffsetMs + now + this.#settings.maxGenerationAheadMs
  }

  /** Tombstones are collected in batches, since each collection is a change that all nodes must learn. */
  #batchMs(): number {
    return Math.min(60_000, this.#settings.graceMs / 4)
  }
}

function sectionCostBytes({ entries }: DeltaSection): number {
  return entries.reduce((bytes, { key, value }) => bytes + costBytes(key, value), 0)
}

/** Whether other nodes accept this name: it is not empty, not too long, and survives a round trip through UTF-8. */
function isName(text: string, maxBytes: number): boolean {
  return text !== '' && utf8Encode(text).length <= maxBytes && utf8Decode(utf8Encode(text)) === text
}

/** Whether this is a valid time to live. */
export function isTtl(ttlMs: number | undefined): boolean {
  return ttlMs === undefined || (Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= MAX_TTL_MS)
}
