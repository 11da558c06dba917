/**
 * The destinations of releases in the cluster: their histories, and the release that each member runs. docs/specs/18-releases.md §3.
 * A method's `signer` is the token that it asks for, and decides what is seen (sight/viewers.ts).
 */
import { posix } from 'node:path'
import { desiredOf, historyOf, nextRank, stepsOf } from '../../../../core/delivery/destination/release-history.ts'
import { groupOf } from '../../../../core/delivery/destination/undo-plan.ts'
import type { MembersOf } from '../../../../core/delivery/destination/undo-plan.ts'
import { isOwn } from '../../../../core/delivery/lead.ts'
import { isWithin } from '../../../../system/files/directory.ts'
import { forEachOf } from '../../../../outputs/parallel.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { isLive } from '../../../cluster/calls/member-calls.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import { isReceiver, parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { TokenShown } from '../../../cluster/calls/call-fields.ts'
import type { SeenOrder } from '../failover/lookup.ts'
import type { Viewer, Viewers } from '../sight/viewers.ts'
import { RELEASE_IN_USE } from '../delivery-messages.ts'
import type { ReleaseInUse } from '../delivery-messages.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { archivedOf, destOf, isRelease, laterOf } from './archived-release.ts'
import type { ArchivedRelease, History } from './archived-release.ts'
import type { DestinationInfo, MemberRelease } from './destination-info.ts'
import type { ReleaseArchive } from './release-archive.ts'
import { releasesOf } from './release-list.ts'
import type { LapsedOrder } from '../delivery-info.ts'
import { asDeadMember, type Inventory, type InventoryMachine } from '../../../cluster/inventory/inventory.ts'

interface Parts {
  readonly calls: Calls
  readonly ledger: Ledger
  readonly closing: AbortSignal
  readonly archive: ReleaseArchive
  readonly inventory: Inventory
  readonly viewers: Viewers
  readonly isSecured: boolean
  readonly isTemporary?: boolean
  /** This node's root for relative destinations. The other members are assumed to have the same one. */
  readonly destRoot: string
  /** The deliveries of the cluster that its replicas still have. Errors: member-unreachable. */
  readonly orders: (signer: OrderSigner | undefined) => Promise<SeenOrder[]>
  /** Errors: member-unreachable. */
  readonly lapsed: (signer: OrderSigner | undefined) => Promise<LapsedOrder[]>
  readonly inUseHere: (params: { dest: string }) => Promise<ReleaseInUse>
}

export type NewRelease = Pick<OrderRecord, 'dest' | 'name' | 'selector' | 'steps'>

/** The asker of a list, and the fields by which calls show its token. */
interface Asking {
  readonly viewer: Viewer | undefined
  readonly shown: TokenShown
  readonly lapses: ReadonlyMap<string, string>
}

interface Fleet {
  readonly machines: readonly InventoryMachine[]
  readonly isAsked: boolean
}

const CALLS_AT_ONCE = 64
const CALL_TIMEOUT_MS = 5_000
/** The longest that a new release waits for the first replica of its history. */
const RECENT_READ_MS = 3_000

export class Destinations {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Whether the cluster lasts only for one command with `--ssh`. */
  get isTemporary(): boolean {
    return this.#parts.isTemporary === true
  }

  /** The lowest rank that a new release may have. Never rejects. */
  async leastRank(order: NewRelease, signer: OrderSigner | undefined): Promise<number> {
    const { archive, ledger } = this.#parts
    const dest = destOf(order)
    const own = [...ledger.orders.values()].filter((one) => isRelease(one) && destOf(one) === dest)
    return nextRank([...(await archive.quickly(dest, this.#shown(signer))), ...own.map(({ createdAt, rank = createdAt }) => ({ rank }))])
  }

  /** The history of one destination, however its releases have spelled it. It is far cheaper than `find`. Never rejects. */
  async recent(dest: string, signer: OrderSigner | undefined): Promise<History> {
    const { archive, destRoot } = this.#parts
    const place = this.placeOf(dest)
    const spellings = isWithin(destRoot, place) ? [place, posix.relative(destRoot, place) || '.'] : [place]
    const archived = (await Promise.all(spellings.map((one) => archive.quickly(one, this.#shown(signer), RECENT_READ_MS)))).flat()
    const own = this.ownReleases((order) => this.placeOf(destOf(order)) === place)
    return historyOf(new Map([...archived, ...own].map((entry) => [entry.id, entry])).values())
  }

  /** The releases and undos that were ordered at this node, as far as its ledger has them. */
  ownReleases(isMeant: (order: OrderRecord) => boolean = () => true): ArchivedRelease[] {
    const { calls, ledger } = this.#parts
    return [...ledger.orders.values()].filter((order) => isRelease(order) && isOwn(order, calls.selfName) && isMeant(order)).map(archivedOf)
  }

  /** Whether an undo has taken a release back. Errors: member-unreachable. */
  async isUndone(id: string, signer: OrderSigner | undefined): Promise<boolean> {
    const [history = []] = await this.find(id, signer)
    const entry = history.find((one) => one.id === id)
    return entry !== undefined && !stepsOf(groupOf(history, entry.selector, this.membersOf())).some((step) => step.includes(entry))
  }

  /**
   * Finds the histories that `text` refers to. It may be the id of a delivery, a destination, or the name of a content or of a
   * destination's folder. Without a text, all histories are returned. Errors: member-unreachable.
   */
  async find(text?: string, signer?: OrderSigner): Promise<History[]> {
    const { all, unproven } = await this.#histories(signer)
    if (text === undefined) return all
    const tests: ((entry: ArchivedRelease) => boolean)[] = [
      ({ id }) => id === text,
      ({ dest }) => this.placeOf(dest) === this.placeOf(text),
      ({ dest, settings }) => settings.name === text || posix.basename(dest) === text,
    ]
    const found = tests.map((test) => all.filter((history) => history.some(test))).find((some) => some.length > 0)
    // An unproven release is in no history, so it is returned alone. Each member can then undo it only by its own local history.
    return found ?? unproven.filter(({ id }) => id === text).map((entry) => [entry])
  }

  /**
   * Lists the destinations. If `text` is given, each member is also asked which release it runs. With `whole` the list has the members of
   * every destination, and all machines of the inventory. `reported` asks nobody, and takes each member's last report.
   * Errors: release-not-found, member-unreachable.
   */
  async list(text?: string, whole?: 'asked' | 'reported', signer?: OrderSigner): Promise<DestinationInfo[]> {
    const { calls, viewers } = this.#parts
    const found = await this.find(text, signer)
    if (text !== undefined && found.length === 0) throw fail('release-not-found', { what: `to ${text}` })
    const isAnyStanding = found.some((history) => history.some(({ isStanding }) => isStanding))
    const lapses = new Map((isAnyStanding ? await this.#parts.lapsed(signer) : []).map(({ id, lapse }) => [id, lapse]))
    const fleet = whole && { machines: await this.machines(signer), isAsked: whole === 'asked' }
    const viewer = viewers.seesAll(signer) ? undefined : (viewers.here({ signer }) ?? { member: { name: calls.selfName } })
    const asking = { viewer, shown: this.#shown(signer), lapses }
    const described = []
    for (const history of found) described.push(await this.#describe(history, (text ?? whole) !== undefined, asking, fleet))
    return described
  }

  /** The machines of the inventory, each with those of its releases that the asker sees. Errors: member-unreachable. */
  async machines(signer?: OrderSigner): Promise<InventoryMachine[]> {
    const { inventory, viewers } = this.#parts
    const viewer = viewers.here({ signer })
    return (await inventory.machines(this.#shown(signer))).map(({ releases = {}, ...machine }) => {
      const seen = Object.entries(releases).filter(([dest]) => viewers.seesInUse(viewer, machine.name, dest))
      return seen.length === 0 ? machine : { ...machine, releases: Object.fromEntries(seen) }
    })
  }

  /** The absolute path that a destination's text names. */
  placeOf(dest: string): string {
    return posix.resolve(this.#parts.destRoot, dest)
  }

  /** Whether a destination is at or below one of these places, judged by their text. */
  isWithin(places: readonly string[], dest: string): boolean {
    return places.some((place) => isWithin(this.placeOf(place), this.placeOf(dest)))
  }

  /** Finds the members of selectors, or else the `machines`. Members that have left do not count, except stopped ones `withStopped`. */
  membersOf(machines?: readonly InventoryMachine[], withStopped: boolean = false): MembersOf {
    const { calls } = this.#parts
    const known =
      machines?.map(asDeadMember) ??
      [calls.self, ...calls.others()].filter(({ status, isStopped }) => status !== 'left' || (withStopped && isStopped))
    const found = new Map<string, Set<string>>()
    return (text) => {
      if (found.has(text)) return found.get(text)!
      const selector = parseSelector(text)
      const names = new Set(known.filter((member) => isReceiver(selector, member, '', true)).map(({ name }) => name))
      found.set(text, names)
      return names
    }
  }

  #shown(signer: OrderSigner | undefined): TokenShown {
    return this.#parts.viewers.shown({ signer, isForOrder: true })
  }

  /**
   * Merges the archive with the cluster's deliveries. The deliveries are read second, so if the archive shows a release as running and they
   * lack it, it is gone for good. In a secured cluster, a delivery of another node is `unproven` until the archive has checked its
   * signature.
   */
  async #histories(signer: OrderSigner | undefined): Promise<{ all: History[]; unproven: ArchivedRelease[] }> {
    const { archive, orders, isSecured, viewers } = this.#parts
    const viewer = viewers.here({ signer })
    const isSeen = (entry: ArchivedRelease): boolean => viewers.seesRelease(viewer, entry)
    const archived = await archive.all(this.#shown(signer))
    const gone = (entry: ArchivedRelease): ArchivedRelease => ({
      ...entry,
      isStanding: false,
      verdict: entry.verdict === 'running' ? 'halted' : entry.verdict,
    })
    const live = new Map(this.ownReleases().map((entry) => [entry.id, entry]))
    const proven = new Map([...archived, ...live.values()].map((entry) => [keyOf(entry), entry]))
    const unproven: ArchivedRelease[] = []
    for (const order of (await orders(signer)).filter(isRelease)) {
      const told = archivedOf(order)
      // The verdict needs all receipts, so an asker that sees only its own takes the archive's entry.
      const entry = order.isPartial === true ? (proven.get(keyOf(told)) ?? told) : told
      // A shown order has no signature, so the fields that follow from that are taken from the proven entry.
      const { holder, broughtBy } = proven.get(keyOf(entry)) ?? {}
      if (isSecured && !proven.has(keyOf(entry))) unproven.push(entry)
      else
        live.set(entry.id, { ...laterOf(live.get(entry.id) ?? entry, entry), ...(holder && { holder }), ...(broughtBy && { broughtBy }) })
    }
    const places = new Map<string, ArchivedRelease[]>()
    for (const entry of [...archived.filter(({ id }) => !live.has(id)).map(gone), ...live.values()].filter(isSeen))
      places.set(this.placeOf(entry.dest), [...(places.get(this.placeOf(entry.dest)) ?? []), entry])
    return {
      all: [...places].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, entries]) => historyOf(entries)),
      unproven: unproven.filter(isSeen),
    }
  }

  async #describe(history: History, hasMembers: boolean, { viewer, shown, lapses }: Asking, fleet?: Fleet): Promise<DestinationInfo> {
    const { calls, viewers } = this.#parts
    const membersOf = this.membersOf(fleet?.machines, true)
    const machines = new Map(fleet?.machines.map((machine) => [machine.name, machine]))
    const { dest } = history.at(-1)!
    const selectors = [...new Set(history.map(({ selector }) => selector))]
    const names = [...new Set(selectors.flatMap((selector) => [...membersOf(selector)]))].toSorted()
    // A node that has only ever ordered the releases is no member of the destination.
    const ownOf = (name: string): History => history.filter(({ selector }) => membersOf(selector).has(name))
    const desired = new Map(
      names.filter((name) => ownOf(name).some(({ settings }) => settings.leftOut !== name)).map((name) => [name, desiredOf(ownOf(name))]),
    )
    const wanted = new Set((desired.size > 0 ? [...desired.values()] : [desiredOf(history)]).map((entry) => entry?.contentId))
    const releases = releasesOf(history, wanted, membersOf, lapses)
    if (!hasMembers) return { dest, releases }
    const members: MemberRelease[] = []
    const isOrderer = viewer?.member !== undefined && history.some(({ origin }) => origin === calls.selfName)
    const seen = [...desired].filter(([name]) => isOrderer || viewers.seesInUse(viewer, name, dest))
    await forEachOf(seen, CALLS_AT_ONCE, async ([name, entry]) => {
      const machine = machines.get(name)
      const isAsked = machine === undefined || (fleet!.isAsked && machine.status === 'alive')
      const answer = isAsked ? await this.#ask(calls.member(name)!, { dest: entry?.dest ?? dest, ...shown }, entry?.contentId) : undefined
      members.push(machine === undefined ? answer! : withLastReport(machine, answer, entry ?? { dest }, calls))
    })
    return { dest, releases, members: members.toSorted((a, b) => (a.name < b.name ? -1 : 1)) }
  }

  async #ask(member: Member, question: { dest: string } & TokenShown, desiredContentId: string | undefined): Promise<MemberRelease> {
    const { calls, inUseHere, closing: signal } = this.#parts
    const about = { name: member.name, desiredContentId }
    if (!isLive(member))
      return { ...about, state: 'unknown', reason: member.loss?.message ?? (member.isStopped === true ? 'it is stopped' : 'it is down') }
    try {
      const inUse = await (member.name === calls.selfName
        ? inUseHere(question)
        : calls.call(member, RELEASE_IN_USE, question, { timeoutMs: CALL_TIMEOUT_MS, signal }))
      const isDesired = inUse.contentId !== undefined && inUse.contentId === desiredContentId
      return { ...about, ...inUse, state: isDesired ? 'desired' : inUse.path === undefined ? 'none' : 'other' }
    } catch (error) {
      return { ...about, state: 'unknown', reason: asPolycastError(error).message }
    }
  }
}

/** Completes a member's answer from the inventory. A machine that is off still runs the release that it has last reported. */
function withLastReport(
  { name, status, lastHeardAt, releases = {} }: InventoryMachine,
  answer: MemberRelease | undefined,
  { dest, contentId: desiredContentId, createdAt }: Pick<ArchivedRelease, 'dest'> & Partial<ArchivedRelease>,
  calls: Calls,
): MemberRelease {
  const about = { name, desiredContentId: desiredContentId || undefined, ...(status !== 'alive' && { isOff: true, lastHeardAt }) }
  const contentId = Object.hasOwn(releases, dest) ? releases[dest] : undefined
  const isSilent = contentId === undefined && (status !== 'alive' || !calls.isAgent(name))
  const reported: Omit<MemberRelease, 'name'> = contentId
    ? { state: contentId === desiredContentId ? 'desired' : 'other', contentId }
    : isSilent
      ? { state: 'unknown', reason: 'it has never reported a release there' }
      : { state: 'none' }
  const known = answer ?? reported
  // A machine that went off before the release was ordered cannot have it, whatever it runs.
  const isLacking = known.state === 'unknown' ? status !== 'alive' && (lastHeardAt ?? 0) < (createdAt ?? 0) : known.state !== 'desired'
  return { ...about, ...known, ...(isLacking && createdAt !== undefined && { lacksSince: createdAt }) }
}

function keyOf({ id, origin, dest, selector }: ArchivedRelease): string {
  return JSON.stringify([id, origin, dest, selector])
}
