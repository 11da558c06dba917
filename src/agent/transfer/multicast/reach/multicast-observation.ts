import type { LinkReport, PeerView } from '../../../../core/multicast/reach/reach-types.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'

/** The state of multicast at this node, for the doctor. */
export interface MulticastObservation {
  readonly port: number
  readonly links: readonly LinkObservation[]
  /** Links whose sockets could not be opened. */
  readonly problems: readonly { readonly interface: NetworkInterface; readonly error: PolycastError }[]
  /** The addresses of the links beyond the limit, the best first. */
  readonly unused: readonly NetworkInterface[]
  /** Other members that are alive and speak the protocol. */
  readonly members: readonly { readonly name: string; readonly address: string }[]
  /** The largest receive buffer that a program can get, bytes; undefined if the system does not report it. */
  readonly maxReceiveBufferBytes: number | undefined
}

export interface LinkObservation extends LinkReport {
  readonly interface: NetworkInterface
  readonly group: string
  readonly sendError: PolycastError | undefined
  readonly sentPackets: number
  readonly feedbackPort: number
  /** The members that hear this node, and whose answers to the doctor's request did not arrive at that port. */
  readonly unanswered: readonly PeerView[]
}
