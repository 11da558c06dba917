/**
 * Pushes news at once, so that a change reaches all nodes long before the periodic rounds would find it (docs/specs/05-state.md §5.3).
 *
 * This is rumor mongering (Demers et al., PODC 1987; Karp et al., FOCS 2000). A node that hears news pushes it to `fanout` nodes. The first
 * push carries the change itself. So does the second, unless enough other nodes have sent it meanwhile. Further pushes only say that there
 * is a change, so that nodes which missed it can ask.
 *
 * The number of pushes grows with the logarithm of the number of nodes. Reconciliation finds anything that is still missed, so a rumor may
 * be dropped at any time.
 */
import { digestBytes, sectionBytes } from './state-codec.ts'
import type { DeltaSection, NodeDigest, StateMessage } from './state-messages.ts'
import type { NodeMap } from './node-map.ts'
import { remember } from '../../lib/remember.ts'

interface Rumor {
  readonly node: string
  /** The version after which the change starts; undefined if only the digest is pushed. */
  from: number | undefined
  roundsLeft: number
  /** How often this node has pushed the rumor, and how often it has heard it again from others. */
  pushes: number
  heard: number
}

/** The change itself is pushed at most twice, and only once if this node has heard it again that often. */
const MAX_PUSHES = 2
const ENOUGH_HEARD = 2

export class Rumors {
  droppedCount = 0
  readonly #rumors: Map<string, Rumor> = new Map()
  /** The nodes whose rumor is more than the first state of a new member. */
  readonly #urgent: Set<string> = new Set()
  readonly #maxRumors: number

  constructor(maxRumors: number) {
    this.#maxRumors = maxRumors
  }

  get size(): number {
    return this.#rumors.size
  }

  /** Whether some rumor is more than the first state of a new member. */
  get isUrgent(): boolean {
    return this.#urgent.size > 0
  }

  /** Starts or restarts the rumor about a node. At the limit the oldest rumor is dropped. */
  add(node: string, from: number | undefined, rounds: number, isFirst: boolean = false): void {
    if (!isFirst) this.#urgent.add(node)
    const before = this.#rumors.get(node)
    // A change that was pushed once is not merged into the next. A node that missed it sees the gap and asks.
    const waiting = before?.pushes === 0 ? before.from : undefined
    const first = from === undefined || waiting === undefined ? (from ?? waiting) : Math.min(from, waiting)
    remember(this.#rumors, node, { node, from: first, roundsLeft: rounds, pushes: 0, heard: 0 }, this.#maxRumors, (oldest) => {
      this.forget(oldest.node)
      this.droppedCount++
    })
  }

  /** Another node has pushed the same news. */
  heard(node: string): void {
    const rumor = this.#rumors.get(node)
    if (rumor !== undefined) rumor.heard++
  }

  forget(node: string): void {
    this.#rumors.delete(node)
    this.#urgent.delete(node)
  }

  /** The messages of one push, newest news first. Rumors that do not fit wait for the next push. */
  push(mapOf: (node: string) => NodeMap | undefined, maxMessageBytes: number, maxMessages: number, now: number): StateMessage[] {
    const messages: StateMessage[] = []
    let digests: NodeDigest[] = []
    let sections: DeltaSection[] = []
    let room = maxMessageBytes - HEAD_BYTES
    const end = (): void => {
      messages.push({ type: 'news', digests, sections })
      digests = []
      sections = []
      room = maxMessageBytes - HEAD_BYTES
    }
    for (const rumor of [...this.#rumors.values()].reverse()) {
      const map = mapOf(rumor.node)
      if (map === undefined) {
        this.forget(rumor.node)
        continue
      }
      if (rumor.pushes === MAX_PUSHES || (rumor.pushes > 0 && rumor.heard >= ENOUGH_HEARD)) rumor.from = undefined
      const item = itemOf(rumor, map, maxMessageBytes - HEAD_BYTES, now)
      if (item.bytes > room && digests.length + sections.length > 0) {
        end()
        if (messages.length === maxMessages) break
      }
      room -= item.bytes
      if ('section' in item) sections.push(item.section)
      else digests.push(item.digest)
      rumor.pushes++
      rumor.roundsLeft--
      if (rumor.roundsLeft <= 0) this.forget(rumor.node)
    }
    if (digests.length + sections.length > 0) end()
    return messages
  }
}

/** The bytes of a message's type and count. */
const HEAD_BYTES = 4

type Item = { readonly section: DeltaSection; readonly bytes: number } | { readonly digest: NodeDigest; readonly bytes: number }

/** The change itself if it fits into a message, else only the digest. */
function itemOf({ from }: Rumor, map: NodeMap, roomBytes: number, now: number): Item {
  const { digest } = map
  if (from !== undefined && map.isWhole) {
    const section = map.section({ ...digest, version: from }, roomBytes, false, now)
    if (section?.isLast === true) return { section, bytes: sectionBytes(section) }
  }
  return { digest, bytes: digestBytes(digest) }
}
