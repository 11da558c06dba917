/** Serves machines that ask for a certificate at the port for deliveries. Few nodes are ever asked, so the modules are loaded only then. */
import type { TLSSocket } from 'node:tls'
import type { Admission, Issuer } from '../../../base/certificates/issuer.ts'
import type { ReachTrial } from '../../../base/certificates/join-protocol.ts'

/** Machines that may ask at the same time. Anybody can connect for that. */
const MAX_APPLICANTS = 512

/** Makes a call to this node itself, with the rights of a seed. */
export type AskSelf = (method: string, params: unknown) => Promise<unknown>

export class Applicants {
  readonly #dataDirectory: string
  readonly #ask: AskSelf
  #issuer: Issuer | undefined
  #count = 0

  constructor(dataDirectory: string, ask: AskSelf) {
    this.#dataDirectory = dataDirectory
    this.#ask = ask
  }

  get isBusy(): boolean {
    return this.#count > 0
  }

  /** Takes a connection that was accepted for `JOIN_PROTOCOL`. */
  async serve(socket: TLSSocket): Promise<void> {
    if (this.#count >= MAX_APPLICANTS) return void socket.destroy()
    this.#count++
    socket.once('close', () => this.#count--)
    const [{ serveJoin }, { Issuer }, { ADMIT, TRY_REACH }] = await Promise.all([
      import('../../../base/certificates/join-server.ts'),
      import('../../../base/certificates/issuer.ts'),
      import('../../../base/certificates/join-protocol.ts'),
    ])
    this.#issuer ??= new Issuer(this.#dataDirectory)
    await serveJoin(socket, this.#issuer, {
      admit: (application) => this.#ask(ADMIT, application) as Promise<Admission>,
      tryReach: (question) => this.#ask(TRY_REACH, question) as Promise<ReachTrial>,
    })
  }
}
