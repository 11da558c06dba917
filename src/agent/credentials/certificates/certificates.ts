/**
 * Creates the certificates of a cluster: its authority, and those that the authority issues to members and to signers of orders. They are
 * X.509 v3 (RFC 5280) with keys on P-256.
 *
 * The common name holds the owner's name, and the organisational unit holds the role. The limits of an access token are a URI among the
 * subject alternative names, and so are a member's fixed tags. `PeerCheck` reads all of these.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes, sign, X509Certificate, hash } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { isIP } from 'node:net'
import { isHostName } from '../../../system/network/addresses.ts'
import { ipBytes } from '../../../system/network/ip-bytes.ts'
import { bits, encode, field, identifier, integer, octets, sequence, set, text, time, TRUE } from './der.ts'
import { limitsUri } from './limits-uri.ts'
import type { Identity } from './material.ts'

const DAY_MS = 86_400_000
/** How long a member's certificate is valid. */
export const CERTIFICATE_LIFETIME_MS: number = 30 * DAY_MS
/** Certificates are backdated by this much, so that a node with a slow clock does not refuse a new one. */
export const CLOCK_TOLERANCE_MS = 3_600_000
/** An authority practically never expires: only the operator replaces it. */
const AUTHORITY_LIFETIME_MS = 20 * 365 * DAY_MS

/** An authority with its key, both PEM. */
export interface Authority {
  readonly certificate: string
  readonly key: string
}

/** The contents of a certificate that is to be issued. */
export interface Grant {
  readonly publicKey: KeyObject
  /** The authority decides this, never the applicant. */
  readonly owner: Omit<Identity, 'serial'>
  readonly now: number
  readonly lifetimeMs?: number
  /** The owner's IP addresses, for ordinary TLS clients such as browsers. */
  readonly addresses?: readonly string[]
  /** Further host names and addresses of the owner's API. */
  readonly hosts?: readonly string[]
}

/** A new key on P-256, PEM. */
export function makeKey(): string {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' }) as string
}

/** A new, self-signed authority. */
export function makeAuthority(now: number, lifetimeMs: number = AUTHORITY_LIFETIME_MS): Authority {
  const key = makeKey()
  return { certificate: certifyAuthority(createPublicKey(key), key, now, now + lifetimeMs), key }
}

/** Signs a newer authority with an older one. Members that know only the older one accept the newer by this certificate. */
export function vouch(older: Authority, newer: string, now: number): string {
  const until = Date.parse(new X509Certificate(older.certificate).validTo)
  return certifyAuthority(new X509Certificate(newer).publicKey, older.key, now, until)
}

/** Issues a certificate to a member or to a signer of orders, PEM. */
export function issue(authority: Authority, grant: Grant): string {
  const { publicKey, owner, now, lifetimeMs = CERTIFICATE_LIFETIME_MS, addresses = [], hosts = [] } = grant
  const aliases = hosts.filter((host) => isIP(host) === 0 && host !== owner.name.toLowerCase())
  const all = [...new Set([...addresses, ...hosts])]
  const limits = limitsUri(owner)
  const names = [
    // Ordinary TLS clients check the host against these names.
    ...[owner.name, ...aliases].filter(isHostName).map((name) => encode(0x82, Buffer.from(name))),
    ...all.filter((address) => isIP(address) !== 0).map((address) => encode(0x87, ipBytes(address)!)),
    ...(owner.tags === undefined ? [] : [encode(0x86, Buffer.from(`${TAGS_URI}${new URLSearchParams(owner.tags).toString()}`))]),
    ...(limits === undefined ? [] : [encode(0x86, Buffer.from(limits))]),
  ]
  const isMember = owner.role === 'node' || owner.role === 'seed'
  return certify({
    subject: sequence(attribute('2.5.4.11', owner.role), attribute('2.5.4.3', owner.name)),
    publicKey,
    issuerKey: authority.key,
    now,
    until: now + lifetimeMs,
    extensions: [
      extension('2.5.29.19', sequence(), true),
      extension('2.5.29.15', bits(Buffer.of(0x80), 7), true),
      extension('2.5.29.37', sequence(...(isMember ? [SERVER_AUTH, CLIENT_AUTH] : [CLIENT_AUTH]))),
      ...(names.length > 0 ? [extension('2.5.29.17', sequence(...names))] : []),
    ],
  })
}

/** The prefix of the URI that holds a member's fixed tags. */
export const TAGS_URI = 'polycast:tags?'

/** When a certificate was issued, ms since 1970, rounded down to a second. */
export function issuedAt({ validFrom }: X509Certificate): number {
  return Date.parse(validFrom) + CLOCK_TOLERANCE_MS
}

const ECDSA_WITH_SHA256 = sequence(identifier('1.2.840.10045.4.3.2'))
const SERVER_AUTH = identifier('1.3.6.1.5.5.7.3.1')
const CLIENT_AUTH = identifier('1.3.6.1.5.5.7.3.2')

interface Certificate {
  readonly subject: Uint8Array
  readonly publicKey: KeyObject
  readonly issuerKey: string
  readonly now: number
  readonly until: number
  readonly extensions: readonly Uint8Array[]
}

function certify({ subject, publicKey, issuerKey, now, until, extensions }: Certificate): string {
  const issuer = createPublicKey(issuerKey)
  const serial = randomBytes(16)
  // The serial is positive and has no leading zero, so that every program prints the same digits for it.
  serial[0] = 0x40 | (serial[0]! & 0x3f)
  const body = sequence(
    field(0, integer(Buffer.of(2))),
    integer(serial),
    ECDSA_WITH_SHA256,
    authorityName(issuer),
    sequence(time(now - CLOCK_TOLERANCE_MS), time(until)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    field(3, sequence(...extensions, extension('2.5.29.35', sequence(encode(0x80, keyId(issuer)))))),
  )
  const signature = sign('sha256', body, createPrivateKey(issuerKey))
  return new X509Certificate(sequence(body, ECDSA_WITH_SHA256, bits(signature))).toString()
}

function certifyAuthority(publicKey: KeyObject, issuerKey: string, now: number, until: number): string {
  const extensions = [
    extension('2.5.29.19', sequence(TRUE), true),
    // Key usage: signing certificates only.
    extension('2.5.29.15', bits(Buffer.of(0x04), 2), true),
    extension('2.5.29.14', octets(keyId(publicKey))),
  ]
  return certify({ subject: authorityName(publicKey), publicKey, issuerKey, now, until, extensions })
}

/** Each authority of a cluster gets a distinct name, because TLS libraries look up an issuer by name. */
function authorityName(publicKey: KeyObject): Buffer {
  return sequence(attribute('2.5.4.3', `Polycast authority ${keyId(publicKey).toString('hex').slice(0, 8)}`))
}

function attribute(type: string, value: string): Buffer {
  return set(sequence(identifier(type), text(value)))
}

function extension(type: string, value: Uint8Array, isCritical = false): Buffer {
  return sequence(identifier(type), ...(isCritical ? [TRUE] : []), octets(value))
}

/** Computes a key identifier as in RFC 7093 §2, method 1, but over the whole key including its type. */
function keyId(publicKey: KeyObject): Buffer {
  return hash('sha256', publicKey.export({ type: 'spki', format: 'der' }), 'buffer').subarray(0, 20)
}
