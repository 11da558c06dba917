/** Signs an order that only seeds carry out with an admin token, so that a plain member can pass it on (docs/specs/15-trust.md §7). */
import { sign, verify, X509Certificate } from 'node:crypto'
import { fail } from '../../../system/errors.ts'
import type { Credential } from '../access/access-token.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { PeerCheck } from '../../credentials/certificates/peer-check.ts'

export interface SeedOrder<Action extends string = 'add' | 'remove'> {
  readonly action: Action
  readonly name: string
}

export interface SignedSeedOrder<Action extends string = 'add' | 'remove'> extends SeedOrder<Action> {
  /** Ms since 1970. */
  readonly at: number
  /** The token's certificate, PEM. */
  readonly certificate: string
  /** Base64. */
  readonly signature: string
}

/** It is short to limit replays, but allows for clocks that differ by minutes. */
const MAX_AGE_MS = 15 * 60_000

/** `via` is the member that passes the order on. */
export function signSeedOrder<Action extends string>(
  order: SeedOrder<Action>,
  via: string,
  { certificate, key }: Credential,
  at: number,
): SignedSeedOrder<Action> {
  return { ...order, at, certificate: certificate.toString(), signature: sign('sha256', textOf(order, via, at), key).toString('base64') }
}

/** Errors: token-refused, role-too-small. */
export function checkSeedOrder(order: SignedSeedOrder<string>, via: string, material: TrustMaterial, now: number): void {
  const certificate = signerOf(order, via)
  if (certificate === undefined) throw fail('token-refused', { reason: 'it has not signed this order' })
  const identity = new PeerCheck(material).examine(certificate, now)
  if (identity instanceof Error)
    throw fail('token-refused', { reason: identity.message.replace(/^The/, 'the').replace(/\.$/, '') }, identity)
  if (identity.role !== 'admin') throw fail('role-too-small', { name: identity.name, role: identity.role, needed: 'admin' })
  if (Math.abs(now - order.at) > MAX_AGE_MS) throw fail('token-refused', { reason: `the clocks of ${via} and of the seed differ` })
}

function signerOf(order: SignedSeedOrder<string>, via: string): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(order.certificate)
    return verify('sha256', textOf(order, via, order.at), certificate.publicKey, Buffer.from(order.signature, 'base64'))
      ? certificate
      : undefined
  } catch {
    return undefined // The certificate is malformed, or has another type of key.
  }
}

function textOf({ action, name }: SeedOrder<string>, via: string, at: number): Buffer {
  return Buffer.from(JSON.stringify(['polycast seed order 1', action, name, via, at]))
}
