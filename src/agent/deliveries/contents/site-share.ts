/**
 * Divides the option `site-rate` among the machines of a site (docs/specs/24-sharing.md §9).
 *
 * A site fetches one copy of a content, so only a few of its machines use the line at a time. Each of those tells the site's first member
 * by name once a second, and learns how many they are. A machine that is idle, or gets no answer, assumes that all of them use the line.
 */
import { z } from 'zod'
import { pause } from '../../../system/waiting.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import { siteOfMember, type Member } from '../../cluster/membership/member.ts'
import type { Node } from '../../cluster/node/node.ts'

type Direction = 'upload' | 'download'
type Both<T> = Readonly<Record<Direction, T>>

const PERIOD_MS = 1000
/** A machine uses the line if it needs this part of its share. Calls between agents need less. */
const USED_SHARE = 0.1
/** Bytes come in bursts, so a machine still counts for this long after its last busy period or its last call. */
const LEASE_MS = 4000

const count = z.int().min(1)
const SITE_SHARE = nodeCall(
  'site.share',
  z.object({ upload: z.boolean(), download: z.boolean() }),
  z.object({ upload: count, download: count }),
)

export class SiteShare {
  /** This node's part of the site's rate, bytes per second; 0 is no limit. */
  share: Both<number> = { upload: 0, download: 0 }
  readonly #node: Node
  /** Returns the site's rate at this moment, or undefined if the option is not set. */
  readonly #rate: () => Both<number> | undefined
  readonly #onChange: () => void
  /** At the site's first member: until when each machine counts, by this node's steady time. */
  readonly #leases: Both<Map<string, number>> = { upload: new Map(), download: new Map() }
  #isRunning = false

  constructor(node: Node, rate: () => Both<number> | undefined, onChange: () => void) {
    this.#node = node
    this.#rate = rate
    this.#onChange = onChange
    node.calls.handle(SITE_SHARE, async (uses, { name }) => this.#count(name, uses))
  }

  /** Begins to follow the option if it is set. No timer runs otherwise. */
  follow(): void {
    if (this.#isRunning || this.#rate() === undefined) return
    this.#isRunning = true
    void this.#run().finally(() => (this.#isRunning = false))
  }

  async #run(): Promise<void> {
    const { dataPlane, time, clock, closing } = this.#node
    const spentMs = { upload: Infinity, download: Infinity }
    const usedUntil = { upload: -Infinity, download: -Infinity }
    let users: Both<number> | undefined
    while (!closing.aborted) {
      const rate = this.#rate()
      const members = this.#members()
      this.#set(both((direction) => Math.ceil((rate?.[direction] ?? 0) / (users?.[direction] ?? members.length))))
      if (rate === undefined) return
      await pause(clock, PERIOD_MS, closing)
      // A data plane that has failed is reported elsewhere, and uses no line.
      const stats = await dataPlane.stats().catch(() => undefined)
      const uses = both((direction) => {
        const before = spentMs[direction]
        spentMs[direction] = 1000 * (stats?.[`offsite.${direction}Seconds`] ?? 0)
        if (spentMs[direction] - before > USED_SHARE * PERIOD_MS) usedUntil[direction] = time.now() + LEASE_MS
        return usedUntil[direction] > time.now()
      })
      const counted = uses.upload || uses.download ? await this.#ask(members, uses) : undefined
      users = counted && both((direction) => (uses[direction] ? counted[direction] : members.length))
    }
  }

  #members(): Member[] {
    const { calls } = this.#node
    const site = siteOfMember(calls.self)
    return [calls.self, ...calls.live().filter((member) => member.swarmPort > 0 && siteOfMember(member) === site)]
  }

  async #ask(members: readonly Member[], uses: Both<boolean>): Promise<Both<number> | undefined> {
    const { calls, closing } = this.#node
    const [name = calls.selfName] = members.flatMap((member) => (calls.isAgent(member.name) ? member.name : [])).toSorted()
    if (name === calls.selfName) return this.#count(name, uses)
    return calls.call({ name }, SITE_SHARE, uses, { timeoutMs: PERIOD_MS, signal: closing }).catch(() => undefined)
  }

  #count(name: string, uses: Both<boolean>): Both<number> {
    const { calls, time } = this.#node
    const member = calls.member(name)
    const isHere = member !== undefined && siteOfMember(member) === siteOfMember(calls.self)
    return both((direction) => {
      const leases = this.#leases[direction]
      if (isHere) leases.set(name, uses[direction] ? time.now() + LEASE_MS : -Infinity)
      for (const [one, until] of leases) if (until <= time.now()) leases.delete(one)
      return Math.max(1, leases.size)
    })
  }

  #set(share: Both<number>): void {
    if (share.upload === this.share.upload && share.download === this.share.download) return
    this.share = share
    this.#onChange()
  }
}

function both<T>(valueOf: (direction: Direction) => T): Both<T> {
  return { upload: valueOf('upload'), download: valueOf('download') }
}
