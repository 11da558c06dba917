/** Begins answers that go on as long as their client reads: subscriptions and live streams. */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { descriptorOf, systemCalls } from '../../../system/sockets/system-calls.ts'

/** IPPROTO_TCP and TCP_NOTSENT_LOWAT, tcp(7). */
const LEVEL = 6
const OPTION = 25
const MAX_UNSENT_BYTES = 128 * 1024

export function beginEndless(response: ServerResponse, contentType: string): void {
  if (response.socket !== null) limitUnsent(response.socket)
  response.writeHead(200, {
    'content-type': contentType,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    // Otherwise nginx buffers the answer.
    'x-accel-buffering': 'no',
  })
}

/**
 * Limits a socket's unsent bytes. Otherwise Linux buffers megabytes for a client that does not read, and the agent notices a slow client
 * half a minute late. Does nothing without koffi.
 */
export function limitUnsent(socket: Socket): void {
  systemCalls()?.setOption(descriptorOf(socket), LEVEL, OPTION, MAX_UNSENT_BYTES)
}
