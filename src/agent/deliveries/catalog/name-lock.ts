/**
 * Lets one node at a time change a name that lies in records (docs/specs/17-records.md §9). It uses the replicas' locks for ids.
 *
 * Two changes exclude each other if each holds the lock at more than half of the same replicas. The two sides of a partition would choose
 * different replicas, so only the side with more than half of the seeds counts.
 */
import { hash } from 'node:crypto'
import { Queues } from '../../../system/queues.ts'
import { isLive, type Calls } from '../../cluster/calls/member-calls.ts'
import { holdingLock } from '../orders/failover/id-locks.ts'
import type { CatalogParts } from './catalog-parts.ts'

/** A replica grants a lock to a node, so the changes of one node take turns here. */
const queues = new Queues()

/** Does some work under the lock of a subject. `doubt` tells why another node may be changing it too, or gives undefined. */
export function underLock<T>({ node }: CatalogParts, subject: string, work: (doubt: () => string | undefined) => Promise<T>): Promise<T> {
  const id = `name/${hash('sha256', subject)}`
  return queues.run(`${node.calls.selfName} ${id}`, () =>
    holdingLock(node, { id, subject, isExact: true }, node.closing, (grantors) =>
      work(() => partitionDoubt(node.calls) ?? (node.records.replicas.areMost(grantors(), subject) ? undefined : 'too few of them answer')),
    ),
  )
}

/** A cluster without seeds counts all its members. Those that have left in order are on no side. */
function partitionDoubt(calls: Calls): string | undefined {
  const members = [calls.self, ...calls.others()].filter(({ status, swarmPort }) => status !== 'left' && swarmPort > 0)
  const voters = members.some(({ isSeed }) => isSeed) ? members.filter(({ isSeed }) => isSeed) : members
  const dead = voters.filter((member) => !isLive(member)).map(({ name }) => name)
  if (2 * dead.length < voters.length) return undefined
  return `${dead.slice(0, 5).join(', ')} may only be cut off, and change the name too. For a machine that is gone, run polycast forget NAME`
}
