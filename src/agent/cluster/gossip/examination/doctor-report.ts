/** The part of `polycast doctor`'s report about multicast: which nodes hear each other on each interface, and the findings. */
import type { MatrixEntry, PathState } from '../../../../core/multicast/reach/reach-types.ts'
import type { Finding } from './findings.ts'
import { diagnoseMulticast } from './multicast-diagnosis.ts'
import { type MulticastObservation } from '../../../transfer/multicast/reach/multicast-observation.ts'

/** One family on one interface. */
export interface MulticastLinkReport {
  readonly interface: string
  readonly family: number
  readonly address: string
  readonly group: string
  /** The state of the multicast that comes to this node. */
  readonly state: PathState
  readonly sinceMs: number
  /** False for an interface on which this node only listens. */
  readonly isSending: boolean
  /** Payload of the largest datagram that is tried. */
  readonly maxBytes: number
  /** Which nodes hear each other. On a link with many nodes, only the pairs that include this node. */
  readonly matrix: readonly MatrixEntry[]
}

export interface MulticastReport {
  readonly port: number
  readonly links: readonly MulticastLinkReport[]
  readonly findings: readonly Finding[]
}

/** Adds the observations of multicast to a report, if there are any. */
export function withMulticast(report: DoctorReport, observation: MulticastObservation | undefined): DoctorReport {
  return observation === undefined ? report : { ...report, multicast: reportOf(report.node, observation) }
}

function reportOf(node: string, observation: MulticastObservation): MulticastReport {
  return {
    port: observation.port,
    findings: diagnoseMulticast(observation),
    links: observation.links.map(({ link, interface: via, group, state, sinceMs, matrix, peers }) => ({
      interface: link.interface,
      family: link.family,
      address: via.address,
      group,
      state,
      sinceMs,
      isSending: link.isSending,
      maxBytes: link.maxBytes,
      matrix:
        matrix.length > 0
          ? matrix
          : peers.flatMap(({ member, heardBytes, isBroadcastHeard, lossShare, hearsBytes, hearsBroadcast, hearsLossShare }) => {
              if (member === undefined) return []
              const here: MatrixEntry = { by: node, of: member, multicastBytes: heardBytes, broadcast: isBroadcastHeard, lossShare }
              if (hearsBytes === undefined) return [here]
              return [here, { by: member, of: node, multicastBytes: hearsBytes, broadcast: hearsBroadcast, lossShare: hearsLossShare }]
            }),
    })),
  }
}

/** The result of an examination. */
export interface DoctorReport {
  /** The node that did the examination. */
  readonly node: string
  /** This node first. */
  readonly examined: readonly Examination[]
  /** The number of members that were left out because there are too many. */
  readonly skipped: number
  /** Multicast at this node; undefined if a target was named, or multicast is off. */
  readonly multicast: MulticastReport | undefined
}

/** One member, address or the node itself, with its findings. */
export interface Examination {
  readonly name: string
  /** `host:port`, or the target as it was given if it resolves to no address. */
  readonly address: string
  /** `self` for this node, `unknown` for an address of no member, else the member's status. */
  readonly status: 'self' | 'unknown' | 'alive' | 'leaving' | 'left' | 'failed'
  /** The cause first; empty if all is well. */
  readonly findings: readonly Finding[]
}
