/**
 * Signs the events and queries that a node of a secured cluster sends, and holds back those whose signer may not run its handlers
 * (docs/specs/14-access.md §7). This file says which fields are signed. The certificates are behind `EventSignatures`.
 */
import { hash } from 'node:crypto'
import type { QueryFilter } from '../../../../core/gossip/codec/serf-messages.ts'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { fail } from '../../../../system/errors.ts'
import type { ArrivedEvent, ArrivedQuery } from '../gossip-protocol.ts'
import type { Signer } from '../gossip.ts'
import type { HandlerOutcome } from './handler-outcome.ts'

export interface EventSignatures {
  /** The other members that take the events that this node signs. */
  readonly heededBy: 'all' | 'some' | 'none'
  sign(text: string, token?: Signer, replaced?: Uint8Array): Uint8Array
  isSignedBy(member: string, text: string, proof: Uint8Array): Promise<boolean>
  askIsOld(member: string): Promise<boolean>
  judge(
    text: string,
    proof: Uint8Array | undefined,
    isRepeat?: boolean,
  ): Promise<{ result: 'admitted'; sender: string | undefined } | { result: 'refused'; reason: string } | { result: 'repeated' }>
}

/** An event is let in, with its proven sender if it has one. Or it is held back, with an outcome unless it has had one before. */
export type Admission =
  | { readonly isAdmitted: true; readonly sender: string | undefined }
  | { readonly isAdmitted: false; readonly outcome: HandlerOutcome | undefined }

type SignedEvent = Pick<ArrivedEvent, 'name' | 'payload'>
/** The asker and its address are signed, because a member could otherwise have the answers sent to itself. */
export type SignedQuery = Pick<ArrivedQuery, 'name' | 'payload' | 'filters' | 'from' | 'replyTo'>

/** Any member can send events that are refused, so at most one in this interval is logged as a warning. */
const WARNING_MS = 10_000

const NO_SEED = 'it is not a seed, and only seeds and admin tokens send events and queries to other members'
const SEED_OR_TOKEN =
  'Run the command at a seed, or with a token of the role admin (POLYCAST_TOKEN). To let a member run handlers, set events-from: members there and on the receivers.'

export class EventGate {
  readonly #signatures: EventSignatures
  readonly #self: string
  readonly #log: LogFunction
  #warnedAt = -Infinity

  constructor(signatures: EventSignatures, self: string, log: LogFunction) {
    this.#signatures = signatures
    this.#self = self
    this.#log = log
  }

  /** Refuses to send what other members would refuse. A member may always run its own handlers. Errors: order-refused. */
  checkSender(signer: Signer | undefined, filters: readonly QueryFilter[]): void {
    const isForSelf = filters.some((filter) => filter.type === 'nodes' && filter.nodes.every((node) => node === this.#self))
    if (signer === undefined && !isForSelf && this.#signatures.heededBy === 'none')
      throw fail('order-refused', { member: this.#self, reason: NO_SEED, hint: SEED_OR_TOKEN })
  }

  /** Whether each receiver's own option decides on the events of this signer. */
  mayBeRefused(signer: Signer | undefined): boolean {
    return signer === undefined && this.#signatures.heededBy !== 'all'
  }

  sign(message: SignedEvent | SignedQuery, signer: Signer | undefined, replaced?: Uint8Array): Uint8Array {
    return this.#signatures.sign(textOf(message), signer, replaced)
  }

  async admit(message: (SignedEvent | SignedQuery) & Pick<ArrivedEvent, 'proof' | 'isRepeat'>): Promise<Admission> {
    const judgement = await this.#signatures.judge(textOf(message), message.proof, message.isRepeat)
    if (judgement.result === 'admitted') return { isAdmitted: true, sender: judgement.sender }
    if (judgement.result === 'repeated' || message.isRepeat === true) return { isAdmitted: false, outcome: undefined }
    const { reason } = judgement
    const now = performance.now()
    if (now - this.#warnedAt >= WARNING_MS) {
      this.#warnedAt = now
      this.#log('warn', 'an event or a query was refused', { logCode: 'event-signer-refused', event: message.name.slice(0, 200), reason })
    }
    return { isAdmitted: false, outcome: { result: 'failed', reason: `it was refused: ${reason}` } }
  }
}

export function textOf(message: SignedEvent | SignedQuery): string {
  const content = [message.name, hash('sha256', message.payload)]
  if (!('filters' in message)) return JSON.stringify(['event', ...content])
  return JSON.stringify(['query', ...content, message.filters.map(termOf), message.from, message.replyTo])
}

function termOf(filter: QueryFilter): unknown[] {
  if (filter.type === 'unknown') return [filter.type]
  return filter.type === 'nodes' ? [filter.type, filter.nodes] : [filter.type, filter.tag, filter.expression]
}
