/**
 * Signs the acknowledgements, answers and outcomes of a node in a secured cluster, and checks those that it gets
 * (docs/specs/14-access.md §7). Without that, every holder of the gossip key could reply in another member's name.
 *
 * Checking the replies of 10,000 members takes seconds. So they wait in queues, and the event loop turns between the checks.
 */
import { hash } from 'node:crypto'
import { remember } from '../../../../core/lib/remember.ts'
import { Queues } from '../../../../system/queues.ts'
import type { ArrivedReply } from '../gossip-protocol.ts'
import { textOf, type EventSignatures, type SignedQuery } from './event-gate.ts'

/** The most incoming queries that can still get a signed reply. Gossip keeps fewer open. */
const MAX_ASKED = 4096
/** The most members that are remembered as unable to sign. */
const MAX_MEMBERS = 65_536
/** The most members whose signatures are checked at once, and the most that are asked whether they can sign. */
const MAX_AT_ONCE = 16

export interface ReplyFilter {
  /** Judges a reply, and passes it on if it is true and its member's first of that type. */
  readonly take: (reply: ArrivedReply) => void
  /** Resolves when all replies taken so far are judged. */
  readonly settled: () => Promise<unknown>
}

export class ReplyProofs {
  readonly #signatures: Pick<EventSignatures, 'sign' | 'isSignedBy'>
  readonly #askIsUnable: (member: string) => Promise<boolean>
  /** The subjects of the incoming queries, by their request numbers. */
  readonly #asked: Map<number, string> = new Map()
  readonly #unable: Map<string, Promise<boolean>> = new Map()
  readonly #queues: Queues = new Queues()
  #turn = 0
  #waiting = 0

  /** `askIsUnable` finds out whether a member cannot sign. It must not believe gossip, where anybody can give a member a lower version. */
  constructor(signatures: Pick<EventSignatures, 'sign' | 'isSignedBy'>, askIsUnable: (member: string) => Promise<boolean>) {
    this.#signatures = signatures
    this.#askIsUnable = askIsUnable
  }

  /** Whether some replies have come and are not judged yet. */
  get isChecking(): boolean {
    return this.#waiting > 0
  }

  /** Notes that a member's record has changed. It may have been upgraded, so it is asked again at its next unsigned reply. */
  noteChange(member: string): void {
    this.#unable.delete(member)
  }

  /** Notes an incoming query whose replies are to be signed. */
  noteQuery(request: number, query: SignedQuery, serial: string): void {
    remember(this.#asked, request, `${digestOf(query)} ${serial}`, MAX_ASKED)
  }

  /** Returns the proof for a reply, or undefined if the asker wants none. */
  sign(request: number, type: ArrivedReply['type'], payload: Uint8Array): Uint8Array | undefined {
    const subject = this.#asked.get(request)
    return subject === undefined ? undefined : this.#signatures.sign(replyText(subject, type, payload))
  }

  /** Returns the filter for the replies to one query of this node. */
  filter(query: SignedQuery, onReply: (reply: ArrivedReply) => void): ReplyFilter {
    const digest = digestOf(query)
    /** By member, the types of its replies that have passed. */
    const passed = new Map<string, Set<ArrivedReply['type']>>()
    /** By member, its signed replies that wait. */
    const backlog = new Map<string, ArrivedReply[]>()
    const work: Promise<unknown>[] = []
    const pass = (reply: ArrivedReply): void => {
      const types = passed.get(reply.from) ?? new Set()
      if (types.has(reply.type)) return
      passed.set(reply.from, types.add(reply.type))
      onReply(reply)
    }
    const isTrue = ({ type, from, payload, proof }: ArrivedReply): Promise<boolean> =>
      this.#signatures.isSignedBy(from, replyText(`${digest} ${proof!.serial}`, type, payload), proof!.bytes)
    const judgeAll = async (member: string, replies: ArrivedReply[]): Promise<void> => {
      while (replies.length > 0) {
        const { ack: acks = [], other = [] } = Object.groupBy(replies.splice(0), ({ type }) => (type === 'ack' ? type : 'other'))
        const proved: ArrivedReply[] = []
        for (const reply of other) if (await isTrue(reply)) proved.push(reply)
        // A true answer or outcome shows that the member has the query, so its acknowledgement needs no check.
        for (const ack of acks) if (proved.length > 0 || passed.has(member) || (await isTrue(ack))) pass(ack)
        proved.forEach(pass)
      }
      backlog.delete(member)
    }
    const take = (reply: ArrivedReply): void => {
      const { from, proof } = reply
      if (proof === undefined) return void work.push(this.#isUnable(from).then((isUnable) => isUnable && pass(reply)))
      if (backlog.has(from)) return void backlog.get(from)!.push(reply)
      const replies = [reply]
      backlog.set(from, replies)
      work.push(this.#inTurn('check', () => judgeAll(from, replies)))
    }
    return { take, settled: () => Promise.all(work) }
  }

  #isUnable(member: string): Promise<boolean> {
    const known = this.#unable.get(member)
    if (known !== undefined) return known
    const asking = this.#inTurn('ask', () => this.#askIsUnable(member))
    remember(this.#unable, member, asking, MAX_MEMBERS)
    // A no may only mean that nobody could be reached, so it is not kept.
    void asking.then((isUnable) => isUnable || this.#unable.delete(member))
    return asking
  }

  #inTurn<T>(kind: 'check' | 'ask', work: () => Promise<T>): Promise<T> {
    this.#waiting++
    return this.#queues.run(`${kind} ${this.#turn++ % MAX_AT_ONCE}`, work).finally(() => this.#waiting--)
  }
}

/** The address for answers is left out, because the seed of an outbound asker chooses it. */
function digestOf(query: SignedQuery): string {
  return hash('sha256', textOf({ ...query, replyTo: '' }))
}

function replyText(subject: string, type: ArrivedReply['type'], payload: Uint8Array): string {
  return JSON.stringify(['reply', subject, type, hash('sha256', payload)])
}
