/**
 * The machines of a secured cluster, however long they have been off (docs/specs/26-upgrades.md §5). Gossip forgets a member after
 * `reconnect-timeout`. The inventory keeps it until it leaves, is forgotten by a command, or is revoked.
 */
import { z } from 'zod'
import { fail } from '../../base/errors.ts'
import type { Inferred } from '../../base/inferred.ts'
import { isLive } from '../calls/member-calls.ts'
import { isLimited, type Member } from '../membership/member.ts'
import type { Node } from '../node/node.ts'
import { COPIES } from '../records/replicas.ts'
import { entryOf, nameOf, subjectOf, type InventoryEntry } from './inventory-records.ts'

interface Parts extends Pick<Node, 'calls' | 'records' | 'clock' | 'isSecured' | 'isTemporary'> {
  /** The time since a name was last revoked, ms. */
  readonly revokedForMs: (name: string) => number | undefined
}

/** A revoked machine may still be listed as alive for this long. One that is heard later has joined again. */
const SHUTTING_OUT_MS = 120_000

const optional = z.exactOptional

export type InventoryMachine = Inferred<typeof inventoryMachine>
export const inventoryMachine = z.object({
  name: z.string(),
  status: z.enum(['alive', 'stopped', 'dead', 'absent']).describe('`absent`: it has been off for so long that `members` does not list it'),
  lastHeardAt: optional(z.number().describe('milliseconds since 1970; left out if it is not known')),
  address: optional(z.string().describe('where it was last heard from; for an outbound member, the public address of its link')),
  version: optional(z.string()),
  tags: z.record(z.string(), z.string()),
  releases: optional(z.record(z.string(), z.string()).describe('by destination, the content id of the release that it last reported')),
  clockAheadMs: optional(z.number().describe("set if its clock differs from a seed's by over five minutes; negative if it is behind")),
})

export class Inventory {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The machines, sorted by name. In a cluster that is not secured these are only the listed members. Errors: member-unreachable. */
  async machines(): Promise<InventoryMachine[]> {
    const { calls } = this.#parts
    const entries = await this.#entries()
    const listed = new Map([calls.self, ...calls.others()].map((member) => [member.name, member]))
    const names = [...new Set([...listed.keys(), ...entries.keys()])].toSorted()
    return names.flatMap((name) => this.#machineOf(name, listed.get(name), entries.get(name)) ?? [])
  }

  /** The machines that gossip has forgotten, as dead members. Errors: member-unreachable. */
  async unlisted(): Promise<Member[]> {
    const { calls } = this.#parts
    const entries = await this.#entries()
    // `calls.member` would also find a machine that gossip has forgotten lately.
    for (const { name } of [calls.self, ...calls.others()]) entries.delete(name)
    return [...entries].flatMap(([name, entry]) => this.#machineOf(name, undefined, entry) ?? []).map(asDeadMember)
  }

  /** Whether this node holds the whole inventory, so that reading it costs no call. With up to three seeds, each has all records. */
  get isHere(): boolean {
    const { calls, records, isSecured } = this.#parts
    return isSecured && calls.self.isSeed && records.replicas.all().length <= COPIES
  }

  /** The machines that have left, were forgotten or were revoked. Errors: member-unreachable. */
  async retired(): Promise<string[]> {
    const { calls } = this.#parts
    return [...(await this.#entries())].flatMap(([name, entry]) =>
      this.#machineOf(name, calls.member(name), entry) === undefined ? name : [],
    )
  }

  /** Takes a machine out of the inventory until it is heard again. Errors: seed-needed, those of the disk. */
  async retire(name: string): Promise<void> {
    const { calls, records, clock, isSecured } = this.#parts
    if (!isSecured) return
    if (!calls.self.isSeed) throw fail('seed-needed', { name: calls.selfName, doing: 'retire machines that are no longer listed' })
    await records.write(subjectOf(name), [{ key: 'retired', value: Math.ceil(clock.now()) }])
  }

  async #entries(): Promise<Map<string, InventoryEntry>> {
    const { calls, records, isSecured, isTemporary } = this.#parts
    if (!isSecured || isTemporary === true || isLimited(calls.self)) return new Map()
    const replicas = records.replicas.all()
    if (this.isHere) return new Map([...records.subjects('inventory')].map((subject) => [nameOf(subject), entryOf(records.held(subject))]))
    const { subjects, from } = await records.list('inventory')
    if (!replicas.some(({ name }) => from.includes(name) && calls.supports(name, 'inventory')))
      throw fail('member-unreachable', { address: 'the seeds', reason: 'none that keeps the inventory answers; that needs 0.5.0 or later' })
    return new Map([...subjects].map(([subject, found]) => [nameOf(subject), entryOf(found)]))
  }

  #machineOf(name: string, member: Member | undefined, entry: InventoryEntry | undefined): InventoryMachine | undefined {
    const { calls, clock, revokedForMs } = this.#parts
    const { seen, retiredAt = -Infinity, releases, clockAheadMs } = entry ?? {}
    if (member === undefined ? seen === undefined : member.swarmPort === 0 || (member.status === 'left' && !member.isStopped))
      return undefined
    const now = Math.floor(clock.now())
    const isUp = member !== undefined && isLive(member)
    const goneAt = seen?.isLive === false && seen.address !== undefined ? seen.at : now - Math.round(calls.goneForMs(name))
    const at = isUp ? now : goneAt === -Infinity ? (seen?.at ?? -Infinity) : goneAt
    const revokedAt = now - (revokedForMs(name) ?? Infinity)
    if (!isUp && (at < revokedAt + SHUTTING_OUT_MS || (member === undefined && at <= retiredAt))) return undefined
    const address = member?.outbound?.seenAddress ?? member?.address ?? seen?.address
    const version = calls.agentVersion(name) ?? seen?.version
    return {
      name,
      status: member === undefined ? 'absent' : isUp ? 'alive' : member.isStopped === true ? 'stopped' : 'dead',
      ...(address !== undefined && at > 0 && { lastHeardAt: at }),
      ...(address !== undefined && { address }),
      ...(version !== undefined && { version }),
      tags: { ...(member?.tags ?? seen?.tags) },
      ...(releases && { releases }),
      ...(clockAheadMs !== undefined && { clockAheadMs }),
    }
  }
}

/** A machine that is not listed, in the form that selectors match. Its port is unknown; 0 would mean that it takes no deliveries. */
export function asDeadMember({ name, tags }: InventoryMachine): Member {
  return { name, tags, status: 'dead', address: '', gossipPort: 0, swarmPort: 1, incarnation: 0, isSeed: false, protocol: 0 }
}
