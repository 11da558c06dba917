/**
 * TLS 1.3 under the links of a secured node (docs/specs/02-swarm.md §2): makes the connections, and says whose they are.
 *
 * Both ends show certificates of the cluster, and each examines the other's itself, on each connection and again when what it trusts has
 * changed: the handshake alone says nothing of a session that is resumed, and would keep the reason of a refusal to itself. Whoever is
 * refused reads a `bye` with the reason. Programs that are no members yet come by another protocol over the same port (ALPN).
 */
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { connect, TLSSocket } from 'node:tls'
import { encodeLinkFrame, PROTOCOL_VERSION, type LinkMessage } from '../../core/swarm/link-frames.ts'
import { isPolycastError } from '../base/errors.ts'
import { JOIN_PROTOCOL } from '../certificates/join-protocol.ts'
import type { Identity, TrustMaterial } from '../certificates/material.ts'
import { PeerCheck } from '../certificates/peer-check.ts'

/** What connections to the port for deliveries are for, but for those of joiners. */
const LINK_PROTOCOL = 'polycast'
/** Without this node's name and address, which are nobody's business: agents without encryption show the name to whoever has dialled. */
const ANONYMOUS: LinkMessage = {
  type: 'hello',
  version: PROTOCOL_VERSION,
  self: { name: 'an agent that takes encrypted connections alone', address: '', instance: new Uint8Array(16) },
  meant: '',
}
const NOT_ENCRYPTED =
  'deliveries of this cluster are encrypted; polycast token create, on a seed of it, prints the command that lets a machine in'
const PLAIN_PEER =
  'its agent does not encrypt deliveries, and this cluster does; polycast token create, on a seed, prints the command for that machine'
/** Who connects has so long for the handshake, ms. */
const HANDSHAKE_MS = 15_000
/** The reason of a refusal has so long to go out, ms. */
const LAST_WORDS_MS = 1000
/** Members with which a session can be resumed. */
const MAX_SESSIONS = 1024

/** Who is at the other end of an encrypted connection. */
export interface Peer {
  readonly identity: Identity
  readonly certificate: X509Certificate
}

interface Session {
  readonly session: Buffer
  readonly certificate: X509Certificate
}

/** What a connection is for that somebody has made; a text says why it is for nothing, and undefined that it has ended without a word. */
export type Visit =
  | undefined
  | { readonly type: 'link'; readonly socket: TLSSocket; readonly peer: Peer }
  /** Somebody without a certificate wants to become a member. */
  | { readonly type: 'join'; readonly socket: TLSSocket }
  | string

export class LinkSeal {
  #check: PeerCheck
  /** By the member that was meant, or the address where nobody was. */
  readonly #sessions: Map<string, Session> = new Map()
  readonly #wallClock: () => number

  constructor(material: TrustMaterial, wallClock: () => number = Date.now) {
    this.#check = new PeerCheck(material)
    this.#wallClock = wallClock
  }

  /** From now on this is trusted. Sessions of before end, at both ends: they know the former certificates. */
  replace(material: TrustMaterial): void {
    this.#check = new PeerCheck(material)
    this.#sessions.clear()
  }

  /** Whose certificate it is, or why its owner has no links with this node. */
  examine(certificate: X509Certificate | undefined): Peer | string {
    const identity = this.#check.examine(certificate, this.#wallClock())
    if (isPolycastError(identity)) return `${identity.message} ${identity.advice}`.replace(/\.$/, '')
    const { name, role } = identity
    if (role !== 'node' && role !== 'seed') return `the certificate of ${name} is for orders (role ${role}), and not one of a member`
    return { identity, certificate: certificate! }
  }

  /** A connection under way; once it has told `secureConnect`, `peer` says who is there, or why nothing is to be said to them. */
  dial(
    target: { readonly host: string; readonly port: number },
    name: string | undefined,
  ): { socket: TLSSocket; peer: () => Peer | string } {
    const key = name ?? `${target.host} ${target.port}`
    const known = this.#sessions.get(key)
    const check = this.#check
    const socket = connect({
      ...target,
      secureContext: check.context(),
      ALPNProtocols: [LINK_PROTOCOL],
      rejectUnauthorized: false,
      // Certificates name members, and not their addresses.
      checkServerIdentity: () => undefined,
      ...(known === undefined ? {} : { session: known.session }),
    })
    let certificate: X509Certificate | undefined
    socket.once('secureConnect', () => {
      // Only whoever showed its certificate then can resume the session; it shows none now. Node gives a certificate once.
      certificate = socket.isSessionReused() ? known?.certificate : socket.getPeerX509Certificate()
    })
    socket.on('session', (session: Buffer) => {
      if (check === this.#check && certificate !== undefined) this.#keepSession(key, { session, certificate })
    })
    return { socket, peer: () => this.examine(certificate) }
  }

  /**
   * Finds out what an accepted connection is for, on which nothing was read yet (`pauseOnConnect`). One that is for nothing was told why, as far as
   * it can understand.
   */
  async accept(raw: Socket): Promise<Visit> {
    // Whatever goes wrong ends the connection, and that is waited for.
    raw.on('error', () => undefined)
    const timer = setTimeout(() => raw.destroy(), HANDSHAKE_MS)
    const socket = new TLSSocket(raw, {
      isServer: true,
      secureContext: this.#check.context(),
      ALPNProtocols: [LINK_PROTOCOL, JOIN_PROTOCOL],
      requestCert: true,
      rejectUnauthorized: false,
    })
    const error = await new Promise<Error | undefined>((resolve) => {
      socket.once('secure', () => resolve(undefined))
      socket.on('error', (problem) => {
        // Nothing was said yet, and the connection below is still there.
        if (isOfPlainPeer(problem)) endWith(raw, ANONYMOUS, { type: 'bye', reason: NOT_ENCRYPTED })
        resolve(problem)
      })
      socket.once('close', () => resolve(new Error('it ended before the connection was encrypted')))
    })
    clearTimeout(timer)
    if (error === undefined) return this.#visitBy(socket)
    if (raw.bytesRead === 0) return undefined
    return isOfPlainPeer(error) ? 'it does not encrypt what it sends' : explainSealed(error)
  }

  #visitBy(socket: TLSSocket): Visit {
    if (socket.alpnProtocol === JOIN_PROTOCOL) return { type: 'join', socket }
    const peer = this.examine(socket.getPeerX509Certificate())
    if (typeof peer !== 'string') return { type: 'link', socket, peer }
    refuse(socket, peer)
    return peer
  }

  #keepSession(key: string, session: Session): void {
    this.#sessions.delete(key)
    this.#sessions.set(key, session)
    const [oldest] = this.#sessions.keys()
    if (this.#sessions.size > MAX_SESSIONS && oldest !== undefined) this.#sessions.delete(oldest)
  }
}

/** Tells the other end why there will be no link, and ends the connection. */
export function refuse(socket: Socket, reason: string): void {
  endWith(socket, { type: 'bye', reason })
}

/** Why an encrypted connection did not come about. */
export function explainSealed(error: Error & { readonly reason?: string }): string {
  if (isOfPlainPeer(error)) return PLAIN_PEER
  // What OpenSSL says beside its reason is about its own source.
  return error.reason === undefined ? error.message : `the connection could not be encrypted (${error.reason})`
}

function isOfPlainPeer(error: Error & { readonly code?: string }): boolean {
  return error.code === 'ERR_SSL_WRONG_VERSION_NUMBER'
}

function endWith(socket: Socket, ...messages: LinkMessage[]): void {
  for (const message of messages) socket.write(encodeLinkFrame(message))
  socket.end()
  // Read on, or the system takes back what was said.
  socket.resume()
  setTimeout(() => socket.destroy(), LAST_WORDS_MS).unref()
}
