/**
 * Writes the changes of members into the inventory. Every seed sees all members, so one writer is enough: the first live seed by name.
 * A seed that becomes the writer compares all members with their records, and so makes up for the changes that nobody has written.
 */
import { isSameData } from '../../../core/lib/json/optional-fields.ts'
import { forEachOf } from '../../../outputs/parallel.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { onAbort } from '../../../system/waiting.ts'
import { isLive } from '../calls/member-calls.ts'
import { isLimited, type Member } from '../membership/member.ts'
import { isExpected } from '../membership/selector.ts'
import type { Node } from '../node/node.ts'
import { entryOf, nameOf, subjectOf, type Sighting } from './inventory-records.ts'
import { disputedTags } from './tag-claims.ts'

export interface KeeperParts extends Pick<Node, 'calls' | 'records' | 'clock' | 'log' | 'closing'> {
  /** The machines that hold a certificate, or only the one with that name. */
  readonly joinedMachines: (name?: string) => Iterable<JoinedMachine>
  /** The tags of the tokens, by their ids. */
  readonly tokenTags: () => Promise<ReadonlyMap<string, Sighting['tags']>>
}

export interface JoinedMachine {
  readonly name: string
  readonly at: number
  /** The id of its token. Undefined if it joined so long ago that its first certificate has ended. */
  readonly token: string | undefined
  /** The tags that a seed has given it since. */
  readonly tags: Sighting['tags'] | undefined
}

type Written = Map<string, Sighting | undefined>

/** Changes are gathered for this long. By then a new member's version is known too. */
const GATHER_MS = 5000
/** Live members are written again after this time, in case all seeds are down when one of them goes. */
const REFRESH_MS = 6 * 3_600_000
const WRITES_AT_ONCE = 16
const MACHINE = 'machine/'

export class InventoryKeeper {
  readonly #parts: KeeperParts
  readonly #changed = new Set<string>()
  /** The written sightings; undefined while another node is the writer. */
  #written: Written | undefined
  #isDue = false
  #isWriting = false
  #cancel: (() => void) | undefined

  constructor(parts: KeeperParts) {
    const { calls, records, closing } = parts
    this.#parts = parts
    const unwatch = [
      calls.onChange(({ name }) => this.#soon(name)),
      records.onChange((subject) => subject.startsWith(MACHINE) && this.#machineChanged(subject.slice(MACHINE.length))),
    ]
    onAbort(closing, () => [...unwatch, this.#cancel].forEach((end) => end?.()))
    this.#soon(calls.selfName)
  }

  /** A machine that joins is expected from that moment, so it is written at once. If that fails, the next round writes it. */
  #machineChanged(name: string): void {
    this.#soon(this.#parts.calls.selfName)
    if (this.#written === undefined) return
    this.#writeUnlisted(this.#written, name).catch(() => undefined)
    const [before, tags] = [this.#written.get(name), this.#givenTags(this.#parts.calls.member(name))]
    if (before !== undefined && tags !== undefined && !isSameData(tags, before.tags))
      this.#put(this.#written, name, { ...before, tags }).catch(() => undefined)
  }

  /** The tags that a seed has given a limited member since it joined. They need no confirmation. */
  #givenTags(member: Member | undefined): Sighting['tags'] | undefined {
    const [machine] = isLimited(member) ? this.#parts.joinedMachines(member!.name) : []
    return machine?.tags
  }

  #soon(name: string): void {
    if (!this.#parts.calls.self.isSeed) return
    this.#changed.add(name)
    if (this.#isDue) return
    this.#isDue = true
    if (!this.#isWriting) this.#schedule()
  }

  #schedule(): void {
    const { clock, log, closing } = this.#parts
    this.#cancel?.()
    if (closing.aborted) return
    this.#cancel = clock.schedule(this.#isDue ? GATHER_MS : REFRESH_MS, async () => {
      if (!this.#isDue) this.#written = undefined
      ;[this.#isDue, this.#isWriting] = [false, true]
      await this.#write().catch((error: unknown) => {
        log.debug({ reason: asPolycastError(error).message }, 'the inventory was not written')
        this.#written = undefined
        this.#isDue = true
      })
      this.#isWriting = false
      this.#schedule()
    })
  }

  async #write(): Promise<void> {
    const { calls, records } = this.#parts
    const [writer] = calls
      .seeds()
      .flatMap(({ name }) => (calls.isAgent(name) ? name : []))
      .toSorted()
    const names = new Set(this.#changed)
    this.#changed.clear()
    if (writer !== calls.selfName) return void (this.#written = undefined)
    if (this.#written === undefined) {
      const { subjects } = await records.list('inventory')
      this.#written = new Map([...subjects].map(([subject, found]) => [nameOf(subject), entryOf(found).seen]))
      for (const { name } of [calls.self, ...calls.others()]) names.add(name)
    }
    const written = this.#written
    await forEachOf(names, WRITES_AT_ONCE, async (name) => {
      const member = calls.member(name)
      // A Serf agent takes no deliveries.
      if (member === undefined || member.swarmPort === 0) return
      const disputed = await disputedTags(calls, member, written.get(name))
      const seen = { ...this.#sightingOf(member, written.get(name)), ...(disputed && { tags: this.#givenTags(member) ?? disputed }) }
      // The member may only have been slow to answer.
      if (disputed !== undefined && isLive(member)) this.#soon(name)
      // A retirement is recorded with some time to spare. Once the machine is gone that is taken off, so that a quick return counts.
      const isRetired = !isExpected(member) && seen.at < (entryOf((await records.read(subjectOf(name))).records).retiredAt ?? -Infinity)
      if (isRetired || !isSameData(seen, written.get(name))) await this.#put(written, name, seen, isRetired)
    })
    await this.#writeUnlisted(written)
  }

  /** Writes the machines that gossip does not list: those that have joined since they were last heard, and those with new tags. */
  async #writeUnlisted(written: Written, only?: string): Promise<void> {
    const { calls, joinedMachines, tokenTags } = this.#parts
    let tokens: ReturnType<typeof tokenTags> | undefined
    for (const { name, at, token, tags: given } of joinedMachines(only)) {
      const before = written.get(name)
      const isNew = token !== undefined && (before?.address === undefined || before.at < at)
      if (calls.member(name) !== undefined || (before === undefined && !isNew)) continue
      const tags = given ?? (isNew ? (await (tokens ??= tokenTags())).get(token) : undefined) ?? before?.tags ?? {}
      const seen = isNew ? { at, isLive: false, tags } : { ...before!, tags }
      if (calls.member(name) === undefined && !isSameData(seen, before)) await this.#put(written, name, seen)
    }
  }

  async #put(written: Written, name: string, seen: Sighting, isRetired = false): Promise<void> {
    await this.#parts.records.write(subjectOf(name), [
      { key: 'seen', value: seen },
      ...(isRetired ? [{ key: 'retired', value: seen.at }] : []),
    ])
    written.set(name, seen)
  }

  /** The member as it is now. It equals `before` if that is still true. */
  #sightingOf(member: Member, before: Sighting | undefined): Sighting {
    const { calls, clock } = this.#parts
    const now = Math.floor(clock.now())
    const version = calls.agentVersion(member.name) ?? before?.version
    const facts = { address: member.outbound?.seenAddress ?? member.address, version: version || undefined, tags: { ...member.tags } }
    if (isLive(member)) return { at: before?.isLive === true && now - before.at < REFRESH_MS ? before.at : now, isLive: true, ...facts }
    const goneAt = now - Math.round(calls.goneForMs(member.name))
    // A seed that has just started learns of old deaths as if they were new.
    const isKnown = before !== undefined && ((!before.isLive && before.address !== undefined) || goneAt === -Infinity)
    return { at: isKnown ? before.at : Math.max(0, goneAt), isLive: false, ...facts }
  }
}
