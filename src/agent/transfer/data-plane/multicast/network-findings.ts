/**
 * A node's measurements of its networks, for its later contents. They outlast a rest of the data plane.
 *
 * A network is known by its receivers, because one interface may lead to networks of different kinds.
 * docs/specs/11-multicast-transfer.md §1.
 */
import type { Finding } from '../../../../core/multicast/choice/way-choice.ts'

/** The measurements of each kind that a node keeps. The oldest one goes first. */
const MAX_KEPT = 8

interface Kinds {
  /** The rates of swarm and multicast. */
  readonly ways: Finding
  /** The rate that a session has found, bytes per second on the wire. */
  readonly rate: number
}

interface Kept<Kind extends keyof Kinds> {
  readonly kind: Kind
  readonly value: Kinds[Kind]
  /** The receivers for which it was measured. */
  readonly names: ReadonlySet<string>
}

export type KeptFindings = readonly Kept<keyof Kinds>[]

export class Findings {
  kept: KeptFindings

  /** `kept` is that of an earlier thread. */
  constructor(kept: KeptFindings = []) {
    this.kept = kept
  }

  /** The newest measurement in which most of these receivers took part. */
  about<Kind extends keyof Kinds>(kind: Kind, names: readonly string[]): Kinds[Kind] | undefined {
    return this.kept.findLast((kept): kept is Kept<Kind> => kept.kind === kind && isMostOf(kept.names, names))?.value
  }

  /** Replaces the measurements of the same receivers. */
  keep<Kind extends keyof Kinds>(kind: Kind, value: Kinds[Kind], names: ReadonlySet<string>): void {
    const others = this.kept.filter((kept) => kept.kind === kind && kept.names !== names && !isMostOf(names, [...kept.names]))
    this.kept = [...this.kept.filter((kept) => kept.kind !== kind), ...others.slice(1 - MAX_KEPT), { kind, value, names }]
  }
}

function isMostOf(set: ReadonlySet<string>, names: readonly string[]): boolean {
  return 2 * names.filter((name) => set.has(name)).length > names.length
}
