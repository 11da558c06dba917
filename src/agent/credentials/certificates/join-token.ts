/**
 * A join token lets a machine into a cluster. It is a line of text with two parts. The hash of the cluster's authority lets the machine
 * verify the seed. The secret proves to the seed that the machine was invited.
 *
 *   token = "pc1." base64url(32 bytes SHA-256 of the authority's certificate, 16 bytes secret, 2 bytes check)
 *
 * The check is the start of the SHA-256 of the bytes before it. It tells a truncated or mistyped token from a token of another cluster.
 */
import { randomBytes, X509Certificate, hash } from 'node:crypto'
import { fail } from '../../../system/errors.ts'

export interface JoinToken {
  /** SHA-256 of the certificate, hex. */
  readonly authority: string
  /** Hex. */
  readonly secret: string
}

const PREFIX = 'pc1.'
const HASH_BYTES = 32
const SECRET_BYTES = 16
const CHECK_BYTES = 2
const TOKEN_CHARACTERS = PREFIX.length + Math.ceil(((HASH_BYTES + SECRET_BYTES + CHECK_BYTES) * 8) / 6)

/** Makes a token for the cluster of the given authority (PEM). */
export function makeJoinToken(authority: string): string {
  const body = Buffer.concat([Buffer.from(authorityHash(authority), 'hex'), randomBytes(SECRET_BYTES)])
  return PREFIX + Buffer.concat([body, checkOf(body)]).toString('base64url')
}

/** Parses a token. Errors: join-token-damaged, which does not quote the token. */
export function readJoinToken(text: string): JoinToken {
  const refuse = (reason: string): Error => fail('join-token-damaged', { reason })
  if (text.startsWith('pca1.')) throw refuse('it is a token for orders')
  if (!text.startsWith(PREFIX)) throw refuse(`one begins with "${PREFIX}"`)
  if (text.length !== TOKEN_CHARACTERS) throw refuse(`it has ${text.length} characters, and not ${TOKEN_CHARACTERS}`)
  const bytes = Buffer.from(text.slice(PREFIX.length), 'base64url')
  const body = bytes.subarray(0, HASH_BYTES + SECRET_BYTES)
  if (!checkOf(body).equals(bytes.subarray(body.length))) throw refuse('a character of it is wrong')
  return { authority: body.toString('hex', 0, HASH_BYTES), secret: body.toString('hex', HASH_BYTES) }
}

/** The hash by which tokens name an authority (given as PEM). */
export function authorityHash(authority: string): string {
  return hash('sha256', new X509Certificate(authority).raw)
}

/** The text by which a machine proves that it has its former key. It holds the token's secret, so a proof counts for one token. */
export function formerText(secret: string): Buffer {
  return Buffer.from(`polycast former identity\n${secret}`)
}

function checkOf(body: Uint8Array): Buffer {
  return hash('sha256', body, 'buffer').subarray(0, CHECK_BYTES)
}
