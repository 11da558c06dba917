/**
 * Signs orders to other members and verifies their signatures (docs/specs/14-access.md §3).
 *
 * The signature covers a text that both sides derive from the order, so no field travels twice. The text includes the origin, because the
 * origin decides which bytes a path or URL stands for. The same order from another node is therefore a different order.
 */
import { sign, verify, X509Certificate } from 'node:crypto'
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { CHECK_FIELDS, type Placing } from '../../../outputs/placing.ts'
import type { Identity } from '../../credentials/certificates/material.ts'
import { identityOf } from '../../credentials/certificates/peer-check.ts'
import type { Credential } from './access-token.ts'

/** The signed fields that an order has in any cluster, secured or not. */
export interface OrderWords {
  readonly kind: 'delivery' | 'image' | 'command' | 'url'
  readonly id: string
  /** The node that sends the order to the others. */
  readonly origin: string
  readonly name: string
  readonly dest: string
  readonly createDirectories: boolean
  readonly placing?: Placing
  /** Hook, release and batches: a flat object. */
  readonly steps?: Readonly<Record<string, unknown>>
}

/** The signed fields that only a secured cluster needs. */
export interface OrderTerms {
  readonly selector: string
  /** The origin is a receiver too, if its tags match. */
  readonly here?: boolean
  /** The content's id, if the order names one. */
  readonly content?: string
}

/** Travels with the order to each receiver. */
export interface OrderSignature extends OrderTerms {
  /** The time of signing by the signer's clock, ms since 1970. */
  readonly at: number
  /** The signer's certificate: DER in base64. */
  readonly certificate: string
  /** ECDSA with SHA-256 as DER, in base64. */
  readonly signature: string
  /** A second signature, which covers the placing's `CHECK_FIELDS` too. The first leaves them out, because 0.6.0 drops them. */
  readonly checksSignature?: string
  /** Certificates by which earlier authorities vouch for later ones, PEM: a receiver may not have heard of the newest yet. */
  readonly bridges?: readonly string[]
}

/** Receivers refuse a signature with a longer selector. */
const MAX_SIGNED_CHARACTERS = 64 * 1024

export function signOrder(words: OrderWords, given: OrderTerms, { certificate, key }: Credential, at: number): OrderSignature {
  const selector = signedSelector(given.selector)
  // When a long selector is signed without its names, the origin's name may be among those dropped, so `here` keeps it a receiver.
  const terms = selector === given.selector ? given : { ...given, selector, here: true }
  const [signature, checksSignature] = textsOf(words, terms, at).map((text) => sign('sha256', text, key).toString('base64'))
  return {
    ...terms,
    at,
    certificate: certificate.raw.toString('base64'),
    signature: signature!,
    checksSignature: checksSignature || undefined,
  }
}

/**
 * Returns a selector in the form that is signed. If it is too long to send with every offer, its names are left out. Each receiver still
 * checks the tags and the signer's limits, and only the order's origin or a seed can present the signature.
 */
export function signedSelector(text: string): string {
  if (text.length <= MAX_SIGNED_CHARACTERS) return text
  return (
    text
      .split(',')
      .filter((term) => !term.startsWith('name='))
      .join(',') || 'all'
  )
}

/** Returns the signer's certificate, or undefined if the signature does not match exactly this order. */
export function signerOf(words: OrderWords, signed: OrderSignature): X509Certificate | undefined {
  const { certificate: der, signature, checksSignature = '', at, ...terms } = signed
  try {
    const certificate = new X509Certificate(Buffer.from(der, 'base64'))
    const [text, whole] = textsOf(words, terms, at)
    const isSigned = verify('sha256', whole ?? text, certificate.publicKey, Buffer.from(whole ? checksSignature : signature, 'base64'))
    return isSigned ? certificate : undefined
  } catch {
    return undefined // The certificate is malformed, or has another type of key.
  }
}

/** The owner of a signature's certificate. Nothing is verified, so this is only for orders that were checked before. */
export function identityIn(signed: OrderSignature | undefined): Identity | undefined {
  try {
    return signed && identityOf(new X509Certificate(Buffer.from(signed.certificate, 'base64')))
  } catch {
    return undefined // The certificate is malformed, so every receiver refuses the order.
  }
}

/** The bridges that come with a signature; none if any of them is malformed. */
export function bridgesOf({ bridges = [] }: OrderSignature): X509Certificate[] {
  try {
    return bridges.map((pem) => new X509Certificate(pem))
  } catch {
    return [] // The signer is then accepted only if this node already knows its authority.
  }
}

/** The text without the fields for the checks, and the whole text if the order has such fields. */
function textsOf(words: OrderWords, terms: OrderTerms, at: number): [Buffer] | [Buffer, Buffer] {
  const placing = { ...words.placing }
  for (const field of CHECK_FIELDS) delete placing[field]
  const text = textOf({ ...words, placing }, terms, at)
  return CHECK_FIELDS.some((field) => words.placing?.[field] !== undefined) ? [text, textOf(words, terms, at)] : [text]
}

function textOf(words: OrderWords, { selector, here = false, content = '' }: OrderTerms, at: number): Buffer {
  const { kind, id, origin, name, dest, createDirectories, placing = {}, steps } = words
  const fields = ['polycast order 1', kind, id, origin, name, dest, createDirectories, pairsOf(placing), selector, here, content, at]
  return Buffer.from(JSON.stringify(steps === undefined ? fields : [...fields, pairsOf(steps)]))
}

/** An undefined field is left out, because the receiver never sees it. */
function pairsOf(fields: object): [string, unknown][] {
  return Object.entries(defined(fields)).toSorted(([a], [b]) => (a < b ? -1 : 1))
}
