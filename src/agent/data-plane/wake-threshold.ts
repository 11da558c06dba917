/**
 * From how many bytes on the system wakes this process for a connection (SO_RCVLOWAT, socket(7)): over a link of 50 Mbit/s a frame of 64 KiB comes
 * in half a dozen pieces, and each wake-up costs as much CPU as 100 KiB of data.
 *
 * Node has no call for it: where koffi is missing, the process is woken for every piece.
 */
import type { Socket } from 'node:net'
import { descriptorOf, systemCalls, type SystemCalls } from '../multicast/sockets/system-calls.ts'

/** SOL_SOCKET and SO_RCVLOWAT. */
const LEVEL = 1
const OPTION = 18

export class WakeThreshold {
  readonly #socket: Socket
  readonly #calls: () => Pick<SystemCalls, 'setOption'> | undefined
  #bytes = 1

  /** The calls are loaded when there is something to wait for: links that carry nothing do without. */
  constructor(socket: Socket, calls: () => Pick<SystemCalls, 'setOption'> | undefined = systemCalls) {
    this.#socket = socket
    this.#calls = calls
  }

  /** At once where so many wait already. */
  set(bytes: number): void {
    if (bytes === this.#bytes) return
    const calls = this.#calls()
    if (calls === undefined) return
    const descriptor = descriptorOf(this.#socket)
    if (descriptor >= 0 && calls.setOption(descriptor, LEVEL, OPTION, bytes)) this.#bytes = bytes
  }
}
