/**
 * Makes the certificates of a cluster: its authority, and what that issues to members and to those who give orders (X.509 v3, RFC 5280,
 * with keys on P-256). The owner's name is the common name, the role the organisational unit; the limits of the role `deliver` are a URI
 * among the subject's other names. `PeerCheck` reads them.
 */
import { createHash, createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { isIP } from 'node:net'
import { ipBytes } from '../gossip/ip-bytes.ts'
import { bits, encode, field, identifier, integer, octets, sequence, set, text, time, TRUE } from './der.ts'
import type { Identity } from './material.ts'

const DAY_MS = 86_400_000
/** How long a member's certificate is good for. */
export const CERTIFICATE_LIFETIME_MS: number = 30 * DAY_MS
/** Clocks may differ by this much before a new certificate is refused as one of the future. */
export const CLOCK_TOLERANCE_MS = 3_600_000
/** Replacing an authority is an order of the operator's, and never a matter of time. */
const AUTHORITY_LIFETIME_MS = 20 * 365 * DAY_MS

/** An authority with its key, both PEM. */
export interface Authority {
  readonly certificate: string
  readonly key: string
}

/** What a certificate is issued for. */
export interface Grant {
  readonly publicKey: KeyObject
  /** As the authority decides it, never as the asker wishes. */
  readonly owner: Omit<Identity, 'serial'>
  readonly now: number
  readonly lifetimeMs?: number
  /** IP addresses at which programs that know nothing of members may find the owner, as browsers do. */
  readonly addresses?: readonly string[]
}

/** A new key on P-256, PEM. */
export function makeKey(): string {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }) as string
}

/** A new authority, which vouches for itself. */
export function makeAuthority(now: number): Authority {
  const key = makeKey()
  const publicKey = createPublicKey(key)
  const subject = authorityName(publicKey)
  const certificate = certify({
    subject,
    issuer: subject,
    publicKey,
    issuerKey: key,
    from: now - CLOCK_TOLERANCE_MS,
    until: now + AUTHORITY_LIFETIME_MS,
    extensions: authorityExtensions,
  })
  return { certificate, key }
}

/** A certificate by which an authority vouches for a newer one: members that know the older one alone accept the newer by it. */
export function vouch(older: Authority, newer: string, now: number): string {
  const { publicKey } = new X509Certificate(newer)
  const issuer = new X509Certificate(older.certificate)
  return certify({
    subject: authorityName(publicKey),
    issuer: authorityName(issuer.publicKey),
    publicKey,
    issuerKey: older.key,
    from: now - CLOCK_TOLERANCE_MS,
    until: Date.parse(issuer.validTo),
    extensions: authorityExtensions,
  })
}

/** A certificate for a member, or for somebody who gives orders, PEM. */
export function issue(authority: Authority, grant: Grant): string {
  const { publicKey, owner, now, lifetimeMs = CERTIFICATE_LIFETIME_MS, addresses = [] } = grant
  const names = [
    // Programs that know nothing of members look here for the host.
    ...(HOST_NAME.test(owner.name) ? [encode(0x82, Buffer.from(owner.name))] : []),
    ...addresses.filter((address) => isIP(address) !== 0).map((address) => encode(0x87, ipBytes(address)!)),
    ...(owner.role === 'deliver' ? [encode(0x86, Buffer.from(limitsUri(owner)))] : []),
  ]
  const isMember = owner.role === 'node' || owner.role === 'seed'
  return certify({
    subject: sequence(attribute('2.5.4.11', owner.role), attribute('2.5.4.3', owner.name)),
    issuer: authorityName(createPublicKey(authority.key)),
    publicKey,
    issuerKey: authority.key,
    from: now - CLOCK_TOLERANCE_MS,
    until: now + lifetimeMs,
    extensions: () => [
      extension('2.5.29.19', sequence(), true),
      extension('2.5.29.15', bits(Buffer.of(0x80), 7), true),
      extension('2.5.29.37', sequence(...(isMember ? [SERVER_AUTH, CLIENT_AUTH] : [CLIENT_AUTH]))),
      ...(names.length > 0 ? [extension('2.5.29.17', sequence(...names))] : []),
    ],
  })
}

/** The limits of the role `deliver`, percent-encoded, so that nothing in them can end the name. */
function limitsUri({ to, destinations }: Omit<Identity, 'serial'>): string {
  const limits = new URLSearchParams()
  if (to !== undefined) limits.append('to', to)
  if (destinations !== undefined) limits.append('destinations', JSON.stringify(destinations))
  return `${LIMITS_URI}${limits.toString()}`
}

/** What the URI with the limits of the role `deliver` begins with. */
export const LIMITS_URI = 'polycast:deliver?'

const HOST_NAME = /^(?=.{1,253}$)[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*$/
const ECDSA_WITH_SHA256 = sequence(identifier('1.2.840.10045.4.3.2'))
const SERVER_AUTH = identifier('1.3.6.1.5.5.7.3.1')
const CLIENT_AUTH = identifier('1.3.6.1.5.5.7.3.2')

interface Certificate {
  readonly subject: Uint8Array
  readonly issuer: Uint8Array
  readonly publicKey: KeyObject
  readonly issuerKey: string
  readonly from: number
  readonly until: number
  readonly extensions: (publicKey: KeyObject) => Uint8Array[]
}

function certify({ subject, issuer, publicKey, issuerKey, from, until, extensions }: Certificate): string {
  const serial = randomBytes(16)
  // Neither negative nor with a zero in front, so that every program writes the same digits for it.
  serial[0] = 0x40 | (serial[0]! & 0x3f)
  const body = sequence(
    field(0, integer(Buffer.of(2))),
    integer(serial),
    ECDSA_WITH_SHA256,
    issuer,
    sequence(time(from), time(until)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    field(3, sequence(...extensions(publicKey), extension('2.5.29.35', sequence(encode(0x80, keyId(createPublicKey(issuerKey))))))),
  )
  const signature = sign('sha256', body, createPrivateKey(issuerKey))
  return new X509Certificate(sequence(body, ECDSA_WITH_SHA256, bits(signature))).toString()
}

function authorityExtensions(publicKey: KeyObject): Uint8Array[] {
  return [
    extension('2.5.29.19', sequence(TRUE), true),
    // Signing certificates, and nothing else.
    extension('2.5.29.15', bits(Buffer.of(0x04), 2), true),
    extension('2.5.29.14', octets(keyId(publicKey))),
  ]
}

/** Authorities of one cluster differ by their names, by which programs look for the issuer. */
function authorityName(publicKey: KeyObject): Buffer {
  return sequence(attribute('2.5.4.3', `Polycast authority ${keyId(publicKey).toString('hex').slice(0, 8)}`))
}

function attribute(type: string, value: string): Buffer {
  return set(sequence(identifier(type), text(value)))
}

function extension(type: string, value: Uint8Array, isCritical = false): Buffer {
  return sequence(identifier(type), ...(isCritical ? [TRUE] : []), octets(value))
}

/** RFC 7093 §2, method 1, over the whole key with its type. */
function keyId(publicKey: KeyObject): Buffer {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest()
    .subarray(0, 20)
}
