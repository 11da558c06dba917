/**
 * The machines of a secured cluster, however long they have been off (docs/specs/26-upgrades.md §5). Gossip forgets a member after
 * `reconnect-timeout`. The inventory keeps it until it leaves, is forgotten by a command, or is revoked.
 *
 * Any member can gossip that another has retired. So that counts only if a seed has recorded it: for its own operator, for an admin token,
 * or at the call of the machine itself.
 */
import { z } from 'zod'
import { fail } from '../../../system/errors.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { isLive } from '../calls/member-calls.ts'
import { nothing, type TokenShown } from '../calls/call-fields.ts'
import { nodeCall } from '../calls/node-call.ts'
import { isExpected } from '../membership/selector.ts'
import { isLimited, type Member } from '../membership/member.ts'
import type { Node } from '../node/node.ts'
import { COPIES } from '../records/replicas.ts'
import { entryOf, nameOf, subjectOf, type InventoryEntry } from './inventory-records.ts'
import { serveTags, withDisputedTags } from './tag-claims.ts'

interface Parts extends Pick<Node, 'calls' | 'records' | 'clock' | 'isSecured' | 'isTemporary'> {
  /** The time since a name was last revoked, ms. */
  readonly revokedForMs: (name: string) => number | undefined
}

/** A revoked machine may still be listed as alive for this long. One that is heard later has joined again. */
const SHUTTING_OUT_MS = 120_000

/** A machine may still be listed as alive for this long after its retirement is recorded, and the clocks of seeds may differ a little. */
const RETIRING_MS = 60_000
const RETIRE_TIMEOUT_MS = 3000

/** `inventory.retire`: the caller leaves for good. */
const INVENTORY_RETIRE = nodeCall('inventory.retire', z.object({}), nothing)

const optional = z.optional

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
  /** The entries of retired machines as they were last read, for a node that does not hold them. */
  readonly #read: Map<string, InventoryEntry> = new Map()

  constructor(parts: Parts) {
    this.#parts = parts
    if (!parts.isSecured) return
    serveTags(parts.calls)
    parts.calls.handle(INVENTORY_RETIRE, (_params, { name }) => this.retire(name).then(() => ({})))
  }

  /** The machines, sorted by name. In a cluster that is not secured these are only the listed members. Errors: member-unreachable. */
  async machines(shown?: TokenShown): Promise<InventoryMachine[]> {
    const { calls } = this.#parts
    const entries = await this.#entries(shown)
    const listed = new Map([calls.self, ...calls.others()].map((member) => [member.name, member]))
    const names = [...new Set([...listed.keys(), ...entries.keys()])].toSorted()
    return names.flatMap((name) => this.#machineOf(name, listed.get(name), entries.get(name)) ?? [])
  }

  /**
   * The machines that are expected although gossip has forgotten them, or calls them retired, as dead members. A machine whose tags in
   * gossip are disputed is among them with its recorded tags. Errors: member-unreachable.
   */
  async unlisted(): Promise<Member[]> {
    const { calls } = this.#parts
    const entries = await this.#entries()
    // `calls.member` would also find a machine that gossip has forgotten lately.
    const listed = new Map([calls.self, ...calls.others()].map((member) => [member.name, member]))
    const names = new Set([...entries.keys(), ...listed.keys()])
    const expected = [...listed.values()].filter((member) => isExpected(member) && member.swarmPort > 0)
    for (const { name } of expected) names.delete(name)
    const dropped = [...names].flatMap((name) => this.#machineOf(name, listed.get(name), entries.get(name)) ?? [])
    const disputed = await withDisputedTags(calls, expected, (name) => entries.get(name)?.seen)
    const notRevoked = disputed.filter(({ name }) => this.#machineOf(name, listed.get(name), entries.get(name)) !== undefined)
    return [...dropped, ...notRevoked].map(asDeadMember)
  }

  /** Whether gossip says that a member has retired, and this node knows of no record of that. */
  isDoubted(name: string): boolean {
    const { calls, records } = this.#parts
    const member = calls.member(name)
    if (member === undefined || isExpected(member)) return false
    return [entryOf(records.held(subjectOf(name))), this.#read.get(name)].every(
      (entry) => this.#machineOf(name, member, entry) !== undefined,
    )
  }

  /** Asks the seeds for a machine's entry, which `isDoubted` then knows. Never rejects. */
  async lookUp(name: string): Promise<void> {
    this.#note(name, entryOf((await this.#parts.records.read(subjectOf(name))).records))
  }

  /** Whether gossip lists a member as a Serf agent, and a seed confirms that no machine has its name. Never rejects. */
  async isSerfAgent(name: string): Promise<boolean> {
    const { calls, records } = this.#parts
    const subject = subjectOf(name)
    const isEnough = (names: readonly string[]): boolean => records.replicas.of(subject).some((replica) => names.includes(replica.name))
    const { records: found, from } = await records.read(subject, { isEnough })
    const listed = calls.member(name)
    return isEnough(from) && listed?.swarmPort === 0 && this.#machineOf(name, listed, entryOf(found)) === undefined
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
    const { calls, records, clock } = this.#parts
    if (!this.#isKept) return
    if (!calls.self.isSeed) throw fail('seed-needed', { name: calls.selfName, doing: 'retire members' })
    const isListed = calls.member(name) !== undefined && !calls.isForgotten(name)
    const value = Math.ceil(clock.now()) + (isListed ? RETIRING_MS : 0)
    // The other seeds get the record all the same. Waiting for one that hangs would hold up a join that replaces a machine.
    await records.write(subjectOf(name), [{ key: 'retired', value }], { isEnough: (names) => names.length > 0 })
  }

  /**
   * Has another seed record that this machine leaves for good. Returns false if none has. Seeds before 0.7.0 believe gossip, and are not
   * asked.
   */
  async retireSelf(): Promise<boolean> {
    const { calls, isSecured } = this.#parts
    const seeds = calls.others().filter((member) => member.isSeed && isExpected(member) && calls.supports(member.name, 'retirements'))
    if (!isSecured || seeds.length === 0) return true
    const options = { timeoutMs: RETIRE_TIMEOUT_MS, needsSeedRole: true }
    return Promise.any(seeds.filter(isLive).map((seed) => calls.call(seed, INVENTORY_RETIRE, {}, options))).then(
      () => true,
      () => false,
    )
  }

  get #isKept(): boolean {
    const { calls, isSecured, isTemporary } = this.#parts
    return isSecured && isTemporary !== true && !isLimited(calls.self)
  }

  #note(name: string, entry: InventoryEntry): InventoryEntry {
    if (entry.retiredAt !== undefined && this.#parts.calls.member(name) !== undefined) this.#read.set(name, entry)
    else this.#read.delete(name)
    return entry
  }

  async #entries(shown?: TokenShown): Promise<Map<string, InventoryEntry>> {
    const { calls, records } = this.#parts
    if (!this.#isKept) return new Map()
    const replicas = records.replicas.all()
    if (this.isHere) return new Map([...records.subjects('inventory')].map((subject) => [nameOf(subject), entryOf(records.held(subject))]))
    const { subjects, from } = await records.list('inventory', shown)
    if (!replicas.some(({ name }) => from.includes(name) && calls.isAgent(name)))
      throw fail('member-unreachable', { address: 'the seeds', reason: 'none that keeps the inventory answers' })
    return new Map([...subjects].map(([subject, found]) => [nameOf(subject), this.#note(nameOf(subject), entryOf(found))]))
  }

  #machineOf(name: string, listed: Member | undefined, entry: InventoryEntry | undefined): InventoryMachine | undefined {
    const { calls, clock, revokedForMs } = this.#parts
    const { seen, retiredAt = -Infinity, releases, clockAheadMs } = entry ?? {}
    // A Serf agent takes no deliveries. Gossip that lists a machine of the inventory as one may be forged.
    if (listed?.swarmPort === 0 && seen?.address === undefined) return undefined
    const member = listed?.swarmPort === 0 ? undefined : listed
    const isDropped = member === undefined || !isExpected(member)
    if (member === undefined ? seen === undefined : isDropped && !this.#isKept) return undefined
    const now = Math.floor(clock.now())
    const isUp = member !== undefined && isLive(member)
    const goneAt = seen?.isLive === false && seen.address !== undefined ? seen.at : now - Math.round(calls.goneForMs(name))
    const at = isUp ? now : goneAt === -Infinity ? (seen?.at ?? -Infinity) : goneAt
    const revokedAt = now - (revokedForMs(name) ?? Infinity)
    if (!isUp && (at < revokedAt + SHUTTING_OUT_MS || (isDropped && at <= retiredAt))) return undefined
    const address = member?.outbound?.seenAddress ?? member?.address ?? seen?.address
    const version = calls.agentVersion(name) ?? seen?.version
    return {
      name,
      status: member === undefined ? 'absent' : isUp ? 'alive' : member.status === 'left' ? 'stopped' : 'dead',
      lastHeardAt: address !== undefined && at > 0 ? at : undefined,
      address,
      version,
      tags: { ...(isDropped ? (seen ?? member) : member)?.tags },
      releases,
      clockAheadMs,
    }
  }
}

/** A machine that is not listed, in the form that selectors match. Its port is unknown; 0 would mean that it takes no deliveries. */
export function asDeadMember({ name, tags }: Pick<Member, 'name' | 'tags'>): Member {
  return { name, tags, status: 'dead', address: '', gossipPort: 0, swarmPort: 1, incarnation: 0, isSeed: false, protocol: 0 }
}
