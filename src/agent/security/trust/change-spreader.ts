/**
 * Tells members of a change of their secured cluster.
 *
 * A change spreads along a tree. Each member tells a few others, and gives each of them a share of the remaining members to tell. The
 * change is signed, so no member can alter it. A member that misses it, because it was off, asks a seed at its next start and periodically.
 */
import { withoutKeys, type ClusterState, type SignedState } from '../../credentials/certificates/cluster-state.ts'
import type { Issuer } from '../../credentials/certificates/issuer.ts'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import { isLimited } from '../../cluster/membership/member.ts'
import { TRUST_NEWS, TRUST_TELL, type Spread } from './trust-messages.ts'

export interface ChangeSpreaderParts {
  readonly issuer: Pick<Issuer, 'signedState'>
  readonly gossip: Pick<GossipClient, 'members'>
  readonly calls: Pick<Calls, 'call'>
  readonly log: Pick<CodedLog, 'debug'>
}

/** The number of members that one node tells directly. */
const FAN_OUT = 8
/** The most limited members that a seed calls at a time. */
const MAX_TOLD_AT_ONCE = 256
const TELL_TIMEOUT_MS = 5000

export class ChangeSpreader {
  readonly #parts: ChangeSpreaderParts

  constructor(parts: ChangeSpreaderParts) {
    this.#parts = parts
  }

  /** On a seed: tells the named members of a change. Limited members are told directly, and without the keys of gossip. */
  async announce(state: SignedState, names: readonly string[]): Promise<Spread> {
    const allLimited = new Set(this.#parts.gossip.members().flatMap((member) => (isLimited(member) ? member.name : [])))
    const [full, limited] = [names.filter((name) => !allLimited.has(name)), names.filter((name) => allLimited.has(name))]
    return joined(await Promise.all([this.tell(state, full), this.#tellLimited(state, limited)]))
  }

  /** Tells the named members along a tree. If one does not answer, this node tells that member's share itself. */
  async tell(state: SignedState, names: readonly string[]): Promise<Spread> {
    const { gossip, calls } = this.#parts
    const wanted = new Set(names)
    const members = gossip.members().filter(({ name }) => wanted.has(name))
    // Seeds come first, so that they are told directly: no member in between can keep a revocation from them.
    const known = members.toSorted((a, b) => Number(b.isSeed) - Number(a.isSeed)).map(({ name }) => name)
    for (const name of known) wanted.delete(name)
    const groups = Array.from({ length: Math.min(FAN_OUT, known.length) }, (_, index) => known.filter((_one, at) => at % FAN_OUT === index))
    const told = await Promise.all(
      groups.map(async ([first = '', ...others]): Promise<Spread> => {
        try {
          return await calls.call({ name: first }, TRUST_TELL, { state, names: others }, { timeoutMs: TELL_TIMEOUT_MS })
        } catch (error) {
          return joined([this.#missed(first, error), await this.tell(state, others)])
        }
      }),
    )
    return joined([{ missing: [...wanted], behind: [] }, ...told])
  }

  async #tellLimited(signed: SignedState, names: string[]): Promise<Spread> {
    const { issuer, calls } = this.#parts
    if (names.length === 0) return joined([])
    const state = await issuer.signedState(() => withoutKeys(JSON.parse(signed.state) as ClusterState))
    const told: Spread[] = []
    const tellNext = async (): Promise<void> => {
      for (let name = names.pop(); name !== undefined; name = names.pop()) {
        try {
          const { isBehind } = await calls.call({ name }, TRUST_NEWS, { state }, { timeoutMs: TELL_TIMEOUT_MS })
          if (isBehind) told.push({ missing: [], behind: [name] })
        } catch (error) {
          told.push(this.#missed(name, error))
        }
      }
    }
    await Promise.all(Array.from({ length: MAX_TOLD_AT_ONCE }, tellNext))
    return joined(told)
  }

  #missed(member: string, error: unknown): Spread {
    this.#parts.log.debug({ member, reason: asPolycastError(error).message }, 'a member was not told of a change of the cluster')
    return { missing: [member], behind: [] }
  }
}

function joined(spreads: readonly Spread[]): Spread {
  return { missing: spreads.flatMap(({ missing }) => missing), behind: spreads.flatMap(({ behind }) => behind) }
}
