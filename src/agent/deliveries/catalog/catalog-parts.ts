/** The parts of a node that the catalog's names, export and import need, and the checks that they share. */
import type { Clock } from '../../../system/time/clock.ts'
import { fail } from '../../../system/errors.ts'
import type { TokenShown } from '../../cluster/calls/call-fields.ts'
import type { Decisions } from '../../cluster/etcd/decisions.ts'
import { COPIES } from '../../cluster/records/replicas.ts'
import type { KindName } from '../../cluster/records/record-kinds.ts'
import type { Subject } from '../../cluster/records/record.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { Contents } from '../contents/contents.ts'

export interface CatalogParts {
  readonly node: Pick<Node, 'records' | 'calls' | 'time' | 'clock' | 'closing'> & Pick<Contents, 'pins'>
  readonly clock: Clock
  /** Set if the names are kept in etcd. */
  readonly decisions: Decisions | undefined
  /** The node is in a secured cluster, and its certificate is not that of a seed. */
  readonly lacksSeedRole: () => boolean
}

/**
 * In a secured cluster, the replicas accept changes to the catalog only from a seed. Any other node would write a change to its own disk
 * alone and report success, so it refuses the request instead.
 * Errors: seed-needed.
 */
export function mustBeSeed({ node, lacksSeedRole }: CatalogParts, doing: string): void {
  if (lacksSeedRole()) throw fail('seed-needed', { name: node.calls.selfName, doing })
}

/** Lists all subjects of a kind. Errors: keepers-unreachable, if so many replicas were silent that a subject could be missing. */
export async function listWhole(
  { node: { records } }: CatalogParts,
  kind: KindName,
  shown?: TokenShown,
): Promise<ReadonlyMap<string, Subject>> {
  const { subjects, from } = await records.list(kind, shown)
  mustHaveAnswered(records.replicas.all(), from)
  return subjects
}

/** Errors: keepers-unreachable. */
export function mustHaveAnswered(replicas: readonly { readonly name: string }[], from: readonly string[]): void {
  const silent = replicas.map(({ name }) => name).filter((name) => !from.includes(name))
  if (silent.length < Math.min(COPIES, replicas.length)) return
  throw fail('keepers-unreachable', { reason: silent.length === 0 ? 'no seed is alive' : `no answer from ${silent.join(', ')}` })
}
