/**
 * What is signed of an order to other members, and how (docs/specs/14-access.md §3).
 *
 * The signature covers a text that both sides make from the order itself, so nothing of it travels twice. The origin is a part of it: the
 * same order from another node is another order, and what a path or a URL gives is the origin's word.
 */
import { sign, verify, X509Certificate } from 'node:crypto'
import type { Placing } from '../data-plane/placing.ts'
import type { Credential } from './access-token.ts'

/** What the order says in any cluster. */
export interface OrderWords {
  readonly kind: 'delivery' | 'image' | 'command'
  readonly id: string
  /** The node that gives it to the others. */
  readonly origin: string
  readonly name: string
  readonly dest: string
  readonly createDirectories: boolean
  readonly placing?: Placing | undefined
  /** Hook, release and batches: a flat object. */
  readonly steps?: object | undefined
}

/** What else is signed. */
export interface OrderTerms {
  readonly selector: string
  /** The origin is a receiver too, where its tags match. */
  readonly here?: boolean
  /** The content, where the order names one by its id. */
  readonly content?: string
}

/** Goes with the order to each receiver. */
export interface OrderSignature extends OrderTerms {
  /** When it was signed, by the clock of that machine, ms since 1970. */
  readonly at: number
  /** Of whoever signed, base64 of its DER. */
  readonly certificate: string
  /** ECDSA with SHA-256 as DER, in base64. */
  readonly signature: string
  /** Certificates by which earlier authorities vouch for later ones, PEM: a receiver may not have heard of the newest yet. */
  readonly bridges?: readonly string[]
}

export function signOrder(words: OrderWords, terms: OrderTerms, { certificate, key }: Credential, at: number): OrderSignature {
  const signature = sign('sha256', textOf(words, terms, at), key).toString('base64')
  return { ...terms, at, certificate: certificate.raw.toString('base64'), signature }
}

/** The certificate whose key has signed exactly this; undefined where that is not so. */
export function signerOf(words: OrderWords, { certificate: der, signature, at, ...terms }: OrderSignature): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(Buffer.from(der, 'base64'))
    return verify('sha256', textOf(words, terms, at), certificate.publicKey, Buffer.from(signature, 'base64')) ? certificate : undefined
  } catch {
    return undefined // It is no certificate at all, or one of another kind of key.
  }
}

/** The bridges that come with a signature; none where one of them is no certificate. */
export function bridgesOf({ bridges = [] }: OrderSignature): X509Certificate[] {
  try {
    return bridges.map((pem) => new X509Certificate(pem))
  } catch {
    return [] // The signer then counts only by an authority that is known here.
  }
}

function textOf(words: OrderWords, { selector, here = false, content = '' }: OrderTerms, at: number): Buffer {
  const { kind, id, origin, name, dest, createDirectories, placing = {}, steps } = words
  const fields = ['polycast order 1', kind, id, origin, name, dest, createDirectories, pairsOf(placing), selector, here, content, at]
  return Buffer.from(JSON.stringify(steps === undefined ? fields : [...fields, pairsOf(steps)]))
}

function pairsOf(fields: object): [string, unknown][] {
  return Object.entries(fields).toSorted(([a], [b]) => (a < b ? -1 : 1))
}
