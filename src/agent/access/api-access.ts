/**
 * Who calls the API of a node in a secured cluster, and what he may do there: by the token of the node itself, which makes him its operator, or by
 * one with a role, which a seed has made for him (access-token.ts).
 */
import { fail } from '../errors.ts'
import type { Identity, TrustMaterial } from '../trust/material.ts'
import { PeerCheck } from '../trust/peer-check.ts'
import { readAccessToken } from './access-token.ts'
import type { Credential } from './access-token.ts'
import { apiTokenFile, isApiToken } from './api-token.ts'

/** What a route asks for, each more than the one before: nothing, to look, to order deliveries, to do everything. */
export const API_ROLES = ['none', 'read', 'deliver', 'admin'] as const

export type ApiRole = (typeof API_ROLES)[number]

/** Somebody who gives orders with a token of his own: they stand under his name. */
export interface OrderGiver extends Credential {
  readonly identity: Identity
}

/** Who calls. */
export interface ApiCaller {
  readonly role: ApiRole
  /** Undefined for the operator of this node. */
  readonly giver?: OrderGiver
  /** Asks from another machine, where nothing is known of the files of this one. */
  readonly isRemote?: boolean
}

/** Whoever reaches the API of a node that is in no secured cluster, and the operator of one that is. */
export const OPERATOR: ApiCaller = { role: 'admin' }

/** What a request shows. */
interface Shown {
  readonly authorization: string | undefined
  /** Whether it comes from this machine: then it is told where the token lies. */
  readonly isFromHere: boolean
}

export class ApiAccess {
  readonly #dataDirectory: string
  readonly #now: () => number
  #peers: PeerCheck

  constructor(dataDirectory: string, material: TrustMaterial, now: () => number) {
    this.#dataDirectory = dataDirectory
    this.#now = now
    this.#peers = new PeerCheck(material)
  }

  /** Goes on with other certificates. */
  use(material: TrustMaterial): void {
    this.#peers = new PeerCheck(material)
  }

  /** Who calls, where he may do what the role is needed for. Errors: token-needed, token-refused, role-too-small. */
  admit({ authorization, isFromHere }: Shown, needed: ApiRole): ApiCaller {
    if (needed === 'none') return { role: 'none' }
    const token = /^bearer +(\S+) *$/i.exec(authorization ?? '')?.[1]
    if (token === undefined)
      throw fail('token-needed', { file: isFromHere ? apiTokenFile(this.#dataDirectory) : 'api-token in its data directory' })
    if (isApiToken(token, this.#dataDirectory)) return OPERATOR
    const giver = this.#giverOf(token)
    const { name, role } = giver.identity
    if (API_ROLES.indexOf(role as ApiRole) < API_ROLES.indexOf(needed)) throw fail('role-too-small', { name, role, needed })
    return { role: role as ApiRole, giver, isRemote: !isFromHere }
  }

  #giverOf(token: string): OrderGiver {
    if (token.startsWith('pcl1.'))
      throw fail('token-refused', { reason: 'it is that of another agent, or of this one before it was replaced' })
    if (token.startsWith('pc1.')) throw fail('token-refused', { reason: 'it is one to join a cluster with, and gives no orders' })
    const credential = readAccessToken(token)
    if (credential === undefined) throw fail('token-refused', { reason: 'it is none of Polycast, or a part of it was lost' })
    const identity = this.#peers.examine(credential.certificate, this.#now())
    if (identity instanceof Error)
      throw fail('token-refused', { reason: identity.message.replace(/^The/, 'the').replace(/\.$/, '') }, identity)
    // A machine's certificate says who it is: its key has no business in a token.
    if (identity.role === 'node' || identity.role === 'seed') throw fail('token-refused', { reason: 'it is the certificate of a machine' })
    return { ...credential, identity }
  }
}
