/**
 * What a seed and a machine that wants a certificate say to each other, over TLS on the port for deliveries, a JSON document a line:
 *
 *   seed     greeting: its time and its authorities
 *   machine  request: a token's secret and the name that it would like, or nothing but its certificate, which is to be renewed
 *   seed     answer: the enrolment, or an error
 *
 * The machine has proved by the handshake to have the key for which it gets a certificate. It says nothing before it has found the
 * authority of its token behind the seed's certificate, and the seed's time near its own.
 */
import type { ErrorBody } from '../errors.ts'
import type { Enrolment } from './issuer.ts'

/** The name of the protocol (ALPN). */
export const JOIN_PROTOCOL = 'polycast-join'

/** The call by which a seed's data plane, which speaks with the machine, has the seed's main thread decide. No other node may make it. */
export const ADMIT = 'trust.admit'

export interface Greeting {
  /** Ms since 1970. */
  readonly now: number
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
}

export type EnrolmentRequest = { readonly type: 'join'; readonly secret: string; readonly name: string } | { readonly type: 'renew' }

export type EnrolmentAnswer = { readonly enrolment: Enrolment } | { readonly error: ErrorBody }

/** Nobody is waited for longer, ms. */
export const CONVERSATION_MS = 5000
