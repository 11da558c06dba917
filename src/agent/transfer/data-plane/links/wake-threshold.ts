/**
 * Sets how many bytes a connection must have before the system wakes this process (SO_RCVLOWAT, socket(7)). Over a link of 50 Mbit/s a
 * frame of 64 KiB comes in half a dozen pieces, and each wake-up costs as much CPU as 100 KiB of data.
 *
 * Node has no call for this. Without koffi the process is woken for every piece.
 */
import type { Socket } from 'node:net'
import { descriptorOf, systemCalls, type SystemCalls } from '../../../../system/sockets/system-calls.ts'

/** SOL_SOCKET and SO_RCVLOWAT. */
const LEVEL = 1
const OPTION = 18

export class WakeThreshold {
  readonly #socket: Socket
  readonly #calls: () => Pick<SystemCalls, 'setOption'> | undefined
  #bytes = 1

  /** The system calls are loaded at the first change, so idle links never load them. */
  constructor(socket: Socket, calls: () => Pick<SystemCalls, 'setOption'> | undefined = systemCalls) {
    this.#socket = socket
    this.#calls = calls
  }

  /** Sets the threshold. If that many bytes are waiting already, the process is woken at once. */
  set(bytes: number): void {
    if (bytes === this.#bytes) return
    const calls = this.#calls()
    if (calls === undefined) return
    const descriptor = descriptorOf(this.#socket)
    if (descriptor >= 0 && calls.setOption(descriptor, LEVEL, OPTION, bytes)) this.#bytes = bytes
  }
}
