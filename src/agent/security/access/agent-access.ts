/**
 * Access control at one node of a secured cluster. It holds all parts that depend on certificates, so that they switch to new ones
 * together.
 */
import { X509Certificate } from 'node:crypto'
import type { SecureContext } from 'node:tls'
import type { TrustMaterial } from '../../base/certificates/material.ts'
import { PeerCheck } from '../../base/certificates/peer-check.ts'
import { ApiAccess } from './api-access.ts'
import { EventGuard } from './event-guard.ts'
import { OrderGuard } from './order-guard.ts'
import type { OrderGuardOptions } from './order-guard.ts'

export class AgentAccess {
  readonly api: ApiAccess
  readonly orders: OrderGuard
  readonly events: EventGuard
  #check: PeerCheck
  #certificate: string

  constructor(
    dataDirectory: string,
    material: TrustMaterial,
    options: OrderGuardOptions & { readonly takesEventsFromMembers?: () => boolean },
  ) {
    this.api = new ApiAccess(dataDirectory, material, options.now)
    this.orders = new OrderGuard(material, options)
    this.events = new EventGuard(dataDirectory, material, {
      now: options.now,
      takesFromMembers: () => options.takesEventsFromMembers?.() === true,
    })
    this.#check = new PeerCheck(material)
    this.#certificate = material.certificate
  }

  /** The end of this node's certificate, in ms since 1970. */
  get expiresAt(): number {
    return Date.parse(new X509Certificate(this.#certificate).validTo)
  }

  /** The TLS context with which the API answers other machines. */
  readonly context = (): SecureContext => this.#check.context()

  /** Switches to new certificates. */
  use(material: TrustMaterial): void {
    this.api.use(material)
    this.orders.use(material)
    this.events.use(material)
    this.#certificate = material.certificate
    this.#check = new PeerCheck(material)
  }
}
