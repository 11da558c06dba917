import type { LinkReport } from '../../../../core/multicast/reach/reach-types.ts'
import type { PolycastError } from '../../../base/errors.ts'
import type { NetworkInterface } from '../../../base/network/interfaces.ts'

/** The state of multicast at this node, for the doctor. */
export interface MulticastObservation {
  readonly port: number
  readonly links: readonly LinkObservation[]
  /** Links whose sockets could not be opened. */
  readonly problems: readonly { readonly interface: NetworkInterface; readonly error: PolycastError }[]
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
}
