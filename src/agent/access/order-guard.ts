/**
 * Who may order what in a secured cluster, judged by each receiver itself: from the signature of the order, the certificate of whoever signed it,
 * and what this node knows of itself. So no node in between can order more than it was told to, and a captured one orders nothing.
 * docs/specs/14-access.md §3.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { matches, isReceiver, parseSelector } from '../deliveries/selector.ts'
import { fail } from '../errors.ts'
import type { PolycastError } from '../errors.ts'
import type { Member } from '../membership/member.ts'
import type { Identity, TrustMaterial } from '../trust/material.ts'
import { PeerCheck } from '../trust/peer-check.ts'
import { pemsOf } from '../trust/read-material.ts'
import type { Credential } from './access-token.ts'
import type { OrderGiver } from './api-access.ts'
import { bridgesOf, signerOf, signOrder } from './signed-order.ts'
import type { OrderSignature, OrderTerms, OrderWords } from './signed-order.ts'

export interface OrderGuardOptions {
  readonly now: () => number
  /** Whether members that are no seeds may order something here by their own word. */
  readonly takesFromMembers: () => boolean
}

interface OwnCredential extends Credential {
  readonly bridges: readonly string[]
}

/** A signature is good for so long: a machine that was off may still get what was ordered meanwhile. */
const MAX_AGE_MS = 30 * 86_400_000
const DAY_MS = 86_400_000
/** A signed command is good for so long, or it could be given again much later. Clocks may differ by minutes. */
const MAX_COMMAND_AGE_MS = 15 * 60_000

const ORDER_ELSEWHERE =
  'A seed makes such a token by polycast token create --role deliver. The option orders-from of a machine decides whether it takes orders from members that are no seeds.'
const WIDER_TOKEN =
  'Name other members or another destination, or take a token that allows this: a seed makes it by polycast token create --role deliver.'

export class OrderGuard {
  readonly #options: OrderGuardOptions
  #peers: PeerCheck
  #self: OwnCredential

  constructor(material: TrustMaterial, options: OrderGuardOptions) {
    this.#options = options
    this.#peers = new PeerCheck(material)
    this.#self = credentialOf(material)
  }

  /** Goes on with other certificates. */
  use(material: TrustMaterial): void {
    this.#peers = new PeerCheck(material)
    this.#self = credentialOf(material)
  }

  /** Signs an order for whoever gave it; by default that is the operator of this node, in its name. */
  sign(words: OrderWords, terms: OrderTerms, giver: Credential = this.#self): OrderSignature {
    const { bridges } = this.#self
    return { ...signOrder(words, terms, giver, this.#options.now()), ...(bridges.length === 0 ? {} : { bridges }) }
  }

  /** Refuses, before anything is read, what some of the receivers would refuse. Errors: order-refused. */
  checkGiver({ identity }: OrderGiver, receivers: readonly Member[]): void {
    for (const member of receivers) checkLimits(identity, member)
  }

  /**
   * Refuses an order that whoever signed it may not give to this member, which is the node itself. Gives below which destinations it may write,
   * where the signer is limited to some. Errors: order-refused.
   */
  check(words: OrderWords, signature: OrderSignature | undefined, self: Member): readonly string[] | undefined {
    mustBeSigned(words, signature, self)
    const identity = this.#signer(words, signature, self)
    const ageMs = this.#options.now() - signature.at
    if (ageMs > MAX_AGE_MS) throw refusal(self, `it was signed ${Math.floor(ageMs / DAY_MS)} days ago`, 'Give the order again.')
    if (!isReceiver(parseSelector(signature.selector), self, words.origin, signature.here))
      throw refusal(
        self,
        `it is for ${signature.selector.slice(0, 200)}, and this machine is not`,
        'Give the order again if its tags have changed.',
      )
    if (identity.role === 'node' || identity.role === 'seed') this.#checkMember(identity, words.origin, self)
    else checkLimits(identity, self)
    if (words.kind === 'image' && identity.destinations !== undefined)
      throw refusal(self, `${identity.name} may deliver files, and no images`, WIDER_TOKEN)
    return identity.destinations
  }

  /**
   * Refuses a command, such as a cancel, from somebody who may not steer that order. Seeds and the role admin may steer all. A token may steer
   * what was ordered with it, and a member what was ordered at it or is driven by it. Errors: order-refused.
   */
  checkCommand(
    words: OrderWords,
    signature: OrderSignature | undefined,
    self: Member,
    order: { origin: string; signed: OrderSignature | undefined },
  ): void {
    mustBeSigned(words, signature, self)
    const identity = this.#signer(words, signature, self)
    if (Math.abs(this.#options.now() - signature.at) > MAX_COMMAND_AGE_MS)
      throw refusal(self, `it was not signed just now, by the clock of this machine`, `Set the clocks of ${self.name} and ${words.origin}.`)
    const { name, role } = identity
    if (role === 'node' || role === 'seed') {
      if (name !== order.origin || name !== words.origin) this.#checkMember(identity, words.origin, self)
    } else if (role !== 'admin' && signature.certificate !== order.signed?.certificate)
      throw refusal(self, `${name} has not ordered this delivery`, 'Take the token that has, or one with the role admin.')
  }

  #signer(words: OrderWords, signature: OrderSignature, self: Member): Identity {
    const certificate = signerOf(words, signature)
    if (certificate === undefined) throw refusal(self, 'it is not what was signed', `Find out what runs on ${words.origin}, which gave it.`)
    const identity = this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity instanceof Error)
      throw refusal(self, identity.message.replace(/^The/, 'the').replace(/\.$/, ''), identity.advice, identity)
    return identity
  }

  /** A seed issues certificates, so nothing that it orders could be kept from it. Any other node speaks for itself alone, unless this one takes more. */
  #checkMember({ name, role }: Identity, origin: string, self: Member): void {
    if (name !== origin) throw refusal(self, `${origin} gives it, and ${name} has signed it`, `Find out what runs on ${origin}.`)
    if (role === 'seed' || name === self.name || this.#options.takesFromMembers()) return
    throw refusal(self, `${name} is no seed: order it at one, or with a token (POLYCAST_TOKEN)`, ORDER_ELSEWHERE)
  }
}

function mustBeSigned({ origin }: OrderWords, signature: OrderSignature | undefined, self: Member): asserts signature is OrderSignature {
  if (signature === undefined) throw refusal(self, `${origin} has not signed it`, `Bring the agent of ${origin} up to date.`)
}

/** Refuses what somebody with a token may not order to a member. */
function checkLimits({ name, role, to }: Identity, member: Member): void {
  if (role === 'read') throw refusal(member, `${name} has the role read, which orders nothing`, WIDER_TOKEN)
  if (to !== undefined && !matches(parseSelector(to), member)) throw refusal(member, `${name} may deliver to ${to} alone`, WIDER_TOKEN)
}

function refusal({ name: member }: Member, reason: string, hint: string, cause?: unknown): PolycastError {
  return fail('order-refused', { member, reason, hint }, cause)
}

function credentialOf({ certificate, key }: TrustMaterial): OwnCredential {
  return { certificate: new X509Certificate(certificate), key: createPrivateKey(key), bridges: pemsOf(certificate).slice(1) }
}
