/**
 * A member's own side of `polycast seed add` and `remove` (docs/specs/15-trust.md §7).
 *
 * The certificate decides whether a machine is a seed. So it is written before the authority's key and replaced after the key is deleted.
 * A crash in between leaves a seed without the key, which the next renewal brings back.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { fail } from '../../../system/errors.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { tagsProblem, withSeedMark } from '../../cluster/membership/member.ts'
import type { Records } from '../../cluster/records/records.ts'
import type { Caller } from '../../transfer/data-plane/data-plane.ts'
import type { Enrolment } from '../../credentials/certificates/issuer.ts'
import type { CertificateRenewer } from './certificate-renewer.ts'
import { keepEnrolment } from './secure-node.ts'
import { SEED_STATUS, type SeedStatus } from './seed-messages.ts'

export interface SeedParts {
  readonly calls: Pick<Calls, 'call' | 'live' | 'member' | 'seeds' | 'self' | 'selfName'>
  readonly records: Pick<Records, 'replicas' | 'level' | 'dropForeign' | 'takenOver'>
  /** Undefined in a cluster that is not secured. */
  readonly renewer: Pick<CertificateRenewer, 'issuer' | 'apply' | 'renewSoon' | 'spreader'> | undefined
  /** The ids of this node's unfinished orders that receivers accept only from a seed. */
  readonly ordersOfSeed: () => readonly string[]
  /** Whether a new seed could take over this node's standing orders. */
  readonly isHandedTo: (seed: string) => Promise<boolean>
  /** Sets or clears the seed's mark among this node's tags. */
  readonly announce: (isSeed: boolean) => Promise<void>
}

export const STATUS_TIMEOUT_MS = 5000

export class SeedRole {
  readonly #parts: SeedParts
  #isResigning = false

  constructor(parts: SeedParts) {
    this.#parts = parts
  }

  async status(): Promise<SeedStatus> {
    const { calls, renewer } = this.#parts
    const [hasKey, hasNewestKey] = [await renewer?.issuer.isSeed(), await renewer?.issuer.hasNewestKey()]
    const certificate = (await renewer?.issuer.material())?.certificate
    return { isSeed: calls.self.isSeed && !this.#isResigning && hasNewestKey !== false, hasKey: hasKey === true, certificate }
  }

  /** Refuses a caller that may not change seeds. Errors: seed-needed. */
  checkCaller({ name, hasSeedRole }: Caller): void {
    if (this.#parts.renewer !== undefined && hasSeedRole !== true) throw fail('seed-needed', { name, doing: 'add and remove seeds' })
  }

  /** Makes this node a seed. Errors: seed-change-refused, certificate-foreign, those of the disk. */
  async accept(enrolment: Enrolment | undefined): Promise<void> {
    const { calls, renewer, announce } = this.#parts
    if (this.#isResigning) throw this.#refusal('it is being removed as a seed', 'Run the command again when that has ended.')
    const problem = tagsProblem(withSeedMark(calls.self.tags, true))
    if (problem !== undefined) throw this.#refusal(`with the tag of a seed, ${problem}`, 'Remove a tag there: polycast tags --delete KEY')
    if (renewer === undefined) return announce(true)
    const { issuer } = renewer
    const { authorities, key } = await issuer.material()
    if (enrolment?.certificate === undefined || !new X509Certificate(enrolment.certificate).checkPrivateKey(createPrivateKey(key)))
      throw fail('certificate-foreign', { name: calls.selfName })
    await issuer.inTurn(async () => {
      await keepEnrolment(issuer.files, enrolment, authorities)
      await renewer.apply()
    })
    renewer.renewSoon()
  }

  /** Copies records to a new seed. Returns whether it has all that this node keeps for it. */
  async copyTo(name: string): Promise<boolean> {
    const { calls, records } = this.#parts
    const isReplica = (): boolean => calls.member(name)?.isSeed === true && records.replicas.all().some((one) => one.name === name)
    return isReplica() && (await records.level()) && isReplica()
  }

  /**
   * Makes this node a plain member. It counts as resigning before it asks the others, so two seeds that resign at once cannot rely on each
   * other. Errors: last-seed, seed-change-refused, those of the disk.
   */
  async resign(): Promise<void> {
    const { calls, records, renewer, announce } = this.#parts
    if (this.#isResigning) throw this.#refusal('it is being removed already', 'See the result with: polycast members --seeds')
    this.#isResigning = true
    const wasSeed = calls.self.isSeed
    try {
      if (wasSeed) await this.#handOver()
      await renewer?.issuer.inTurn(async () => {
        await renewer.issuer.giveUpKey(calls.self.address)
        await renewer.apply()
      })
    } catch (error) {
      if (wasSeed) await announce(true)
      // This brings the key back if only that was deleted.
      renewer?.renewSoon()
      throw error
    } finally {
      this.#isResigning = false
    }
    if (renewer === undefined) return
    renewer.renewSoon()
    await records.dropForeign()
  }

  async #handOver(): Promise<void> {
    const { calls, records, renewer, announce, ordersOfSeed } = this.#parts
    if (!(await this.#hasSuccessor())) throw fail('last-seed', { name: calls.selfName })
    // A plain member of a secured cluster may write only the records of its own orders.
    const [delivery] = renewer === undefined ? [] : records.takenOver('delivery')
    if (delivery !== undefined)
      throw this.#refusal(
        `it has taken over the delivery ${delivery} from another node`,
        `Wait for its end, or cancel it: polycast deliveries cancel ${delivery}`,
      )
    const orders = ordersOfSeed()
    if (orders.length > 0)
      throw this.#refusal(
        `members would then refuse these standing or unfinished orders, which it signs: ${orders.join(', ')}`,
        'Give each standing order again on another seed, with the same --to and --dest, and wait for the others. ' +
          `Or cancel each: polycast deliveries cancel ${orders[0]}`,
      )
    await announce(false)
    if (!(await records.level()))
      throw this.#refusal('another seed has not taken its records', 'Check the seeds with polycast doctor, and run the command again.')
  }

  async #hasSuccessor(): Promise<boolean> {
    const { calls, renewer } = this.#parts
    const options = { timeoutMs: STATUS_TIMEOUT_MS, needsSeedRole: renewer !== undefined }
    const answers = calls
      .live()
      .filter(({ isSeed }) => isSeed)
      .map(({ name }) => calls.call({ name }, SEED_STATUS, {}, options).then(({ isSeed }) => isSeed))
    return (await Promise.allSettled(answers)).some((answer) => answer.status === 'fulfilled' && answer.value)
  }

  #refusal(reason: string, hint: string): Error {
    return fail('seed-change-refused', { name: this.#parts.calls.selfName, reason, hint })
  }
}
