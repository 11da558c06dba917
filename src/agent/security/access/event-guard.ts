/**
 * Signs the events and queries of a secured cluster, and decides which of those that arrive may run handlers (docs/specs/14-access.md §7).
 *
 *     proof = varint at, 12 bytes nonce, text via, 64 bytes signature, lengthBytes certificate, *(lengthBytes bridge)
 *
 * Every holder of the gossip key can send any bytes, and can repeat those of others. So each receiver checks the signer by itself, and
 * takes a proof only once and only while it is new.
 */
import { createPrivateKey, randomBytes, sign, verify, X509Certificate, type KeyObject } from 'node:crypto'
import { join } from 'node:path'
import { fromHex, toHex } from '../../../core/lib/bytes.ts'
import { Reader } from '../../../core/wire/reader.ts'
import { Writer } from '../../../core/wire/writer.ts'
import type { Identity, TrustMaterial } from '../../credentials/certificates/material.ts'
import { hasSeedRole, ownIdentity, PeerCheck } from '../../credentials/certificates/peer-check.ts'
import { pemsOf } from '../../credentials/certificates/read-material.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { Credential } from './access-token.ts'
import { UsedProofs } from './used-proofs.ts'

export interface EventGuardOptions {
  readonly now: () => number
  /** Whether the events of members that are not seeds run handlers here. */
  readonly takesFromMembers: () => boolean
}

/** An event runs handlers, is refused for a reason, or has been here before. `sender` is undefined if nobody has proved to be that. */
export type Judgement =
  | { readonly result: 'admitted'; readonly sender: string | undefined }
  | { readonly result: 'refused'; readonly reason: string }
  | { readonly result: 'repeated' }

interface Proof {
  /** The time of signing by the clock of `via`, ms since 1970. */
  readonly at: number
  readonly nonce: string
  /** The member that has sent the event. It is the signer, or was shown the token that has signed. */
  readonly via: string
  readonly signature: Uint8Array
  /** The signer's certificate and its bridges, as they came. */
  readonly chain: Uint8Array
}

interface KnownSigner {
  readonly key: KeyObject
  readonly identity: Identity
  readonly validUntil: number
}

/** How long a proof is valid. Gossip may take minutes to bring an event that a member has missed. */
const MAX_AGE_MS = 15 * 60_000
/** A member is asked for its time at most once in this interval. */
const CLOCK_KEPT_MS = 60_000
const NONCE_BYTES = 12
const SIGNATURE_BYTES = 64
const MAX_NAME_BYTES = 1024
const MAX_CERTIFICATE_BYTES = 16_384
/** The most signers, and the most clocks, that are cached. Every member signs its replies, so a large cluster has to fit. */
const MAX_KNOWN = 16_384

export class EventGuard {
  /** Asks a member for its wall clock, over a link that proves who answers. The agent sets this once it can make calls. */
  askTime: (member: string) => Promise<number | undefined> = async () => undefined
  /** Asks over such a link whether a member's agent is too old to sign. It is false for a member that does not answer. */
  askIsOld: (member: string) => Promise<boolean> = async () => false
  readonly #options: EventGuardOptions
  readonly #used: UsedProofs
  /** The certificates that have passed, by the bytes of their chains. Examining one takes far longer than checking a signature. */
  readonly #signers: Map<string, KnownSigner> = new Map()
  readonly #clocks: Map<string, { readonly askedAt: number; readonly aheadMs: Promise<number> }> = new Map()
  #material: TrustMaterial
  /** These two are made at their first use, so that they do not slow the start. */
  #peers: PeerCheck | undefined
  #self: { readonly key: KeyObject; readonly chain: readonly X509Certificate[] } | undefined

  constructor(dataDirectory: string, material: TrustMaterial, options: EventGuardOptions) {
    this.#options = options
    this.#material = material
    this.#used = new UsedProofs(join(dataDirectory, 'event-proofs'), options.now)
  }

  /** Switches to new certificates. */
  use(material: TrustMaterial): void {
    this.#material = material
    this.#peers = this.#self = undefined
    this.#signers.clear()
  }

  /** The other members that take the events that this node signs. Their options are unknown here, so this node's `events-from` counts. */
  get heededBy(): 'all' | 'some' | 'none' {
    return hasSeedRole(this.#material) ? 'all' : this.#options.takesFromMembers() ? 'some' : 'none'
  }

  /**
   * Returns the proof for the text of an event or a reply. It is signed by the token, or else by this node. It has the nonce of the proof
   * `replaced`, so that a receiver takes only one of the two.
   */
  sign(text: string, token?: Credential, replaced?: Uint8Array): Uint8Array {
    const { key: ownKey, certificate: pems } = this.#material
    this.#self ??= { key: createPrivateKey(ownKey), chain: pemsOf(pems).map((pem) => new X509Certificate(pem)) }
    const { key } = token ?? this.#self
    const nonce = replaced === undefined ? randomBytes(NONCE_BYTES) : fromHex(readProof(replaced)!.nonce)!
    const head = { at: Math.floor(this.#options.now()), nonce: toHex(nonce), via: this.#name }
    const out = new Writer()
    out.varint(head.at)
    out.bytes(nonce)
    out.text(head.via)
    out.bytes(sign('sha256', signedBytes(head, text), { key, dsaEncoding: 'ieee-p1363' }))
    for (const { raw } of token === undefined ? this.#self.chain : this.#self.chain.with(0, token.certificate)) out.lengthBytes(raw)
    return out.finish().slice()
  }

  /** Judges an event that has come. With `isRepeat` it has come before, with another proof or without one. */
  async judge(text: string, bytes: Uint8Array | undefined, isRepeat: boolean = false): Promise<Judgement> {
    const takesFromMembers = this.#options.takesFromMembers()
    if (isRepeat && takesFromMembers) return { result: 'repeated' }
    const judgement = await this.#judge(text, bytes, takesFromMembers)
    // Serf agents and older versions sign nothing.
    return judgement.result === 'refused' && takesFromMembers ? { result: 'admitted', sender: undefined } : judgement
  }

  /** Whether a member has signed a text, with a certificate that is good now. The signature is checked in the thread pool. */
  isSignedBy(member: string, text: string, bytes: Uint8Array): Promise<boolean> {
    return this.#isSigned(text, bytes, ({ name, role }) => name === member && (role === 'node' || role === 'seed'))
  }

  /** As `isSignedBy`, for any seed. */
  isSignedBySeed(text: string, bytes: Uint8Array): Promise<boolean> {
    return this.#isSigned(text, bytes, ({ role }) => role === 'seed')
  }

  async #isSigned(text: string, bytes: Uint8Array, isWanted: (signer: Identity) => boolean): Promise<boolean> {
    const proof = readProof(bytes)
    if (proof === undefined) return false
    const signer = this.#signerOf({ ...proof, at: this.#options.now() })
    if (typeof signer === 'string' || !isWanted(signer.identity)) return false
    return new Promise((resolve) => verify(...checkOf(proof, text, signer), (error, holds) => resolve(error === null && holds)))
  }

  close(): Promise<void> {
    return this.#used.close()
  }

  get #name(): string {
    return ownIdentity(this.#material.certificate)!.name
  }

  async #judge(text: string, bytes: Uint8Array | undefined, takesFromMembers: boolean): Promise<Judgement> {
    const refused = (reason: string): Judgement => ({ result: 'refused', reason })
    const proof = bytes && readProof(bytes)
    if (proof === undefined) return refused('nobody has signed it, as Serf and agents before 0.7.0 do not')
    const signer = this.#signerOf(proof)
    if (typeof signer === 'string') return refused(signer)
    const { name, role } = signer.identity
    if (!verify(...checkOf(proof, text, signer))) return refused('it is not what was signed')
    if (role !== 'seed' && role !== 'admin' && !(role === 'node' && (takesFromMembers || name === this.#name)))
      return refused(`${name} is neither a seed nor a token of the role admin`)
    if (!(await this.#isRecent(proof))) return refused(`it was not signed just now, by the clock of ${proof.via}`)
    const until = Math.max(proof.at, this.#options.now() + MAX_AGE_MS) + MAX_AGE_MS
    return (await this.#used.take(`${name} ${proof.nonce}`, proof.at, until))
      ? { result: 'admitted', sender: name }
      : { result: 'repeated' }
  }

  /** Returns the signer, or the reason why its certificate is refused. */
  #signerOf({ chain, at }: Proof): KnownSigner | string {
    const key = Buffer.from(chain).toString('latin1')
    const known = this.#signers.get(key)
    if (known !== undefined && at <= known.validUntil) return known
    const [certificate, ...bridges] = certificatesIn(chain)
    if (certificate === undefined) return 'its certificate cannot be read'
    const identity = (this.#peers ??= new PeerCheck(this.#material)).examine(certificate, at, bridges)
    if (identity instanceof Error) return identity.message
    const signer = { key: certificate.publicKey, identity, validUntil: Date.parse(certificate.validTo) }
    remember(this.#signers, key, signer, MAX_KNOWN)
    return signer
  }

  /** A proof that is old by this node's clock is judged again by its sender's, so that a wrong clock loses no event. */
  async #isRecent({ at, via }: Proof): Promise<boolean> {
    const { now } = this.#options
    if (Math.abs(now() - at) <= MAX_AGE_MS) return true
    let clock = this.#clocks.get(via)
    if (clock === undefined || Math.abs(now() - clock.askedAt) > CLOCK_KEPT_MS) {
      clock = { askedAt: now(), aheadMs: this.askTime(via).then((time) => (time === undefined ? 0 : time - now())) }
      remember(this.#clocks, via, clock, MAX_KNOWN)
    }
    const aheadMs = await clock.aheadMs
    return Math.abs(now() + aheadMs - at) <= MAX_AGE_MS
  }
}

/** The arguments of `verify`. */
function checkOf(proof: Proof, text: string, { key }: KnownSigner) {
  return ['sha256', signedBytes(proof, text), { key, dsaEncoding: 'ieee-p1363' }, proof.signature] as const
}

function signedBytes({ at, nonce, via }: Pick<Proof, 'at' | 'nonce' | 'via'>, text: string): Buffer {
  return Buffer.from(JSON.stringify(['polycast event 1', at, nonce, via]) + text)
}

function readProof(bytes: Uint8Array): Proof | undefined {
  const input = new Reader(bytes)
  const head = { at: input.varint(), nonce: toHex(input.bytes(NONCE_BYTES)), via: input.text(MAX_NAME_BYTES) }
  const proof = { ...head, signature: input.bytes(SIGNATURE_BYTES), chain: input.bytes(input.remaining) }
  // A later time has no date, so no certificate could be compared with it.
  return input.failed || Number.isNaN(new Date(proof.at).getTime()) ? undefined : proof
}

/** None if any of them is malformed. */
function certificatesIn(chain: Uint8Array): X509Certificate[] {
  const input = new Reader(chain)
  const certificates: X509Certificate[] = []
  try {
    while (input.remaining > 0) certificates.push(new X509Certificate(input.lengthBytes(MAX_CERTIFICATE_BYTES)))
    return certificates
  } catch {
    return [] // The event is then refused.
  }
}
