/**
 * Lets a member prove to another that its API was shown an access token (docs/specs/14-access.md §8).
 *
 *     proof = certificate "." signature          each in base64url: DER, and ECDSA with SHA-256 over ["polycast token shown 1",MEMBER]
 *
 * The proof names the member, so its reader cannot use it. It has no time, because the member has seen the token's key anyway.
 */
import { sign, verify, X509Certificate } from 'node:crypto'
import type { Credential } from './access-token.ts'

export function proveToken({ certificate, key }: Credential, member: string): string {
  return `${certificate.raw.toString('base64url')}.${sign('sha256', textOf(member), key).toString('base64url')}`
}

/** The token's certificate, or undefined if the proof was not made for this member. Issuer, expiry and revocation are not checked. */
export function provedCertificate(proof: string, member: string): X509Certificate | undefined {
  const [der = '', signature = ''] = proof.split('.')
  try {
    const certificate = new X509Certificate(Buffer.from(der, 'base64url'))
    return verify('sha256', textOf(member), certificate.publicKey, Buffer.from(signature, 'base64url')) ? certificate : undefined
  } catch {
    return undefined // The certificate is malformed, or has another type of key.
  }
}

function textOf(member: string): Buffer {
  return Buffer.from(JSON.stringify(['polycast token shown 1', member]))
}
