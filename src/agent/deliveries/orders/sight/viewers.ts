/**
 * Decides who sees which orders in a secured cluster (docs/specs/14-access.md §8). The node that answers applies these rules, by the
 * caller's certificate and by the token that the caller proves.
 *
 *     viewer                          deliveries                                  releases
 *     a seed, a token without limits  all                                         all
 *     a member                        its own; with its receipt, those naming it  its own, and those that select it
 *     a limited token                 those of its holder                         those at its places
 *
 * A new order has to meet the earlier ones at its place. For that, a node that may give the order also gets their outlines.
 */
import { posix } from 'node:path'
import { isWithin } from '../../../../system/files/directory.ts'
import type { TokenShown } from '../../../cluster/calls/call-fields.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { withProvenTags, type Member } from '../../../cluster/membership/member.ts'
import { matches, parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { identityIn } from '../../../security/access/signed-order.ts'
import { isLimited, mayReach, maySteer } from '../../../security/access/token-limits.ts'
import { proveToken } from '../../../security/access/token-proof.ts'
import type { Caller } from '../../../transfer/data-plane/data-plane.ts'
import type { ShownOrder } from '../ledger/ledger-records.ts'
import { wantedPath } from '../receiving/wanted-path.ts'

/** Somebody who does not see everything. Where a viewer is undefined, everything is seen. */
export interface Viewer {
  /** A member that is no seed. */
  readonly member?: Pick<Caller, 'name' | 'fixedTags'>
  /** A token with limits. */
  readonly token?: OrderSigner['identity']
  readonly isForOrder?: boolean
}

/** The party that this node asks for. `signer` is undefined for its operator. */
export interface Asker {
  readonly signer?: OrderSigner
  /** The answer goes into a new order, and is not shown. */
  readonly isForOrder?: true
}

/** `outline`: without the source and the output of hooks. `own-receipt`: without the other members. */
export type Sight = 'whole' | 'outline' | 'own-receipt' | 'none'

type Seen = Pick<ShownOrder, 'lead' | 'signed' | 'selector' | 'dest' | 'name'>

interface Parts {
  readonly calls: Calls
  readonly guard?: OrderGuard
  /** This node's root for relative destinations. The other members are assumed to have the same one. */
  readonly destRoot: string
}

export const TO_SEE_ALL = 'To see all, ask a seed, or give a token: polycast token create --role read'

export class Viewers {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The viewer behind a call. Errors: token-refused. */
  ofCall(from: Caller, { tokenProof, isForOrder }: TokenShown & { readonly isForOrder?: boolean }): Viewer | undefined {
    const { calls, guard } = this.#parts
    if (guard === undefined) return undefined
    const token = tokenProof === undefined ? undefined : guard.provedToken(tokenProof, from.name)
    if (token !== undefined && !isLimited(token)) return undefined
    // A node that asks on behalf of a limited token must not hand on what it may see itself.
    if (token !== undefined && isForOrder !== true) return { token }
    return from.hasSeedRole === true || from.name === calls.selfName ? undefined : { member: from, token, isForOrder }
  }

  /** The viewer of all that this node has itself. */
  here({ signer, isForOrder }: Asker): Viewer | undefined {
    return signer !== undefined && isLimited(signer.identity) && isForOrder !== true ? { token: signer.identity } : undefined
  }

  /** The fields by which a call shows the asker's token. They are left out where this node's own certificate gives the same answer. */
  shown(asker: Asker): TokenShown & { isForOrder?: true } {
    const { calls, guard } = this.#parts
    const { signer, isForOrder } = asker
    if (guard === undefined || (guard.isSeed && this.here(asker) === undefined)) return {}
    return { tokenProof: signer && proveToken(signer, calls.selfName), isForOrder }
  }

  /** Whether this node's operator, or else a token that was shown here, sees all orders. */
  seesAll(signer: OrderSigner | undefined): boolean {
    return signer === undefined ? this.#parts.guard?.isSeed !== false : !isLimited(signer.identity)
  }

  /** A sentence that says which orders an asker does not see; undefined if it sees all. */
  noticeFor(signer: OrderSigner | undefined): string | undefined {
    if (this.seesAll(signer)) return undefined
    if (signer !== undefined) return `The token ${signer.identity.name} has limits, and does not see the orders of others.`
    return `${this.#parts.calls.selfName} is no seed, and sees only its own part of the orders. ${TO_SEE_ALL}`
  }

  /** `isNamed` says whether the order has a member. An order without a lead was given to this node. */
  sightOf(viewer: Viewer | undefined, order: Seen, isNamed: (member: string) => boolean): Sight {
    if (viewer === undefined) return 'whole'
    const { member, token, isForOrder } = viewer
    if (token !== undefined && maySteer(token, identityIn(order.signed))) return 'whole'
    if (member !== undefined && [order.lead?.origin, order.lead?.driver].includes(member.name)) return 'whole'
    if (isForOrder === true && this.#mayOrderAt(viewer, wantedPath(order), order.selector)) return 'outline'
    return member !== undefined && isNamed(member.name) ? 'own-receipt' : 'none'
  }

  /** Whether a viewer sees an entry in the history of a destination. */
  seesRelease(viewer: Viewer | undefined, { dest, selector, origin }: { dest: string; selector: string; origin?: string }): boolean {
    if (viewer === undefined || this.#mayOrderAt(viewer, dest, selector)) return true
    return viewer.member !== undefined && (viewer.member.name === origin || this.isSelected(viewer.member, selector))
  }

  /** Whether a viewer sees which release a member runs at a destination. */
  seesInUse(viewer: Viewer | undefined, name: string, dest: string): boolean {
    if (viewer === undefined || viewer.member?.name === name || this.#mayMemberOrder(viewer)) return true
    const { token } = viewer
    const member = this.#parts.calls.member(name)
    return (
      token !== undefined && this.#isAtPlaceOf(token, dest) && (member === undefined ? token.to === undefined : mayReach(token, member))
    )
  }

  /** Whether a selector matches a member. The tags of its certificate take precedence over those that it announces. */
  isSelected({ name, fixedTags }: NonNullable<Viewer['member']>, selector: string): boolean {
    const member = this.#parts.calls.member(name)
    return member !== undefined && selects(selector, withProvenTags(member, fixedTags))
  }

  #mayOrderAt(viewer: Viewer, dest: string, selector: string): boolean {
    const { calls } = this.#parts
    const { token } = viewer
    if (this.#mayMemberOrder(viewer)) return true
    if (token === undefined || !this.#isAtPlaceOf(token, dest)) return false
    if (token.to === undefined || token.to === selector) return true
    const reach = parseSelector(token.to)
    return [calls.self, ...calls.others()].some((member) => matches(reach, member) && selects(selector, member))
  }

  #mayMemberOrder({ member }: Viewer): boolean {
    return member !== undefined && this.#parts.guard?.mayMembersOrder === true
  }

  #isAtPlaceOf({ destinations }: OrderSigner['identity'], dest: string): boolean {
    const { destRoot } = this.#parts
    return destinations?.some((place) => isWithin(posix.resolve(destRoot, place), posix.resolve(destRoot, dest))) !== false
  }
}

function selects(selector: string, member: Member): boolean {
  try {
    return matches(parseSelector(selector), member)
  } catch {
    return false // A broken writer has made the record.
  }
}
