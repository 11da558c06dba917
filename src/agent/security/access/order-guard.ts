/**
 * Decides whether an order is allowed in a secured cluster (docs/specs/14-access.md §3).
 *
 * Each receiver decides for itself, from the order's signature, the signer's certificate, and its own name and tags. So a node that relays
 * an order cannot widen it, and a captured node cannot order anything.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isReceiver, parseSelector } from '../../cluster/membership/selector.ts'
import { ERRORS } from '../../../system/error-table.ts'
import { fail } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { Placing } from '../../transfer/data-plane/output-request.ts'
import type { Identity, TrustMaterial } from '../../credentials/certificates/material.ts'
import { hasSeedRole, PeerCheck } from '../../credentials/certificates/peer-check.ts'
import { pemsOf } from '../../credentials/certificates/read-material.ts'
import type { Credential } from './access-token.ts'
import type { OrderSigner } from './api-access.ts'
import { bridgesOf, identityIn, signerOf, signOrder } from './signed-order.ts'
import type { OrderSignature, OrderTerms, OrderWords } from './signed-order.ts'
import { forbiddenRights, isLimited, mayReach, maySteer } from './token-limits.ts'
import { provedCertificate } from './token-proof.ts'

export interface OrderGuardOptions {
  readonly now: () => number
  /** Whether this node accepts orders signed by members that are not seeds. */
  readonly takesFromMembers: () => boolean
}

/** How long machines that have not got an order yet will accept it. Empty if there is no end. */
export interface OrderValidity {
  /** The end of a signature that nobody renews, ms since 1970. */
  validUntil?: number
  /** The reason why machines now refuse the order, as part of a sentence. */
  lapse?: string
}

/** The order that a command is about. */
export interface SteeredOrder {
  readonly origin: string
  readonly signed: OrderSignature | undefined
}

interface OwnCredential extends Credential {
  readonly isSeed: boolean
  readonly bridges: readonly string[]
}

/** How long an order's signature is valid. It is long, so that a machine that was off can still get the deliveries that it missed. */
const MAX_AGE_MS = 30 * 86_400_000
const DAY_MS = 86_400_000
/** How long a signed command is valid. It is short to limit replays, but allows for clocks that differ by minutes. */
const MAX_COMMAND_AGE_MS = 15 * 60_000

const ORDERS_FROM = 'The option orders-from of a machine decides whether it accepts orders from members that are not seeds.'
const WIDER_TOKEN =
  'Name other members or another destination, or take a token that allows this: a seed makes it by polycast token create --role deliver.'
const WITHOUT_DESTINATIONS = 'Use a token without --dest. A seed makes one: polycast token create --role deliver --to SELECTOR'
const OTHER_RIGHTS =
  'Leave that out, or use another token. A limited token sets only the users and groups of its --owner, and never set-uid or set-gid.'

const NO_UPGRADER = 'is neither a seed nor a token of the role admin, and may not upgrade agents'
const UPGRADER = 'Run the command on a seed, or with such a token: polycast token create --role admin'

export class OrderGuard {
  readonly #options: OrderGuardOptions
  #peers: PeerCheck
  #self: OwnCredential
  #revokedNames: TrustMaterial['revokedNames']

  constructor(material: TrustMaterial, options: OrderGuardOptions) {
    this.#options = options
    this.#peers = new PeerCheck(material)
    this.#self = credentialOf(material)
    this.#revokedNames = material.revokedNames
  }

  /** Switches to new certificates. */
  use(material: TrustMaterial): void {
    this.#peers = new PeerCheck(material)
    this.#self = credentialOf(material)
    this.#revokedNames = material.revokedNames
  }

  /** The time since a name was last revoked, ms; undefined if it never was. */
  revokedForMs(name: string): number | undefined {
    const at = this.#revokedNames?.get(name)
    return at === undefined ? undefined : this.#options.now() - at
  }

  /** Whether receivers accept the orders of a plain member. Their options are unknown here, so this node's `orders-from` counts. */
  get mayMembersOrder(): boolean {
    return this.#options.takesFromMembers()
  }

  /** Whether this node's own certificate is a seed's, so that every receiver accepts its orders. */
  get isSeed(): boolean {
    return this.#self.isSeed
  }

  /**
   * Predicts how receivers will judge the signer of an order. Without a signature the order is this node's own, which it signs anew for
   * each offer. The order is a standing one, so `standsUntil` applies.
   */
  validityOf(words: OrderWords, signature: OrderSignature | undefined): OrderValidity {
    const isMember = signature === undefined ? !this.#self.isSeed : identityIn(signature)?.role === 'node'
    if (isMember && !this.mayMembersOrder)
      return { lapse: `${words.origin} is not a seed, so only machines with orders-from: members accept its orders` }
    if (signature === undefined) return {}
    const certificate = signerOf(words, signature)
    if (certificate === undefined) return { lapse: 'it is not what was signed' }
    const identity = this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity instanceof Error)
      return { lapse: identity.code === 'certificate-foreign' ? "its signer's authority is no longer trusted" : clauseOf(identity) }
    const validUntil = standsUntil(signature)
    return this.#options.now() > validUntil ? { lapse: `the certificate of its signer, ${identity.name}, has expired` } : { validUntil }
  }

  /** Signs an order with the signer's credential. The default is this node's own, for orders of its operator. */
  sign(words: OrderWords, terms: OrderTerms, signer: Credential = this.#self): OrderSignature {
    const { bridges } = this.#self
    return { ...signOrder(words, terms, signer, this.#options.now()), ...(bridges.length === 0 ? {} : { bridges }) }
  }

  /** Signs for a token that the member `origin` asks a seed to read a URL. */
  signUrl(url: string, origin: string, signer: Credential): OrderSignature {
    return this.sign(urlWords(url, origin), { selector: 'all' }, signer)
  }

  /** Whether a token that may deliver has just signed that `origin` asks for this URL. */
  isUrlOfToken(url: string, origin: string, signature: OrderSignature): boolean {
    const certificate = signerOf(urlWords(url, origin), signature)
    const identity = certificate && this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity === undefined || identity instanceof Error) return false
    return mayOrder(identity) && Math.abs(this.#options.now() - signature.at) <= MAX_COMMAND_AGE_MS
  }

  /** The token that the API of `member` was shown, by that member's proof. Errors: token-refused. */
  provedToken(proof: string, member: string): Identity {
    const identity = this.#peers.examine(provedCertificate(proof, member), this.#options.now())
    if (identity instanceof Error) throw fail('token-refused', { reason: clauseOf(identity) }, identity)
    if (identity.role !== 'read' && !mayOrder(identity)) throw fail('token-refused', { reason: `it has the role ${identity.role}` })
    return identity
  }

  /** Refuses an order before its source is read, if any receiver would refuse the token. Errors: order-refused, token-limited. */
  checkSigner({ identity }: OrderSigner, receivers: readonly Member[], placing: Placing | undefined, isImage = false): void {
    if (isImage && identity.destinations !== undefined)
      throw fail('token-limited', { name: identity.name, limit: 'may deliver files, and no images', hint: WITHOUT_DESTINATIONS })
    for (const member of receivers) checkLimits(identity, member, undefined)
    const limit = forbiddenRights(identity, placing)
    if (limit !== undefined) throw fail('token-limited', { name: identity.name, limit, hint: OTHER_RIGHTS })
  }

  /**
   * Refuses an order that its signer may not give to `self`, this node. Returns the destinations below which the order may write, or
   * undefined if the signer has no such limit. Errors: order-refused.
   */
  check(
    words: OrderWords,
    signature: OrderSignature | undefined,
    self: Member,
    isStanding: boolean = false,
  ): readonly string[] | undefined {
    mustBeSigned(words, signature, self)
    const identity = this.#signer(words, signature, self)
    const ageMs = this.#options.now() - signature.at
    if (isStanding ? this.#options.now() > standsUntil(signature) : ageMs > MAX_AGE_MS)
      throw refusal(self, `it was signed ${Math.floor(ageMs / DAY_MS)} days ago`, 'Give the order again.')
    if (!isReceiver(parseSelector(signature.selector), self, words.origin, signature.here))
      throw refusal(
        self,
        `it is for ${signature.selector.slice(0, 200)}, and this machine is not`,
        'Give the order again if its tags have changed.',
      )
    if (words.steps?.program !== undefined && !mayUpgrade(identity.role)) throw refusal(self, `${identity.name} ${NO_UPGRADER}`, UPGRADER)
    if (identity.role === 'node' || identity.role === 'seed') this.#checkMember(identity, words.origin, self, words.kind === 'command')
    else checkLimits(identity, self, words.placing)
    if ((words.kind === 'image' || words.steps?.images !== undefined) && identity.destinations !== undefined)
      throw refusal(self, `${identity.name} may deliver files, and no images`, WIDER_TOKEN)
    return identity.destinations
  }

  /**
   * Checks on behalf of other members whether an order's signer was allowed to give it to all these members. Their options and roots are
   * unknown here, so this node's `orders-from` counts, and `isWithin` says whether the order stays below a destination of a token.
   */
  wasAllowed(words: OrderWords, signature: OrderSignature, members: readonly Member[], isWithin: (place: string) => boolean): boolean {
    const certificate = signerOf(words, signature)
    const identity = certificate && this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity === undefined || identity instanceof Error) return false
    const { name, role, destinations } = identity
    if (role === 'seed') return name === words.origin
    if (role === 'node') return name === words.origin && this.#options.takesFromMembers()
    return mayOrder(identity) && members.every((member) => mayReach(identity, member)) && destinations?.some(isWithin) !== false
  }

  /** The sources that an order's signer may name: every content, only URLs and its own contents, or nothing for other machines. */
  reachOf(words: OrderWords, signature: OrderSignature | undefined): 'all' | 'own' | 'nothing' {
    const certificate = signature && signerOf(words, signature)
    const identity = certificate && this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity === undefined || identity instanceof Error) return 'nothing'
    if (identity.role === 'node') return this.mayMembersOrder ? 'own' : 'nothing'
    if (identity.role !== 'seed' && !mayOrder(identity)) return 'nothing'
    return isLimited(identity) ? 'own' : 'all'
  }

  /**
   * Refuses a command, such as a cancel, whose signer may not control that order. Seeds and the role admin may control every order. A token
   * may control those of its holder. A member may control the orders that were given at it or that it drives. Errors: order-refused.
   */
  checkCommand(words: OrderWords, signature: OrderSignature | undefined, self: Member, order: SteeredOrder): void {
    mustBeSigned(words, signature, self)
    const identity = this.#signer(words, signature, self)
    if (Math.abs(this.#options.now() - signature.at) > MAX_COMMAND_AGE_MS)
      throw refusal(self, `it was not signed just now, by the clock of this machine`, `Set the clocks of ${self.name} and ${words.origin}.`)
    this.#checkSteering(identity, words.origin, self, order)
  }

  /**
   * When a newer order would replace `order`, refuses unless the newer order's signer could cancel `order` itself. `words` and `signature`
   * belong to the newer order. After a restart or a failover this node signs the cancel in the signer's place, and must not lend it its own
   * rights. Errors: order-refused.
   */
  checkReplacing(words: OrderWords, signature: OrderSignature, self: Member, order: SteeredOrder): void {
    this.#checkSteering(this.#signer(words, signature, self), words.origin, self, order)
  }

  /** `from` is the node at which the signer has given the command. */
  #checkSteering(signer: Identity, from: string, self: Member, order: SteeredOrder): void {
    const { name, role } = signer
    if (role === 'node' || role === 'seed') {
      if (name !== order.origin || name !== from) this.#checkMember(signer, from, self, true)
    } else if (!maySteer(signer, identityIn(order.signed))) {
      const { advice } = ERRORS['role-too-small'].variants['other-holder']
      throw refusal(self, `${name} has not ordered this delivery, or had other limits then`, advice)
    }
  }

  #signer(words: OrderWords, signature: OrderSignature, self: Member): Identity {
    const certificate = signerOf(words, signature)
    if (certificate === undefined) throw refusal(self, 'it is not what was signed', `Find out what runs on ${words.origin}, which gave it.`)
    const identity = this.#peers.examine(certificate, signature.at, bridgesOf(signature))
    if (identity instanceof Error) throw refusal(self, clauseOf(identity), identity.advice, identity)
    return identity
  }

  /**
   * A seed may order anything, since it could issue itself any certificate. Another node may give orders only to itself, unless this node
   * accepts orders from members. `isCommand` is as for `notFromMembers`.
   */
  #checkMember({ name, role }: Identity, origin: string, self: Member, isCommand: boolean): void {
    if (name !== origin) throw refusal(self, `${origin} gives it, and ${name} has signed it`, `Find out what runs on ${origin}.`)
    if (role === 'seed' || name === self.name || this.#options.takesFromMembers()) return
    throw notFromMembers(self, name, isCommand)
  }
}

/**
 * The refusal of an order that a member has signed, although it is not a seed. A command, which changes an image or controls the order of
 * another, needs a token of the role admin.
 */
export function notFromMembers(receiver: Member, signer: string, isCommand: boolean = false): PolycastError {
  const advice = `Create such a token on a seed: polycast token create --role ${isCommand ? 'admin' : 'deliver'}. ${ORDERS_FROM}`
  return refusal(receiver, `${signer} is not a seed: run the command on one, or with a token (POLYCAST_TOKEN)`, advice)
}

/** Refuses an upgrade at the node `member` that takes the order, if its receivers would. Errors: not-secured, order-refused. */
export function checkUpgrader(guard: OrderGuard | undefined, member: string, signer: OrderSigner | undefined): void {
  if (guard === undefined) throw fail('not-secured', {})
  if (signer === undefined ? guard.isSeed : mayUpgrade(signer.identity.role)) return
  throw fail('order-refused', { member, reason: `${signer?.identity.name ?? member} ${NO_UPGRADER}`, hint: UPGRADER })
}

/**
 * The end of a standing order's signature: that of its signer's certificate, but at least `MAX_AGE_MS` after it was made.
 * The signature does not say whether an order stands. That gives nobody more power: only the order's origin or a seed can present it, and
 * the origin has had the signer's key.
 */
function standsUntil({ at, certificate }: OrderSignature): number {
  return Math.max(at + MAX_AGE_MS, Date.parse(new X509Certificate(Buffer.from(certificate, 'base64')).validTo))
}

function urlWords(url: string, origin: string): OrderWords {
  return { kind: 'url', id: '', origin, name: url, dest: '', createDirectories: false }
}

function mayUpgrade(role: Identity['role']): boolean {
  return role === 'seed' || role === 'admin'
}

function mustBeSigned({ origin }: OrderWords, signature: OrderSignature | undefined, self: Member): asserts signature is OrderSignature {
  if (signature === undefined) throw refusal(self, `${origin} has not signed it`, `Bring the agent of ${origin} up to date.`)
}

function mayOrder({ role }: Identity): boolean {
  return role === 'admin' || role === 'deliver'
}

/** Refuses an order if the token's role or limits do not allow it for this member. */
function checkLimits(identity: Identity, member: Member, placing: Placing | undefined): void {
  const { name, role, to } = identity
  if (!mayOrder(identity)) throw refusal(member, `${name} has the role ${role}, which orders nothing`, WIDER_TOKEN)
  if (!mayReach(identity, member)) throw refusal(member, `the token ${name} may deliver only to ${to}`, WIDER_TOKEN)
  const limit = forbiddenRights(identity, placing)
  if (limit !== undefined) throw refusal(member, `the token ${name} ${limit}`, OTHER_RIGHTS)
}

function clauseOf({ message }: PolycastError): string {
  return message.replace(/^The/, 'the').replace(/\.$/, '')
}

function refusal({ name: member }: Member, reason: string, hint: string, cause?: unknown): PolycastError {
  return fail('order-refused', { member, reason, hint }, cause)
}

function credentialOf({ certificate, key }: TrustMaterial): OwnCredential {
  return {
    certificate: new X509Certificate(certificate),
    key: createPrivateKey(key),
    bridges: pemsOf(certificate).slice(1),
    isSeed: hasSeedRole({ certificate }),
  }
}
