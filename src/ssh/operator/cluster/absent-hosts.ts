/**
 * Adds the hosts that have no agent to the operator's membership, as dead members. One whose ssh has failed has its reason. So it gets its
 * receipt at once, and counts for batches, the summary and the exit code like any member that has failed.
 */
import { serialiseError, type PolycastError } from '../../../system/errors.ts'
import { Listeners } from '../../../system/listeners.ts'
import type { Member, MemberView } from '../../../agent/cluster/membership/membership.ts'
import { PROTOCOL } from '../../../agent/cluster/membership/protocol.ts'

export class AbsentHosts {
  readonly #absent = new Map<string, Member>()
  readonly #changes = new Listeners<Member>()

  /** Records a host as lost. If it is reported more than once, the first error is kept. */
  lose(name: string, error: PolycastError): void {
    if (this.#absent.get(name)?.loss === undefined) this.#add(name, { loss: serialiseError(error) })
  }

  /** Lists a host until it joins or is lost. */
  expect(name: string): void {
    this.#add(name, { isAwaited: true })
  }

  /**
   * Returns the members of `gossip` plus the absent hosts, for the operator's deliveries. The operator's own machine is marked as a sender
   * only, so that no selector matches it.
   */
  over(gossip: MemberView): MemberView {
    const absent = this.#absent
    const isHidden = (name: string): boolean => absent.get(name)?.loss !== undefined
    return {
      get self(): Member {
        return { ...gossip.self, isSenderOnly: true }
      },
      members: () => {
        const joined = gossip.members().filter(({ name }) => !isHidden(name))
        const names = new Set(joined.map(({ name }) => name))
        return [...joined, ...[...absent.values()].filter(({ name }) => !names.has(name))]
      },
      onChange: (listener) => {
        const ends = [this.#changes.add(listener), gossip.onChange((member) => isHidden(member.name) || listener(member))]
        return () => ends.forEach((end) => end())
      },
    }
  }

  #add(name: string, why: Pick<Member, 'loss' | 'isAwaited'>): void {
    const member: Member = {
      ...{ name, address: '', gossipPort: 1, swarmPort: 1, status: 'dead', tags: {}, incarnation: 0, isSeed: false, protocol: PROTOCOL },
      outbound: { seed: '', site: '', seenAddress: '' },
      ...why,
    }
    this.#absent.set(name, member)
    this.#changes.call(member)
  }
}
