/**
 * Adds the hosts whose ssh has failed to the operator's membership, as dead members with their reasons. So each gets its receipt at once,
 * and counts for batches, the summary and the exit code like any member that has failed.
 */
import { serialiseError, type PolycastError } from '../../../agent/base/errors.ts'
import { Listeners } from '../../../agent/base/listeners.ts'
import type { Member, MemberView } from '../../../agent/cluster/membership/membership.ts'
import { PROTOCOL } from '../../../agent/cluster/membership/protocol.ts'

export class LostHosts {
  readonly #lost = new Map<string, Member>()
  readonly #losses = new Listeners<Member>()

  /** Records a host as lost. If it is reported more than once, the first error is kept. */
  add(name: string, error: PolycastError): void {
    if (this.#lost.has(name)) return
    const member: Member = {
      ...{ name, address: '', gossipPort: 1, swarmPort: 1, status: 'dead', tags: {}, incarnation: 0, isSeed: false, protocol: PROTOCOL },
      outbound: { seed: '', site: '', seenAddress: '' },
      loss: serialiseError(error),
    }
    this.#lost.set(name, member)
    this.#losses.call(member)
  }

  /**
   * Returns the members of `gossip` plus the lost hosts, for the operator's deliveries. The operator's own machine is marked as a sender
   * only, so that no selector matches it.
   */
  over(gossip: MemberView): MemberView {
    const lost = this.#lost
    return {
      get self(): Member {
        return { ...gossip.self, isSenderOnly: true }
      },
      members: () => [...gossip.members().filter(({ name }) => !lost.has(name)), ...lost.values()],
      onChange: (listener) => {
        const ends = [this.#losses.add(listener), gossip.onChange((member) => lost.has(member.name) || listener(member))]
        return () => ends.forEach((end) => end())
      },
    }
  }
}
