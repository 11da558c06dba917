/**
 * What somebody shows who gives orders from elsewhere, as CI does: a certificate with its key, as one line of text.
 *
 *     token = "pca1." certificate "." key "." authority          each in base64url: DER, the private number on P-256, DER
 *
 * Role, limits and expiry are in the certificate, which a seed issues. So every node can judge it without a list of tokens, and revoke it like
 * that of a machine. The authority is for the holder, who knows by it whom he speaks with.
 */
import { createPrivateKey, randomBytes, sign, verify, X509Certificate } from 'node:crypto'
import type { KeyObject } from 'node:crypto'

/** Somebody who can sign. */
export interface Credential {
  readonly certificate: X509Certificate
  readonly key: KeyObject
}

const PREFIX = 'pca1.'
const FORM = /^pca1\.([\w-]{100,8000})\.([\w-]{43})\.([\w-]{100,8000})$/

/** All are PEM: the certificate with its key, and the authority that issued it. */
export function writeAccessToken(certificate: string, key: string, authority: string): string {
  const { d = '' } = createPrivateKey(key).export({ format: 'jwk' })
  const der = (pem: string): string => new X509Certificate(pem).raw.toString('base64url')
  return `${PREFIX}${der(certificate)}.${d}.${der(authority)}`
}

/** The certificate and the key that belongs to it; undefined where the text is no such token. Whether it counts is another question. */
export function readAccessToken(token: string): Credential | undefined {
  const [, der = '', d = ''] = FORM.exec(token) ?? []
  try {
    const certificate = new X509Certificate(Buffer.from(der, 'base64url'))
    const key = createPrivateKey({ key: { ...certificate.publicKey.export({ format: 'jwk' }), d }, format: 'jwk' })
    // Certificates go through many hands; whoever has one alone could write any number beside it.
    const challenge = randomBytes(32)
    return verify('sha256', challenge, certificate.publicKey, sign('sha256', challenge, key)) ? { certificate, key } : undefined
  } catch {
    return undefined // Some part of it was changed or cut.
  }
}

/** The authority of a token, PEM; undefined where the text is no such token. */
export function authorityOf(token: string): string | undefined {
  const der = FORM.exec(token)?.[3]
  try {
    return der === undefined ? undefined : new X509Certificate(Buffer.from(der, 'base64url')).toString()
  } catch {
    return undefined // Some part of it was changed or cut.
  }
}
