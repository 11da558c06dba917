/**
 * Identifies the other end of a connection, from its certificate and this node's trust material.
 *
 * Node's own verdict is not enough, for three reasons. It covers the handshake, which a resumed session skips. It reports a forged
 * certificate that has also expired as merely expired. And with `rejectUnauthorized` neither side learns the reason for a refusal. So
 * connections use `rejectUnauthorized: false`, and each one, resumed or not, is examined here before any data is sent or trusted.
 */
import { X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { assert } from '../../../core/lib/assert.ts'
import type { SecureContext } from 'node:tls'
import { fail } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { issuedAt, TAGS_URI } from './certificates.ts'
import { readLimits } from './limits-uri.ts'
import { ROLES } from './material.ts'
import type { Identity, TrustMaterial } from './material.ts'

/** The cheapest first. */
const CIPHERS = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'
/** The longest chain of authorities between a known one and the issuer of a certificate. */
const MAX_SUCCESSIONS = 8

export class PeerCheck {
  readonly #material: TrustMaterial
  readonly #authorities: X509Certificate[]
  readonly #revoked: ReadonlySet<string>
  #context: SecureContext | undefined

  constructor(material: TrustMaterial) {
    this.#material = material
    this.#authorities = material.authorities.map((pem) => new X509Certificate(pem))
    this.#revoked = new Set(material.revoked)
  }

  /** The TLS context for this node's incoming and outgoing connections: TLS 1.3 only, with the node's certificate. */
  context(): SecureContext {
    const { authorities, certificate, key, isTemporary = false } = this.#material
    this.#context ??= createSecureContext({
      // `examine` verifies the peer, so TLS needs the authorities only to show them. Unless this list is empty, Node first parses
      // all of its own root certificates, which takes about 70 ms.
      ca: isTemporary ? [] : [...authorities],
      cert: certificate,
      key,
      minVersion: 'TLSv1.3',
      ciphers: CIPHERS,
      // Without this, a server that requests client certificates refuses to resume sessions.
      sessionIdContext: 'polycast',
    })
    return this.#context
  }

  /**
   * Returns the owner of the peer's certificate, or the reason why it is refused.
   *
   * @param certificate from `getPeerX509Certificate`. Node returns it only once per connection, and never to a client that resumed a
   * session. So a client keeps the certificate of the first handshake with the session.
   * @param bridges certificates by which earlier authorities vouch for later ones, if no handshake has brought them.
   */
  examine(certificate: X509Certificate | undefined, now: number, bridges: readonly X509Certificate[] = []): Identity | PolycastError {
    if (certificate === undefined) return fail('certificate-missing', {})
    const name = shownName(certificate)
    if (certificate.ca || !this.#isIssuedHere(certificate, now, bridges)) return fail('certificate-foreign', { name })
    const identity = identityOf(certificate)
    if (identity === undefined) return fail('certificate-foreign', { name })
    const [from, until] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)]
    const revokedUntil = this.#material.revokedNames?.get(name) ?? 0
    if (this.#revoked.has(identity.serial) || issuedAt(certificate) <= revokedUntil) return fail('certificate-revoked', { name })
    if (isMember(identity) && issuedAt(certificate) <= (this.#material.replacedNames?.get(name) ?? 0))
      return fail('certificate-replaced', { name })
    if (now < from) return fail('certificate-early', { name, from: isoTime(from), now: isoTime(now) })
    if (now > until) return fail('certificate-expired', { name, until: isoTime(until), now: isoTime(now) })
    return identity
  }

  #isIssuedHere(certificate: X509Certificate, now: number, bridges: readonly X509Certificate[]): boolean {
    const isKnown = (): boolean => this.#authorities.some((authority) => isIssuedBy(certificate, authority))
    if (isKnown()) return true
    const shown: X509Certificate[] = []
    for (let next = certificate.issuerCertificate; next !== undefined && shown.length < MAX_SUCCESSIONS; next = next.issuerCertificate) {
      shown.push(next)
    }
    const valid = [...shown, ...bridges].filter(({ validTo }) => now <= Date.parse(validTo))
    // Remember these authorities: a resumed session shows only the certificate, without its chain.
    for (const vouched of vouchedFor(valid, this.#authorities))
      if (!this.#authorities.some(({ publicKey }) => publicKey.equals(vouched.publicKey))) this.#authorities.push(vouched)
    return isKnown()
  }
}

/** Selects the authority certificates that a known authority vouches for, directly or through others in the list. */
export function vouchedFor(certificates: readonly X509Certificate[], known: readonly X509Certificate[]): X509Certificate[] {
  const found: X509Certificate[] = []
  let left = certificates.filter(({ ca }) => ca).slice(0, MAX_SUCCESSIONS)
  for (;;) {
    const next = left.filter((one) => [...known, ...found].some((issuer) => isIssuedBy(one, issuer)))
    if (next.length === 0) return found
    found.push(...next)
    left = left.filter((one) => !next.includes(one))
  }
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

/** Reads the identity without checking the issuer. Returns undefined unless the certificate has a name and a Polycast role. */
export function identityOf(certificate: X509Certificate): Identity | undefined {
  // `toLegacyObject()` breaks `node:tls` unless that is already loaded. The bundle loads it at its first use.
  assert(typeof createSecureContext === 'function', 'node:tls is loaded')
  const subject: Partial<Record<string, string | string[]>> = { ...certificate.toLegacyObject().subject }
  const { CN: name, OU: unit } = subject
  const role = ROLES.find((one) => one === unit)
  if (typeof name !== 'string' || role === undefined) return undefined
  const identity = { name, role, serial: certificate.serialNumber.toLowerCase() }
  const names = certificate.subjectAltName ?? ''
  const limits = readLimits(role, names)
  return limits && { ...(isMember(identity) ? withTags(identity, names) : identity), ...limits }
}

let lastOwn: { readonly certificate: string; readonly identity: Identity | undefined } | undefined

/** The identity in a node's own certificate, PEM. The last one is kept, because a start asks for it many times and parsing is slow. */
export function ownIdentity(certificate: string): Identity | undefined {
  if (lastOwn?.certificate !== certificate) lastOwn = { certificate, identity: identityOf(new X509Certificate(certificate)) }
  return lastOwn.identity
}

/** Whether a node's own certificate is that of a seed. */
export function hasSeedRole({ certificate }: Pick<TrustMaterial, 'certificate'>): boolean {
  return ownIdentity(certificate)?.role === 'seed'
}

/** The tags that a node's own certificate fixes. */
export function fixedTags({ certificate }: Pick<TrustMaterial, 'certificate'>): Readonly<Record<string, string>> {
  return ownIdentity(certificate)?.tags ?? {}
}

/** The limits in a node's own certificate; undefined for a full member. */
export function ownLimits({ certificate }: Pick<TrustMaterial, 'certificate'>): Identity['memberLimits'] {
  return ownIdentity(certificate)?.memberLimits
}

function isMember({ role }: Identity): boolean {
  return role === 'node' || role === 'seed'
}

function withTags(identity: Identity, names: string): Identity {
  const uri = names.split(', ').find((one) => one.startsWith(`URI:${TAGS_URI}`))
  return uri === undefined ? identity : { ...identity, tags: Object.fromEntries(new URLSearchParams(uri.slice(`URI:${TAGS_URI}`.length))) }
}

/** The name in a certificate that is not verified yet, made safe for an error message. */
function shownName(certificate: X509Certificate): string {
  const name: unknown = certificate.toLegacyObject().subject?.CN
  return typeof name === 'string' && name !== '' ? name.replace(/\p{Cc}/gu, ' ').slice(0, 128) : '(without a name)'
}

function isoTime(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16)}Z`
}
