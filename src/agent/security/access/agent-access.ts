/**
 * Access control at one node of a secured cluster. It holds all parts that depend on certificates, so that they switch to new ones
 * together.
 */
import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto'
import type { SecureContext } from 'node:tls'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { PeerCheck } from '../../credentials/certificates/peer-check.ts'
import { pemsOf } from '../../credentials/certificates/read-material.ts'
import { ApiAccess } from './api-access.ts'
import { EventGuard } from './event-guard.ts'
import { OrderGuard } from './order-guard.ts'
import type { OrderGuardOptions } from './order-guard.ts'

export class AgentAccess {
  readonly api: ApiAccess
  readonly orders: OrderGuard
  readonly events: EventGuard
  #check: PeerCheck
  #material: TrustMaterial
  #privateKey: KeyObject | undefined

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
    this.#material = material
  }

  /** This node's certificate, PEM, followed by the bridges to earlier authorities. */
  get certificate(): string {
    return this.#material.certificate
  }

  get privateKey(): KeyObject {
    return (this.#privateKey ??= createPrivateKey(this.#material.key))
  }

  /** The name of the member that a certificate with its bridges belongs to; undefined if a link would refuse it. Throws for broken PEM. */
  memberIn(certificate: string): string | undefined {
    const [own, ...bridges] = pemsOf(certificate).map((pem) => new X509Certificate(pem))
    const found = this.#check.examine(own, Date.now(), bridges)
    return 'role' in found && (found.role === 'node' || found.role === 'seed') ? found.name : undefined
  }

  /** The end of this node's certificate, in ms since 1970. */
  get expiresAt(): number {
    return Date.parse(new X509Certificate(this.certificate).validTo)
  }

  /** The TLS context with which the API answers other machines. */
  readonly context = (): SecureContext => this.#check.context()

  /** Switches to new certificates. */
  use(material: TrustMaterial): void {
    this.api.use(material)
    this.orders.use(material)
    this.events.use(material)
    this.#material = material
    this.#privateKey = undefined
    this.#check = new PeerCheck(material)
  }
}
