/**
 * Takes the connections to the port for deliveries that become no link. It serves machines that ask for a certificate, and logs refusals.
 * Anybody can connect, so both have limits. Few nodes are ever asked for certificates, so those modules are loaded only then.
 */
import type { TLSSocket } from 'node:tls'
import type { Admission, Issuer } from '../../../credentials/certificates/issuer.ts'
import type { ReachTrial } from '../../../credentials/certificates/join-protocol.ts'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import { SharedPlaces } from '../../../../system/network/shared-places.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { Throttle } from '../../../../system/time/throttle.ts'

/**
 * Machines that may ask at the same time. Beyond that, the address with the most of them loses its newest, since the older ones may be
 * about to get their certificates.
 */
export const MAX_APPLICANTS = 512
/** At most one line about refusals is logged in this time. */
const REFUSALS_MS = 10_000

/** Makes a call to this node itself, with the rights of a seed. */
export type AskSelf = (method: string, params: unknown) => Promise<unknown>

export class Strangers {
  readonly #dataDirectory: string
  readonly #ask: AskSelf
  #issuer: Issuer | undefined
  readonly #applicants: SharedPlaces<TLSSocket> = new SharedPlaces(MAX_APPLICANTS, 'newest')
  readonly #lines: Throttle
  /** The number of refused connections since the last line, and the last of them. */
  #refused = { connections: 0, from: '', reason: '' }

  constructor(dataDirectory: string, ask: AskSelf, log: LogFunction) {
    this.#dataDirectory = dataDirectory
    this.#ask = ask
    this.#lines = new Throttle(systemClock, REFUSALS_MS, () => {
      log('warn', 'connections to the port for deliveries were refused', { logCode: 'connections-refused', ...this.#refused })
      this.#refused = { connections: 0, from: '', reason: '' }
    })
  }

  /** Whether a machine is being served, or a line is still to be logged. */
  get isBusy(): boolean {
    return this.#applicants.size + this.#refused.connections > 0
  }

  noteRefused(from: string, reason: string): void {
    this.#refused = { connections: this.#refused.connections + 1, from, reason }
    this.#lines.poke()
  }

  /** Takes a connection that was accepted for `JOIN_PROTOCOL`. One that gets no place is destroyed at once. */
  async serve(socket: TLSSocket): Promise<void> {
    socket.once('close', () => this.#applicants.free(socket))
    this.#applicants.take(socket, socket.remoteAddress)?.destroy()
    if (socket.destroyed) return
    const [{ serveJoin }, { Issuer }, { ADMIT, TRY_REACH }] = await Promise.all([
      import('../../../credentials/certificates/join-server.ts'),
      import('../../../credentials/certificates/issuer.ts'),
      import('../../../credentials/certificates/join-protocol.ts'),
    ])
    if (socket.destroyed) return
    this.#issuer ??= new Issuer(this.#dataDirectory)
    await serveJoin(socket, this.#issuer, {
      admit: (application) => this.#ask(ADMIT, application) as Promise<Admission>,
      tryReach: (question) => this.#ask(TRY_REACH, question) as Promise<ReachTrial>,
    })
  }
}
