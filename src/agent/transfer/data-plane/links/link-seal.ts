/**
 * TLS 1.3 under the links of a secured node (docs/specs/02-swarm.md §2). It makes the connections, and identifies their peers.
 *
 * Both ends show certificates of the cluster. Each end examines the other's itself, on each connection and again when its trust material
 * changes. The handshake alone would not check a resumed session, and would not tell the peer the reason for a refusal. A refused peer gets
 * a `bye` with the reason. Machines that are not members yet use another protocol on the same port (ALPN).
 */
import type { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { connect, TLSSocket } from 'node:tls'
import { encodeLinkFrame, HIGHEST_VERSION, PROTOCOL_VERSION, type LinkMessage } from '../../../../core/swarm/links/link-frames.ts'
import { serverNameOf } from '../../../../system/network/addresses.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { JOIN_PROTOCOL } from '../../../credentials/certificates/join-protocol.ts'
import type { Identity, TrustMaterial } from '../../../credentials/certificates/material.ts'
import { hasSeedRole, PeerCheck } from '../../../credentials/certificates/peer-check.ts'
import { explainFailure, FOREIGN_TLS, isPlainText } from '../../../../system/network/connection-failure.ts'
import { awakeClock, type Clock } from '../../../../system/time/clock.ts'
import { EXIT_PROTOCOL, isWorthLeavingTls } from './tls-exit.ts'
import { remember } from '../../../../core/lib/remember.ts'

/** The ALPN names of members' connections to the port for deliveries. docs/specs/22-outbound.md has the last two. */
const PROTOCOLS = { standing: 'polycast-standing', splice: 'polycast-splice', link: 'polycast' } as const
export type Purpose = keyof typeof PROTOCOLS
/** A hello that hides this node's name and address. An agent without encryption shows the name field to its operator. */
const ANONYMOUS: LinkMessage = {
  type: 'hello',
  version: PROTOCOL_VERSION,
  highest: HIGHEST_VERSION,
  self: { name: 'an agent that takes encrypted connections alone', address: '', instance: new Uint8Array(16) },
  meant: '',
}
const NOT_ENCRYPTED =
  'deliveries of this cluster are encrypted; polycast token create, on a seed of it, prints the command that lets a machine in'
/** A member that refuses a seed's certificate ends the link with this text and its time, in ms since 1970. */
const CLOCK_REASON = 'it refuses the certificate at the time '
/** The timeout of an incoming handshake. */
const HANDSHAKE_MS = 15_000
/** The time allowed for sending the reason of a refusal. */
const LAST_WORDS_MS = 1000
/** The most members for which a TLS session is kept, so that it can be resumed. */
const MAX_SESSIONS = 1024

/** The other end of an encrypted connection. */
export interface Peer {
  readonly identity: Identity
  readonly certificate: X509Certificate
}

/** An encrypted connection with a member. */
export interface Sealed {
  readonly socket: TLSSocket
  readonly peer: Peer
}

interface Session {
  readonly session: Buffer
  readonly certificate: X509Certificate
}

/** The purpose of an accepted connection. A string is the reason for a refusal, and undefined means that it ended without any data. */
export type Visit =
  | undefined
  | ({ readonly type: Purpose } & Sealed)
  /** Somebody without a certificate wants to become a member. */
  | { readonly type: 'join'; readonly socket: TLSSocket }
  | string

export class LinkSeal {
  #check: PeerCheck
  #material: TrustMaterial
  readonly #timeouts: Pick<Clock, 'schedule'>
  /** The TLS sessions that can be resumed, by the name of the dialled member, or by its address if no name was given. */
  readonly #sessions: Map<string, Session> = new Map()

  constructor(material: TrustMaterial, timeouts: Pick<Clock, 'schedule'> = awakeClock) {
    this.#timeouts = timeouts
    this.#check = new PeerCheck(material)
    this.#material = material
  }

  /**
   * Replaces the trust material, and returns whether this node's role has changed. Earlier TLS sessions cannot be resumed from either end,
   * because they rest on the old certificates.
   */
  replace(material: TrustMaterial): boolean {
    const hasOtherRole = hasSeedRole(material) !== hasSeedRole(this.#material)
    this.#material = material
    this.#check = new PeerCheck(material)
    this.#sessions.clear()
    return hasOtherRole
  }

  /** Returns the owner of a certificate, or the reason why that owner gets no link. */
  examine(certificate: X509Certificate | undefined): Peer | string {
    const identity = this.#check.examine(certificate, Date.now())
    if (isPolycastError(identity)) return `${identity.message} ${identity.advice}`.replace(/\.$/, '')
    const { name, role } = identity
    if (role !== 'node' && role !== 'seed') return `the certificate of ${name} is for orders (role ${role}), and not one of a member`
    return { identity, certificate: certificate! }
  }

  /** Begins a connection. After `secureConnect`, `peer` returns the other end, or the reason for refusing it. */
  dial(
    target: { readonly host: string; readonly port: number } | { readonly socket: Duplex; readonly servername?: string },
    name: string | undefined,
    purpose: Purpose = 'link',
    mayLeaveTls: boolean = false,
  ): { socket: TLSSocket; peer: () => Peer | string } {
    const key = name ?? ('host' in target ? `${target.host} ${target.port}` : '')
    const known = this.#sessions.get(key)
    const check = this.#check
    const socket = connect({
      ...target,
      secureContext: check.context(),
      // The usual protocol is always offered too. Without it, an agent that lacks the purpose would not get to show its name.
      ALPNProtocols: [...new Set([mayLeaveTls ? EXIT_PROTOCOL : PROTOCOLS[purpose], PROTOCOLS.link])],
      rejectUnauthorized: false,
      // Certificates name members, and not their addresses.
      checkServerIdentity: () => undefined,
      ...(known === undefined ? {} : { session: known.session }),
    })
    let certificate: X509Certificate | undefined
    socket.once('secureConnect', () => {
      // A resumed session shows no certificate, but only the owner of the first one can resume it. Node returns a certificate only once.
      certificate = socket.isSessionReused() ? known?.certificate : socket.getPeerX509Certificate()
    })
    socket.on('session', (session: Buffer) => {
      if (check === this.#check && certificate !== undefined) remember(this.#sessions, key, { session, certificate }, MAX_SESSIONS)
    })
    return { socket, peer: () => this.examine(certificate) }
  }

  /**
   * Encrypts an existing connection of any kind, as its dialling side. The other end must be the member `name` (any member if `name` is
   * undefined), and must know the purpose. Otherwise this rejects and ends the connection. `host` is where it was dialled.
   */
  async open(raw: Duplex, name: string | undefined, purpose: Purpose, signal: AbortSignal, host?: string): Promise<Sealed> {
    const { socket, peer: examine } = this.dial({ socket: carrierOf(raw), ...(host !== undefined && serverNameOf(host)) }, name, purpose)
    // Errors end the connection, and its user notices that.
    socket.on('error', () => undefined).once('close', () => raw.destroy())
    try {
      await once(socket, 'secureConnect', { signal }).catch((error: unknown) => {
        throw new Error(explainFailure(error, purpose === 'standing' ? 'seed' : 'member'))
      })
      // Every agent that encrypts chooses one of the offered protocols.
      if (socket.alpnProtocol === false) throw new Error(FOREIGN_TLS)
      const peer = examine()
      // The usual cause is this machine's clock. Nobody may look at this machine, so the seed is told the time here.
      if (typeof peer === 'string' && purpose === 'standing') refuse(socket, `${CLOCK_REASON}${Date.now()}`)
      if (typeof peer === 'string') throw new Error(peer)
      const { name: found } = peer.identity
      if (name !== undefined && found !== name) throw new Error(`${found} answers there, not ${name}`)
      if (socket.alpnProtocol === PROTOCOLS[purpose]) return { socket, peer }
      throw new Error(`${found} takes no outbound members`)
    } catch (error) {
      if (!socket.writableEnded) socket.destroy()
      throw error
    }
  }

  /**
   * Finds the purpose of an accepted connection on which nothing was read yet (`pauseOnConnect`). A refused peer is told the reason, as far
   * as it can understand it.
   */
  async accept(raw: Socket): Promise<Visit> {
    // Any error ends the connection, and the code below waits for that.
    raw.on('error', () => undefined)
    const cancelTimeout = this.#timeouts.schedule(HANDSHAKE_MS, () => raw.destroy())
    const mayLeaveTls = !(raw instanceof TLSSocket) && isWorthLeavingTls(raw)
    const socket = new TLSSocket(carrierOf(raw), {
      isServer: true,
      secureContext: this.#check.context(),
      ALPNProtocols: [...(mayLeaveTls ? [EXIT_PROTOCOL] : []), ...Object.values(PROTOCOLS), JOIN_PROTOCOL],
      requestCert: true,
      rejectUnauthorized: false,
    })
    const error = await new Promise<Error | undefined>((resolve) => {
      socket.once('secure', () => resolve(undefined))
      socket.on('error', (problem) => {
        // TLS has sent nothing yet, and the raw connection is still open.
        if (isPlainText(problem)) endWith(raw, ANONYMOUS, { type: 'bye', reason: NOT_ENCRYPTED })
        resolve(problem)
      })
      socket.once('close', () => resolve(new Error('it ended before the connection was encrypted')))
    })
    cancelTimeout()
    if (error === undefined) return this.#visitBy(socket)
    if (raw.bytesRead === 0) return undefined
    return isPlainText(error) ? 'it does not use encryption' : explainFailure(error, 'member')
  }

  #visitBy(socket: TLSSocket): Visit {
    if (socket.alpnProtocol === JOIN_PROTOCOL) return { type: 'join', socket }
    const peer = this.examine(socket.getPeerX509Certificate())
    const type = (['standing', 'splice'] as const).find((purpose) => socket.alpnProtocol === PROTOCOLS[purpose]) ?? 'link'
    if (typeof peer !== 'string') return { type, socket, peer }
    refuse(socket, peer)
    return peer
  }
}

/** The time that a member has told with its refusal of a standing link, if that is how the link has ended. */
export function clockIn(reason: string): number | undefined {
  const [, digits] = reason.split(CLOCK_REASON)
  return /^\d{1,15}$/.test(digits ?? '') ? Number(digits) : undefined
}

/** Tells the other end why there will be no link, and ends the connection. */
export function refuse(socket: Socket, reason: string): void {
  endWith(socket, { type: 'bye', reason })
}

/**
 * When TLS runs inside a connection that is already encrypted, this hides the descriptor.
 * Otherwise a link would mistake the bytes of the outer connection for those of its own TLS records.
 */
function carrierOf(raw: Duplex): Duplex {
  return raw instanceof TLSSocket ? Duplex.from({ readable: raw, writable: raw }).on('error', () => undefined) : raw
}

function endWith(socket: Socket, ...messages: LinkMessage[]): void {
  for (const message of messages) socket.write(encodeLinkFrame(message))
  socket.end()
  // Keep reading. With unread data the system would reset the connection, and the reason would be lost.
  socket.resume()
  setTimeout(() => socket.destroy(), LAST_WORDS_MS).unref()
}
