/** Who may do what at one node of a secured cluster: all that goes by its certificates, so that new ones count everywhere at once. */
import type { SecureContext } from 'node:tls'
import type { TrustMaterial } from '../trust/material.ts'
import { PeerCheck } from '../trust/peer-check.ts'
import { ApiAccess } from './api-access.ts'
import { OrderGuard } from './order-guard.ts'
import type { OrderGuardOptions } from './order-guard.ts'

export class AgentAccess {
  readonly api: ApiAccess
  readonly orders: OrderGuard
  #context: SecureContext

  constructor(dataDirectory: string, material: TrustMaterial, options: OrderGuardOptions) {
    this.api = new ApiAccess(dataDirectory, material, options.now)
    this.orders = new OrderGuard(material, options)
    this.#context = new PeerCheck(material).context()
  }

  /** By which the API answers other machines. */
  readonly context = (): SecureContext => this.#context

  /** Goes on with other certificates. */
  use(material: TrustMaterial): void {
    this.api.use(material)
    this.orders.use(material)
    this.#context = new PeerCheck(material).context()
  }
}
