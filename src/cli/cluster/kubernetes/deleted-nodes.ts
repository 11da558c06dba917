/**
 * Finds the members whose Kubernetes node is gone. Events alone would miss a node that is deleted while the watch has lost its place or
 * does not run, so the nodes are also compared with the members. It has no I/O and no clock.
 */
import type { ListedMember } from '../../../agent/api/http/schemas/schemas-gossip.ts'

type Member = Pick<ListedMember, 'name' | 'status' | 'isStopped' | 'isSeed' | 'outbound'>

export class DeletedNodes {
  /** The members that are still to be marked as having left, each with the time at which its node was found missing. */
  readonly due: Map<string, number> = new Map()
  #nodes = new Set<string>()
  /** Members that were seen alive without a node. They are machines outside of Kubernetes. */
  #outsiders = new Set<string>()

  present(name: string): void {
    this.#nodes.add(name)
    this.#outsiders.delete(name)
    this.due.delete(name)
  }

  deleted(name: string, now: number): void {
    this.#nodes.delete(name)
    this.due.set(name, now)
  }

  /** Takes a whole list of the nodes. */
  listed(names: ReadonlySet<string>, now: number): void {
    for (const name of this.#nodes) if (!names.has(name)) this.deleted(name, now)
  }

  /**
   * Finds the dead or stopped members that have no Kubernetes node. Call this only while the nodes are up to date. Seeds are skipped
   * because they are named after their pods, and outbound members because they are not Kubernetes nodes.
   */
  compare(members: readonly Member[], now: number): void {
    const outsiders = new Set<string>()
    for (const { name, status, isStopped, isSeed, outbound } of members) {
      if (isSeed || outbound !== undefined || this.#nodes.has(name) || this.due.has(name)) continue
      if (status === 'alive' || this.#outsiders.has(name)) outsiders.add(name)
      else if (status === 'dead' || isStopped === true) this.due.set(name, now)
    }
    this.#outsiders = outsiders
  }
}
