/**
 * Authenticates and authorises callers of the API. A caller shows either the node's own token, which makes it the operator, or a token with
 * a role, which a seed has issued (access-token.ts). Outside a secured cluster there is only the first.
 */
import { fail } from '../../../system/errors.ts'
import type { Identity, TrustMaterial } from '../../credentials/certificates/material.ts'
import { PeerCheck } from '../../credentials/certificates/peer-check.ts'
import { readAccessToken } from './access-token.ts'
import type { Credential } from './access-token.ts'
import { apiTokenFile, isApiToken } from './api-token.ts'

/** The roles that a route can require, in rising order: none, reading, ordering deliveries, everything. */
export const API_ROLES = ['none', 'read', 'deliver', 'admin'] as const

export type ApiRole = (typeof API_ROLES)[number]

/** A caller with an access token. Its orders are signed in its own name. */
export interface OrderSigner extends Credential {
  readonly identity: Identity
}

/** An authenticated caller. */
export interface ApiCaller {
  /** The role `live` is outside that order: it opens only the routes that say so, for the token's topics and streams. */
  readonly role: ApiRole | 'live'
  /** Undefined for the operator of this node. */
  readonly signer?: OrderSigner
  /** The caller is on another machine, or is another user here for whom the agent must not read. The agent's files are not its own. */
  readonly isRemote?: boolean
}

/** The operator of a node. Outside a secured cluster, root and the agent's own user count as the operator without a token. */
export const OPERATOR: ApiCaller = { role: 'admin' }

/** The parts of a request that decide about access. */
interface Shown {
  readonly authorization: string | undefined
  /** Whether the request comes from this machine. Only then does an error reveal the path of the token file. */
  readonly isFromHere: boolean
}

export class ApiAccess {
  readonly #dataDirectory: string
  readonly #now: () => number
  /** Undefined outside a secured cluster. */
  #peers: PeerCheck | undefined
  #onUse: (serial: string) => void = () => undefined

  constructor(dataDirectory: string, material: TrustMaterial | undefined, now: () => number) {
    this.#dataDirectory = dataDirectory
    this.#now = now
    this.#peers = material && new PeerCheck(material)
  }

  get isSecured(): boolean {
    return this.#peers !== undefined
  }

  /** Switches to new certificates. */
  use(material: TrustMaterial): void {
    this.#peers = new PeerCheck(material)
  }

  /** Sets the listener that hears the serial number of each valid access token that is shown, or that keeps a request open. */
  onUse(listener: (serial: string) => void): void {
    this.#onUse = listener
  }

  /** Returns the caller if it has at least the needed role. Errors: token-needed, token-refused, role-too-small. */
  admit({ authorization, isFromHere }: Shown, needed: ApiRole, isOpenToLive: boolean = false): ApiCaller {
    if (needed === 'none') return { role: 'none' }
    const token = bearerOf(authorization)
    if (token === undefined) {
      const file = isFromHere ? apiTokenFile(this.#dataDirectory) : 'api-token in its data directory'
      throw fail('token-needed', { file, variant: this.isSecured ? undefined : 'unsecured' })
    }
    if (isApiToken(token, this.#dataDirectory)) return OPERATOR
    const signer = this.#signerOf(token)
    const { name, role, serial } = signer.identity
    this.#onUse(serial)
    const isEnough = role === 'live' ? isOpenToLive : API_ROLES.indexOf(role as ApiRole) >= API_ROLES.indexOf(needed)
    if (!isEnough) throw fail('role-too-small', { name, role, needed })
    return { role: role as ApiCaller['role'], signer, isRemote: !isFromHere }
  }

  /** Whether the token of an admitted request has not expired, been removed or been replaced since. */
  isStillValid(authorization: string): boolean {
    const token = bearerOf(authorization) ?? ''
    // A read that fails for a moment, as for lack of descriptors, must not end the operator's streams.
    if (isApiToken(token, this.#dataDirectory, { ifUnreadable: true })) return true
    const certificate = readAccessToken(token)?.certificate
    const identity = this.#peers?.examine(certificate, this.#now())
    if (identity === undefined || identity instanceof Error) return false
    this.#onUse(identity.serial)
    return true
  }

  #signerOf(token: string): OrderSigner {
    if (this.#peers === undefined)
      throw fail('token-refused', { reason: 'it is not the text of api-token in the data directory', variant: 'unsecured' })
    if (token.startsWith('pcl1.'))
      throw fail('token-refused', { reason: 'it belongs to another agent, or to this one before it was replaced' })
    if (token.startsWith('pc1.')) throw fail('token-refused', { reason: 'it is a join token, not an API token' })
    const credential = readAccessToken(token)
    if (credential === undefined) throw fail('token-refused', { reason: 'it is not a Polycast token, or it is incomplete' })
    const identity = this.#peers.examine(credential.certificate, this.#now())
    if (identity instanceof Error)
      throw fail('token-refused', { reason: identity.message.replace(/^The/, 'the').replace(/\.$/, '') }, identity)
    // A machine's certificate only identifies the machine. Its key must never be used as a token.
    if (identity.role === 'node' || identity.role === 'seed') throw fail('token-refused', { reason: 'it is the certificate of a machine' })
    return { ...credential, identity }
  }
}

function bearerOf(authorization: string | undefined): string | undefined {
  return /^bearer +(\S+) *$/i.exec(authorization ?? '')?.[1]
}
