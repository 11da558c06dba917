/**
 * Takes a link's connection out of Node's TLS once the handshake is over (docs/specs/02-swarm.md §2). `FrameCipher` encrypts it from then
 * on, with keys from that handshake. docs/decisions/0006-speed.md has the reason.
 *
 * TLS reads ahead, so an end may send other bytes only once the other end has stopped reading through TLS. The accepting end stops first,
 * and says so with one byte. The dialling end answers with its hello, and the accepting end is silent until that has come.
 */
import { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import type { OnRead } from '../../../../system/files/read-into.ts'
import { descriptorOf } from '../../../../system/sockets/system-calls.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { canEncryptRecords, KEY_BYTES } from '../../../../system/native/record-cipher.ts'
import { tcpTotals } from '../meters/tcp-totals.ts'
import { FrameCipher } from './frame-cipher.ts'

/** The ALPN name of a link that leaves TLS. */
export const EXIT_PROTOCOL = 'polycast-records'
/** The label under which the keys are derived from the handshake (RFC 8446 §7.5). */
const KEY_LABEL = 'EXPORTER-polycast-link'
/** The accepting end's last byte in TLS. No frame begins with it. */
const LEAVING = 0xff
/** A longer path stays in TLS. Leaving costs a round trip, and a firewall between sites may insist on TLS records. */
const MAX_ROUND_TRIP_MS = 10

/** A connection that has left TLS. Its link must be made at once, because the socket reads into it. */
export interface Exited {
  readonly socket: Socket
  readonly cipher: FrameCipher
}

export function canLeaveTls(): boolean {
  return descriptors() !== undefined && canEncryptRecords()
}

/** Whether an accepted connection may leave TLS, if the other end offers that. */
export function isWorthLeavingTls(accepted: Socket): boolean {
  return (tcpTotals(descriptorOf(accepted))?.minRttMs ?? Infinity) < MAX_ROUND_TRIP_MS && canLeaveTls()
}

/** The accepting end's step. Resolves with false if the connection has ended. `exit` follows. */
export async function announceExit(socket: TLSSocket): Promise<boolean> {
  // `pause` would only stop the stream, and let TLS read on. `readStop` is undocumented, but the same in all versions of Node.
  ;(socket as unknown as { _handle: { readStop(): void } | null })._handle?.readStop()
  // The handshake's callback is still running, and OpenSSL writes its session tickets after it. They must come before the last byte.
  await nextTurn()
  return new Promise((resolve) => socket.write(Uint8Array.of(LEAVING), (error) => resolve(!error && !socket.destroyed)))
}

/** The dialling end's step. If the other end does not leave, its bytes stay unread: they give its reason for refusing the link. */
export function awaitExit(socket: TLSSocket, onAnswer: (isLeaving: boolean) => void): void {
  socket.once('data', (bytes: Buffer) => {
    socket.pause()
    const isLeaving = bytes.length === 1 && bytes[0] === LEAVING
    if (!isLeaving) socket.unshift(bytes)
    onAnswer(isLeaving)
  })
}

/** Moves the connection to a socket without TLS, and destroys the given one. Returns undefined if the process has no descriptor left. */
export function exit(socket: TLSSocket, end: 'dialling' | 'accepting', onread: OnRead): Exited | undefined {
  const keys = socket.exportKeyingMaterial(2 * KEY_BYTES, KEY_LABEL, Buffer.alloc(0))
  const fd = descriptors()!.duplicate(descriptorOf(socket))
  socket.destroy()
  if (fd < 0) return undefined
  const [dialler, acceptor] = [keys.subarray(0, KEY_BYTES), keys.subarray(KEY_BYTES)]
  return {
    socket: new Socket({ fd, readable: true, writable: true, onread }).resume(),
    cipher: end === 'dialling' ? new FrameCipher(dialler, acceptor) : new FrameCipher(acceptor, dialler),
  }
}
