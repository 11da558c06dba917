/**
 * Signs the acknowledgements, answers and outcomes of a node in a secured cluster, and checks those that it gets
 * (docs/specs/14-access.md §7). Without that, every holder of the gossip key could reply in another member's name.
 */
import { hash } from 'node:crypto'
import { remember } from '../../../base/remember.ts'
import { hasFeature } from '../../membership/protocol.ts'
import type { ArrivedReply } from '../gossip-protocol.ts'
import { textOf, type EventSignatures, type SignedQuery } from './event-gate.ts'

/** The most incoming queries that can still get a signed reply. Gossip keeps fewer open. */
const MAX_ASKED = 4096
/** The most members whose ability to sign is remembered. */
const MAX_MEMBERS = 65_536

export class ReplyProofs {
  readonly #signatures: EventSignatures
  /** The subjects of the incoming queries, by their request numbers. */
  readonly #asked: Map<number, string> = new Map()
  /** Whether a member signs its replies. Gossip can set that but not clear it, since anybody can announce a lower protocol number. */
  readonly #signs: Map<string, boolean> = new Map()

  constructor(signatures: EventSignatures) {
    this.#signatures = signatures
  }

  /** Notes the protocol number that gossip gives for a member. */
  noteMember({ name, protocol }: { readonly name: string; readonly protocol: number }): void {
    remember(this.#signs, name, this.#signs.get(name) === true || hasFeature(protocol, 'signed-replies'), MAX_MEMBERS)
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

  /**
   * Returns a filter for the replies to one query of this node. `take` passes the true ones to `onReply`, one of each type per member.
   * `settled` resolves when all that it was given are judged.
   */
  filter(
    query: SignedQuery,
    protocolOf: (member: string) => number | undefined,
    onReply: (reply: ArrivedReply) => void,
  ): { take: (reply: ArrivedReply) => void; settled: () => Promise<unknown> } {
    const digest = digestOf(query)
    const passed = new Set<string>()
    const doubts = new Map<string, Promise<boolean>>()
    const pass = (reply: ArrivedReply): void => {
      const key = `${reply.type} ${reply.from}`
      if (passed.has(key)) return
      passed.add(key)
      onReply(reply)
    }
    const take = (reply: ArrivedReply): void => {
      const { type, from, payload, proof } = reply
      if (proof !== undefined) {
        if (this.#signatures.isSignedBy(from, replyText(`${digest} ${proof.serial}`, type, payload), proof.bytes)) pass(reply)
        return
      }
      const protocol = protocolOf(from)
      if (protocol === undefined || hasFeature(protocol, 'signed-replies')) return
      if (this.#signs.get(from) !== true) return pass(reply)
      // The member was newer before. Either it has gone back to an older version, or its record is forged. Only a link can tell.
      const passIfOld = (isOld: boolean): boolean => {
        if (!isOld) return false
        this.#signs.set(from, false)
        pass(reply)
        return true
      }
      doubts.set(from, (doubts.get(from) ?? this.#signatures.askIsOld(from)).then(passIfOld))
    }
    return { take, settled: () => Promise.all(doubts.values()) }
  }
}

/** The address for answers is left out, because the seed of an outbound asker chooses it. */
function digestOf(query: SignedQuery): string {
  return hash('sha256', textOf({ ...query, replyTo: '' }))
}

function replyText(subject: string, type: ArrivedReply['type'], payload: Uint8Array): string {
  return JSON.stringify(['reply', subject, type, hash('sha256', payload)])
}
