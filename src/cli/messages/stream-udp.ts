/** Receives and sends MPEG-TS over UDP, as IPTV does. */
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { PassThrough, type Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { TsCutter, type CutPiece } from '../../core/live/ts-cutter.ts'
import { failure } from '../client/failure.ts'
import { RtpOrder } from './rtp-order.ts'
import { DATAGRAM_BYTES, parseUdpAddress, senderFilter, type UdpAddress } from './udp-address.ts'

/** Takes a sentence for the user. */
type Warn = (text: string) => void

/** Datagrams beyond this many waiting bytes are dropped, as the network would drop them. */
const BUFFER_BYTES = 8 * 1024 * 1024
/** Output runs a little faster than it plays, so it catches up with a source whose clock is quicker. */
const SPEED = 1.02
/** The most lag that the output makes up for in a burst. */
const MAX_BURST_MS = 20
/** Lost packets are reported at most this often. */
const LOSS_REPORT_MS = 10_000
/** A group is joined again after this silence. */
const SILENCE_MS = 3000

/** Receives the packets that come to a group or port. RTP is put in order and loses its header. Errors: usage, and those of the socket. */
export async function receiveDatagrams(address: string, warn: Warn): Promise<Readable> {
  const target = await targetOf(address, 'input')
  const bytes = new PassThrough({ highWaterMark: BUFFER_BYTES })
  const isWanted = senderFilter(target)
  const take = inOrder((payload) => void (bytes.writableNeedDrain || bytes.destroyed || bytes.write(payload)), /^rtp:/i.test(address), warn)
  let isSilent = false
  const listen = async (): Promise<Socket> => {
    const opened = await joined(target)
    opened.on('error', (error) => bytes.destroy(error))
    return opened.on('message', (datagram, sender) => {
      if (!isWanted(sender.address)) return
      isSilent = false
      take(datagram)
    })
  }
  let socket = await listen()
  // A membership ends with its interface, as at each reconnect of a DSL line. So a silent group is joined again, by a new socket.
  const rejoin = async (): Promise<void> => {
    const next = await listen().catch(() => undefined) // The interface is not back yet.
    if (next === undefined) return
    if (bytes.destroyed) return void next.close()
    socket.close()
    socket = next
  }
  const timer = setInterval(() => {
    if (isSilent && target.isGroup) void rejoin()
    isSilent = true
  }, SILENCE_MS).unref()
  return bytes.on('close', () => {
    clearInterval(timer)
    socket.close()
  })
}

/** A socket that is bound to the address, and is a member of its group if it names one. */
async function joined(target: UdpAddress): Promise<Socket> {
  const { host, port, isGroup, local, sources } = target
  const socket = socketFor(target)
  try {
    await once(socket.bind(port, host), 'listening')
    socket.setRecvBufferSize(BUFFER_BYTES)
    if (isGroup && sources.length === 0) socket.addMembership(host, local)
    else if (isGroup) for (const source of sources) socket.addSourceSpecificMembership(source, host, local)
    return socket
  } catch (error) {
    socket.close()
    throw error
  }
}

/** Drives an `RtpOrder`, and returns the function that takes datagrams. */
function inOrder(deliver: (payload: Buffer) => void, isRtp: boolean, warn: Warn): (datagram: Buffer) => void {
  const order = new RtpOrder(deliver, isRtp)
  let isArmed = false
  let reported = { lost: 0, at: -Infinity }
  const arm = (): void => {
    if (isArmed || order.nextDeadline === Infinity) return
    isArmed = true
    // The immediate lets the socket be read first: after a stall of this process, the missing packet may wait there.
    setTimeout(() => setImmediate(wake), order.nextDeadline - performance.now()).unref()
  }
  const wake = (): void => {
    const now = performance.now()
    isArmed = false
    order.wake(now)
    arm()
    if (order.lost === reported.lost || now - reported.at < LOSS_REPORT_MS) return
    reported = { lost: order.lost, at: now }
    warn(`RTP packets lost so far: ${order.lost}.`)
  }
  return (datagram) => {
    order.take(datagram, performance.now())
    arm()
  }
}

/** Sends a stream evenly, at the pace at which it plays: set-top boxes have small buffers. Errors: usage, stream-output-failed. */
export async function sendDatagrams(address: string, stream: AsyncIterable<Buffer>): Promise<void> {
  const target = await targetOf(address, 'output')
  const { host, port, isGroup, local, ttl } = target
  const socket = socketFor(target)
  try {
    await once(socket.bind(), 'listening')
    if (isGroup) socket.setMulticastTTL(ttl)
    if (isGroup && local !== undefined) socket.setMulticastInterface(local)
    let dueAt = 0
    for await (const { packets, durationMs } of timedPieces(stream)) {
      dueAt = Math.max(dueAt, performance.now() - MAX_BURST_MS)
      for (let at = 0; at < packets.length; at += DATAGRAM_BYTES) {
        const datagram = packets.subarray(at, at + DATAGRAM_BYTES)
        if (dueAt > performance.now() + 1) await sleep(dueAt - performance.now())
        await new Promise<void>((resolve, reject) => socket.send(datagram, port, host, (error) => (error ? reject(error) : resolve())))
        dueAt += ((durationMs / SPEED) * datagram.length) / packets.length
      }
    }
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error) || error.syscall === 'read') throw error
    throw await failure('stream-output-failed', { address, reason: error.message })
  } finally {
    socket.close()
  }
}

async function* timedPieces(stream: AsyncIterable<Buffer>): AsyncGenerator<{ packets: Uint8Array; durationMs: number }> {
  const cutter = new TsCutter()
  const timed = (pieces: readonly CutPiece[]): { packets: Uint8Array; durationMs: number }[] =>
    pieces.map(({ packets, mediaMs }, index) => ({ packets, durationMs: (pieces[index + 1]?.mediaMs ?? cutter.cutMs) - mediaMs }))
  for await (const bytes of stream) yield* timed(cutter.push(bytes))
  yield* timed(cutter.flush())
}

async function targetOf(address: string, use: 'input' | 'output'): Promise<UdpAddress> {
  const target = parseUdpAddress(address, use)
  if (typeof target === 'string') throw await failure('usage', { reason: target })
  return target
}

function socketFor({ family }: UdpAddress): Socket {
  return createSocket({ type: family === 'ipv6' ? 'udp6' : 'udp4', reuseAddr: true })
}
