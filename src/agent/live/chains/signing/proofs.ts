/**
 * Proofs that data of a chain is its publisher's, for a secured cluster (docs/specs/16-chains.md §12). Data that comes over a link from the
 * publisher needs none. Its proofs are kept all the same, because this node may have to pass it on.
 *
 *     proof = "batches " signature " " hashes             up to 64 hashes of encoded batches
 *           | "part " signature " " header " " segment    the publisher signs the part's id, and the part's own key signs the segment
 *     seal  = signature " " droppedAt " " digest          all values of a table
 *
 * Bytes are in base64. A signature covers publisher, kind, name and epoch, so it fits no other chain.
 */
import { sign, verify, type KeyObject } from 'node:crypto'
import { decodeGrowingHeader, decodeSegment, isWireError, segmentMessage } from '../../../../core/content/index.ts'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { concatBytes, toHex } from '../../../../core/lib/bytes.ts'
import { encodeBatch, type Batch } from '../../../../core/live/batch.ts'
import type { LastValues } from '../../../../core/live/last-values.ts'
import { blake3 } from '../../../transfer/data-plane/blake3.ts'
import { verifySignature } from '../../../transfer/data-plane/content-heads.ts'
import type { Listed } from '../chain-directory.ts'
import type { KeepParams, Progress, SharedPart } from '../chain-messages.ts'
import type { PublisherKeys, Signer } from './publisher-keys.ts'
import { digestOf } from './value-digest.ts'

type Subject = 'batches' | 'part' | 'values'

/** A node that passes on one batch sends its whole proof, so a proof is for this many batches at most. */
const MAX_PROVEN_BATCHES = 64

export class Proofs {
  readonly keys: PublisherKeys
  readonly #signer: Signer
  readonly #ofBatches: WeakMap<Batch, string> = new WeakMap()

  constructor(signer: Signer, keys: PublisherKeys) {
    this.#signer = signer
    this.keys = keys
  }

  /** The proof that was made for a batch, or has come with it. */
  of(batch: Batch): string | undefined {
    return this.#ofBatches.get(batch)
  }

  keep(batch: Batch | undefined, proof: string | undefined): void {
    if (batch !== undefined && proof !== undefined && proof !== '') this.#ofBatches.set(batch, proof)
  }

  /** Makes the proofs that batches of an own chain lack. */
  signBatches(chain: Listed, batches: readonly Batch[]): void {
    const lacking = batches.filter((batch) => !this.#ofBatches.has(batch))
    for (let at = 0; at < lacking.length; at += MAX_PROVEN_BATCHES) {
      const group = lacking.slice(at, at + MAX_PROVEN_BATCHES)
      const hashes = textOf(concatBytes(group.map((batch) => blake3(encodeBatch(batch)))))
      const proof = `batches ${this.#sign(chain, 'batches', hashes)} ${hashes}`
      for (const batch of group) this.#ofBatches.set(batch, proof)
    }
  }

  signPart(chain: Listed, part: SharedPart): SharedPart {
    return { ...part, signature: this.#sign(chain, 'part', part.ticket.swarmId) }
  }

  /** The seal of an own table as it is now. Cost: a hash for each new value, and a pass over the table. */
  seal(chain: Listed, table: LastValues): string {
    // A copy drops the values below `lostBelow`.
    const sealed = `${table.droppedAt} ${digestOf(table, table.lostBelow)}`
    return `${this.#sign(chain, 'values', sealed)} ${sealed}`
  }

  /**
   * Narrows the word of a node that is not the publisher to the batches that are proven. Undefined if it has batches and none is, or if the
   * publisher is unknown. Never rejects.
   */
  async proven<Told extends Pick<Progress, 'batches' | 'proofs'>>(chain: Listed, told: Told): Promise<Told | undefined> {
    const proofs = unpacked(told)
    let kept = told.batches.map((_, index) => index)
    const isAdmitted = await this.#admits(chain, proofs.some(Boolean), (key) => {
      const hashes = new Map(new Set(proofs).values().map((proof) => [proof, hashesIn(proof, chain, key)]))
      kept = told.batches.flatMap((text, index) => (hashes.get(proofs[index]!)!.has(textOf(blake3(bytesOf(text)))) ? index : []))
      return kept.length > 0 || told.batches.length === 0
    })
    if (!isAdmitted) return undefined
    if (kept.length === told.batches.length) return told
    return { ...told, batches: kept.map((index) => told.batches[index]!), proofs: packed(kept.map((index) => proofs[index])) }
  }

  /** Whether the offer of another holder may be taken. Its values are checked when they have come. Never rejects. */
  async admitsOffer(offer: KeepParams): Promise<boolean> {
    // An offer without a batch would prove nothing, and could take the place of the real copy.
    return offer.batches.length > 0 && (await this.proven(offer, offer)) === offer
  }

  /** Whether the swarm of a part may be joined. Never rejects. */
  admitsPart(chain: Listed, { ticket, signature = '' }: SharedPart): Promise<boolean> {
    return this.#admits(chain, signature !== '', (key) => isSigned(chain, 'part', ticket.swarmId, signature, key))
  }

  /** Whether a table from a node that is not the publisher may be used. Never rejects. */
  admitsValues(chain: Listed, table: LastValues): Promise<boolean> {
    return this.#admits(chain, table.seal !== undefined, (key) => {
      const [signature = '', ...sealed] = table.seal?.split(' ') ?? []
      return isUnused(table) || (isSigned(chain, 'values', sealed.join(' '), signature, key) && fitsSeal(table))
    })
  }

  async #admits(chain: Listed, hasProof: boolean, test: (key: KeyObject) => boolean): Promise<boolean> {
    const signing = await this.keys.of(chain)
    if (typeof signing !== 'object') return signing === 'unsigned'
    if (test(signing)) return true
    const again = hasProof ? await this.keys.doubt(chain) : undefined
    return again === 'unsigned' || (again !== undefined && !again.equals(signing) && test(again))
  }

  #sign(chain: Listed, subject: Subject, text: string): string {
    return textOf(sign('sha256', messageOf(chain, subject, text), { key: this.#signer.privateKey, dsaEncoding: 'ieee-p1363' }))
  }
}

/** Whether a table is that of a topic without keys. No holder fetches such a table, so it has no seal. */
export function isUnused({ size, upTo, generation }: LastValues): boolean {
  return size === 0 && upTo === 1 && generation === 0
}

/** Whether a table has the values that its seal names. It first drops the expired values that the publisher has dropped. */
export function fitsSeal(table: LastValues): boolean {
  const [, droppedAt, digest] = table.seal?.split(' ') ?? []
  if (Number(droppedAt) > table.droppedAt) table.dropExpired(Number(droppedAt))
  return digest === digestOf(table, 0)
}

/** The proof of the batches in one segment of a part. */
export function partProof({ ticket, signature }: SharedPart, segment: Uint8Array): string | undefined {
  return signature && `part ${signature} ${ticket.header} ${textOf(segment)}`
}

/** The proofs of some batches as a call carries them: an empty text for none, and null for the same as before. */
export function packed(proofs: readonly (string | undefined)[]): (string | null)[] {
  return proofs.map((proof, index) => (index > 0 && proof === proofs[index - 1] ? null : (proof ?? '')))
}

/** The proof of each batch of a call; empty for none. */
export function unpacked({ batches, proofs = [] }: Pick<Progress, 'batches' | 'proofs'>): string[] {
  let last = ''
  return batches.map((_, index) => (last = proofs[index] === null ? last : (proofs[index] ?? '')))
}

/** The hashes of the batches that a proof covers; none if it is invalid. */
function hashesIn(proof: string, chain: Listed, key: KeyObject): Set<string> {
  const [kind, signature = '', first = '', second = ''] = proof.split(' ')
  let hashes: Uint8Array = new Uint8Array(0)
  if (kind === 'batches' && isSigned(chain, kind, first, signature, key)) hashes = bytesOf(first)
  if (kind === 'part') {
    const [headerBytes, segmentBytes] = [bytesOf(first), bytesOf(second)]
    const [header, segment, id] = [decodeGrowingHeader(headerBytes), decodeSegment(segmentBytes), blake3(headerBytes)]
    if (isWireError(header) || isWireError(segment) || !isSigned(chain, kind, toHex(id), signature, key)) return new Set()
    if (verifySignature(header.publicKey, segmentMessage(id, segmentBytes), segment.signature)) hashes = segment.hashes
  }
  const hashAt = (_: unknown, index: number): string => textOf(hashes.subarray(index * HASH_BYTES, (index + 1) * HASH_BYTES))
  return new Set(Array.from({ length: Math.floor(hashes.length / HASH_BYTES) }, hashAt))
}

function isSigned(chain: Listed, subject: Subject, text: string, signature: string, key: KeyObject): boolean {
  const bytes = bytesOf(signature)
  return bytes.length === 64 && verify('sha256', messageOf(chain, subject, text), { key, dsaEncoding: 'ieee-p1363' }, bytes)
}

function messageOf({ publisher, head: { kind, name, epoch } }: Listed, subject: Subject, text: string): Buffer {
  return Buffer.from(JSON.stringify(['polycast chain 1', publisher, kind, name, epoch, subject, text]))
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'base64')
}
