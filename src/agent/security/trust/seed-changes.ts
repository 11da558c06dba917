/**
 * `polycast seed add` and `remove` at the node where they are ordered (docs/specs/15-trust.md §7).
 *
 * A node whose role changes closes its links, so its answer may be lost. Both commands therefore end by asking it for its state, and both
 * can be repeated.
 */
import { X509Certificate } from 'node:crypto'
import { asPolycastError, fail, isPolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { NodeCall } from '../../cluster/calls/node-call.ts'
import { type Member } from '../../cluster/membership/member.ts'
import type { Credential } from '../access/access-token.ts'
import type { Enrolment } from '../../credentials/certificates/issuer.ts'
import { readKeyHolders } from '../../credentials/certificates/key-holders.ts'
import { askSeeds } from './ask-seeds.ts'
import { SEED_APPOINT, SEED_COPY, SEED_ORDER, SEED_RESIGN, SEED_STATUS, type SeedChange, type SeedStatus } from './seed-messages.ts'
import { checkSeedOrder, signSeedOrder, type SeedOrder, type SignedSeedOrder } from './seed-order.ts'
import { SeedRole, STATUS_TIMEOUT_MS, type SeedParts } from './seed-role.ts'

/** The timeout is long, because a call may have to copy all records. */
const CHANGE_TIMEOUT_MS = 120_000
/** The time within which a change must become visible. */
const CONFIRM_MS = 20_000
const POLL_MS = 100

export class SeedChanges {
  readonly own: SeedRole
  readonly #parts: SeedParts
  readonly #clock: Clock

  constructor(parts: SeedParts, clock: Clock) {
    this.own = new SeedRole(parts)
    this.#parts = parts
    this.#clock = clock
  }

  /**
   * Carries out an order from the API. In a secured cluster, a plain member forwards the order to a seed if it was given with a token.
   * Errors: as `remove`.
   */
  async carryOut(order: SeedOrder, token?: Credential): Promise<SeedChange> {
    const { calls, renewer } = this.#parts
    if (renewer === undefined || calls.self.isSeed || token === undefined) return this[order.action](order.name)
    const signed = signSeedOrder(order, calls.selfName, token, this.#clock.now())
    const isChanged = calls.member(order.name)?.isSeed !== (order.action === 'add')
    const seeds = calls.seeds().toSorted((a, b) => Number(a.name === order.name) - Number(b.name === order.name))
    const change = await askSeeds(calls, SEED_ORDER, signed, {
      // Each seed is asked twice, because the first answer is lost if one of the two nodes changes its role.
      seeds: seeds.flatMap((seed) => [seed, seed]),
      timeoutMs: 2 * CHANGE_TIMEOUT_MS,
      withoutSeeds: fail('seed-change-refused', { name: order.name, reason: 'no seed is alive', hint: 'Start one first.' }),
    })
    return { ...change, isChanged: change.isChanged || isChanged }
  }

  /** Carries out an order that the member `via` has passed on. Errors: as `remove`, not-secured, token-refused, role-too-small. */
  async takeOrder(order: SignedSeedOrder, via: string): Promise<SeedChange> {
    const { renewer } = this.#parts
    if (renewer === undefined) throw fail('not-secured', {})
    checkSeedOrder(order, via, await renewer.issuer.material(), this.#clock.now())
    return this[order.action](order.name)
  }

  /** Errors: seed-needed, member-not-found, member-unreachable, seed-change-refused, seed-change-unconfirmed, those of a disk. */
  async add(name: string): Promise<SeedChange> {
    const { calls } = this.#parts
    const member = this.#member(name, 'Start its agent, and run the command again.')
    const before = await this.#status(name)
    if (!before.isSeed) {
      const enrolment = await this.#enrolmentOf(member, before)
      await (name === calls.selfName ? this.own.accept(enrolment) : this.#order(name, SEED_APPOINT, { enrolment }))
    }
    await this.#confirm(name, async () => {
      if (!(await this.#status(name, true)).isSeed) return 'it does not act as a seed'
      if (calls.member(name)?.isSeed !== true) return 'gossip does not list it as a seed'
      if (!(await this.#copyRecords(name))) return 'it is a seed, but the records are not copied to all seeds'
      return (await this.#parts.isHandedTo(name)) ? undefined : 'it is a seed, but could not take over the standing orders yet'
    })
    return this.#result(name, !before.isSeed)
  }

  /** Errors: as `add`, last-seed. */
  async remove(name: string): Promise<SeedChange> {
    const { calls, renewer } = this.#parts
    const forGood = renewer === undefined ? 'polycast forget' : 'polycast revoke'
    const member = this.#member(name, `Start its agent, and run the command again. If it is gone for good: ${forGood} ${name}`)
    const before = await this.#status(name)
    await (name === calls.selfName ? this.own.resign() : this.#order(name, SEED_RESIGN, {}))
    await this.#confirm(name, async () => {
      const { isSeed, hasKey } = await this.#status(name)
      if (hasKey) return "it still has the authority's key"
      return isSeed || calls.member(name)?.isSeed === true ? 'it is still listed as a seed' : undefined
    })
    return this.#result(name, member.isSeed || before.isSeed || before.hasKey)
  }

  /** The member that a command names, if this node may change it and can reach it. */
  #member(name: string, hintIfDown: string): Member {
    const { calls, renewer } = this.#parts
    if (renewer !== undefined && !calls.self.isSeed) throw fail('seed-needed', { name: calls.selfName, doing: 'add and remove seeds' })
    const member = calls.member(name)
    if (member === undefined) throw fail('member-not-found', { name })
    if (member.swarmPort === 0) throw fail('seed-change-refused', { name, reason: 'it is a Serf agent', hint: 'Choose another machine.' })
    if (member.outbound !== undefined)
      throw fail('seed-change-refused', { name, reason: 'it is an outbound member', hint: 'Choose a machine that all others can dial.' })
    if (!isLive(member))
      throw fail('seed-change-refused', { name, reason: member.status === 'left' ? 'it has left' : 'it is dead', hint: hintIfDown })
    return member
  }

  async #status(name: string, mustBeSeed: boolean = false): Promise<SeedStatus> {
    const { calls, renewer } = this.#parts
    if (name === calls.selfName) return this.own.status()
    const options = { timeoutMs: STATUS_TIMEOUT_MS, needsSeedRole: mustBeSeed && renewer !== undefined }
    return calls.call({ name }, SEED_STATUS, {}, options)
  }

  /**
   * Issues a seed's certificate to a member. The other seeds are told of the new key holder before it gets the authority's key. Returns
   * undefined in a cluster that is not secured.
   */
  async #enrolmentOf({ name, address }: Member, { certificate = '' }: SeedStatus): Promise<Enrolment | undefined> {
    const { calls, renewer } = this.#parts
    if (renewer === undefined) return undefined
    if (!(await renewer.issuer.hasNewestKey()))
      throw fail('seed-change-refused', { name, reason: `${calls.selfName} lacks the newest authority's key`, hint: 'Use another seed.' })
    const enrolment = await renewer.issuer.promote(new X509Certificate(certificate), name, address)
    const others = calls.live().flatMap((one) => (one.isSeed ? one.name : []))
    await renewer.spreader.tell(enrolment.state, others)
    return enrolment
  }

  async #order<Params>(name: string, call: NodeCall<Params, object>, params: Params): Promise<void> {
    try {
      await this.#parts.calls.call({ name }, call, params, { timeoutMs: CHANGE_TIMEOUT_MS })
    } catch (error) {
      // A member closes its links when its role changes, so a lost answer may mean success. `#confirm` finds out whether it does.
      if (!isPolycastError(error, 'member-unreachable')) throw error
    }
  }

  /** Has every seed copy its share of the records to the new one. */
  async #copyRecords(to: string): Promise<boolean> {
    const { calls, records } = this.#parts
    const copies = records.replicas
      .all()
      .filter(({ name }) => name !== to)
      .map(({ name }) =>
        name === calls.selfName ? this.own.copyTo(to) : calls.call({ name }, SEED_COPY, { to }, { timeoutMs: CHANGE_TIMEOUT_MS }),
      )
    return (await Promise.all(copies)).every(Boolean)
  }

  /** Polls until `lack`, which describes what is still missing, returns undefined. */
  async #confirm(name: string, lack: () => Promise<string | undefined>): Promise<void> {
    for (const endsAt = this.#clock.now() + CONFIRM_MS; ; await pause(this.#clock, POLL_MS)) {
      const reason = await lack().catch((error: unknown) => asPolycastError(error).message.replace(/\.$/, ''))
      if (reason === undefined) return
      if (this.#clock.now() > endsAt) throw fail('seed-change-unconfirmed', { name, reason })
    }
  }

  async #result(name: string, isChanged: boolean): Promise<SeedChange> {
    const { calls, renewer } = this.#parts
    const holders = renewer === undefined ? [] : await readKeyHolders(renewer.issuer.files)
    const seeds = calls.seeds().map((seed) => seed.name)
    return { name, isChanged, seeds: seeds.toSorted(), hasHadKey: renewer !== undefined && (isChanged || holders.includes(name)) }
  }
}
