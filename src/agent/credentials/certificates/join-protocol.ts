/**
 * The protocol between a seed and a machine that wants a certificate. It runs over TLS on the port for deliveries, with one JSON document
 * per line:
 *
 *   seed     greeting: its time, its authorities, and the address that it sees the machine at
 *   machine  request: to join (a token's secret and the name that it asks for), or to renew the certificate that it has shown
 *   seed     answer: the enrolment, or an error
 *
 * The TLS handshake proves that the machine owns the key that gets certified. The machine sends its request only after two checks: the
 * authority named by its token has issued the seed's certificate, and the seed's clock is close to its own.
 *
 * Every member also answers a third request: a seed that is being restored from a backup asks for the state of the cluster.
 * It changes nothing, so the doctor also uses it to learn whether a member accepts this node's certificate.
 *
 * And every member answers `reach`, for `polycast up`: it tries the ports of the member whose certificate the machine has shown.
 */
import type { ErrorBody } from '../../../system/errors.ts'
import type { ClusterState } from './cluster-state.ts'
import type { Enrolment, Former, RenewalWish } from './issuer.ts'

/** The name of the protocol (ALPN). */
export const JOIN_PROTOCOL = 'polycast-join'

/** A seed's data plane talks to the machine, and uses this call to let the main thread decide. No other node may make the call. */
export const ADMIT = 'trust.admit'

/** The call by which the data plane has the main thread try a member's ports. No other node may make it. */
export const TRY_REACH = 'trust.try-reach'

export interface ReachQuestion {
  readonly name: string
  /** Only the swarm port is tried. That shows whether an agent with this name runs. */
  readonly isNameOnly: boolean
}

export type ClosedPort = 'swarm' | 'gossip-tcp' | 'gossip-udp'

export interface ReachTrial {
  /** The entry for that name in the answering node's list of members. Absent if there is none, or the member has left. */
  readonly listed?:
    | { readonly address: string; readonly gossipPort: number; readonly swarmPort: number; readonly isLive: boolean }
    | undefined
  /** The ports at that address where no agent of that name has answered. */
  readonly closed: readonly ClosedPort[]
}

export interface Greeting {
  /** Ms since 1970. */
  readonly now: number
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
  /** The source address of the connection. */
  readonly seenAddress?: string
  /** An agent of 0.6.0 turns outbound only if a seed says this. */
  readonly knowsOutbound?: true
}

export type EnrolmentRequest =
  | {
      readonly type: 'join'
      readonly secret: string
      readonly name: string
      readonly isOutbound?: boolean
      readonly former?: Former
    }
  | ({ readonly type: 'renew' } & RenewalWish)
  | { readonly type: 'state' }
  | { readonly type: 'reach'; readonly isNameOnly: boolean }

export type EnrolmentAnswer =
  | { readonly enrolment: Enrolment }
  | { readonly state: ClusterState }
  | { readonly trial: ReachTrial }
  | { readonly error: ErrorBody }

/** The timeout for each step of the conversation. */
export const CONVERSATION_MS = 5000
