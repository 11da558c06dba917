/**
 * Makes members start their threads while this node's own is starting. Otherwise a delivery after a rest would wait for two starts, one
 * after the other. A wake-up is a connection that stays silent for a moment and then closes. It has no other effect on any version.
 */
import { connect, type Socket } from 'node:net'
import { parseAddress } from '../../../../system/network/addresses.ts'

/** The most wake-ups at a time. Further ones are skipped: a delivery to so many takes longer than a start anyway. */
const MAX_WAKE_UPS = 256
/** A wake-up stays open this long. `PortListener` must not mistake it for a health check, which closes at once. */
const OPEN_MS = 500

export class WakeUps {
  readonly #running: Map<string, Socket> = new Map()

  /** Wakes the member at a swarm address. */
  send(address: string): void {
    const target = parseAddress(address, 0)
    if (target === undefined || target.port === 0 || this.#running.has(address) || this.#running.size >= MAX_WAKE_UPS) return
    // The call that follows reports a member that cannot be reached.
    const socket = connect(target).on('error', () => undefined)
    this.#running.set(address, socket)
    const timer = setTimeout(() => socket.destroy(), OPEN_MS)
    socket.resume().once('close', () => {
      clearTimeout(timer)
      this.#running.delete(address)
    })
  }

  close(): void {
    for (const socket of this.#running.values()) socket.destroy()
  }
}
