/**
 * The worker's side of multicast sessions: it opens them and routes each call to its session. The machines of core run the protocol, and
 * `sender-driver.ts` and `receiver-driver.ts` drive them.
 */
import { MulticastSender } from '../../../../core/multicast/sender/multicast-sender.ts'
import type { SessionRate } from '../../../../core/multicast/rate/rate-control.ts'
import { handOver } from '../../../../system/threads/thread-port.ts'
import { listInterfaces } from '../../../../system/network/interfaces.ts'
import { interfaceGone, runDriver, type DriverOwner } from './driver-owner.ts'
import { cipherOf, LAZY_CODE, sessionKernel } from './session-kernel.ts'
import { Pacer } from './session-pacer.ts'
import type { ReceiverEvent, ReceiverSettings, SenderEvent, SenderSettings } from './session-protocol.ts'
import { rateOf } from './session-rate.ts'
import { SessionReceivers } from './session-receivers.ts'
import { SenderDriver } from './sender-driver.ts'

/** The sessions of this thread. */
export class SessionHost {
  readonly #pacer: Pacer = new Pacer({ mayBlock: true })
  readonly #senders: Map<number, SenderDriver> = new Map()
  /** The rate control of each sending session. */
  readonly #rates: Map<number, SessionRate> = new Map()
  readonly #receivers: SessionReceivers = new SessionReceivers(this.#pacer)

  /** Runs a sending session, which the other methods name by `id`. Resolves after `finished`; rejects if the session cannot begin. */
  async send(id: number, settings: SenderSettings, onEvent: (event: SenderEvent) => void): Promise<void> {
    try {
      await runDriver(this.#pacer, onEvent, (owner) => this.#openSender(id, settings, owner))
    } finally {
      this.#senders.delete(id)
      this.#rates.delete(id)
    }
  }

  /** Runs a receiving session. Resolves after `ended`; rejects if the session cannot begin. */
  receive(id: number, settings: ReceiverSettings, onEvent: (event: ReceiverEvent) => void): Promise<void> {
    // The coding kernel is loaded now. Loading it at the first loss would cause a pause that the socket's buffer may be too small for.
    sessionKernel()
    return this.#receivers.receive(id, settings, (event) => onEvent(withBuffers(event)))
  }

  invited(id: number, names: readonly string[]): void {
    this.#senders.get(id)?.handle({ type: 'invited', names })
  }

  block(id: number, payload: Uint8Array): void {
    this.#senders.get(id)?.handle({ type: 'block', payload, isGiven: true })
  }

  end(id: number): void {
    this.#senders.get(id)?.handle({ type: 'end' })
  }

  limit(id: number, bytesPerSec: number): void {
    this.#rates.get(id)?.limit(bytesPerSec, performance.now())
  }

  setLow(id: number, isLow: boolean): void {
    const driver = this.#senders.get(id)
    if (driver === undefined) return
    driver.setLow(isLow)
    this.#rates.get(id)?.setScavenging(driver.isScavenger)
  }

  stop(id: number): void {
    this.#senders.get(id)?.stop()
  }

  recycle(id: number, payloads: readonly Uint8Array[]): void {
    this.#receivers.recycle(id, payloads)
  }

  leave(id: number): void {
    this.#receivers.leave(id)
  }

  async #openSender(id: number, settings: SenderSettings, owner: DriverOwner<SenderEvent>): Promise<void> {
    const addresses = listInterfaces().filter(({ name, family }) => name === settings.interface && family === settings.family)
    // Prefer an address that is not link-local. It alone tells a receiver on which of its interfaces to find the sender.
    const via = addresses.find(({ isLinkLocal }) => !isLinkLocal) ?? addresses[0]
    if (via === undefined) throw interfaceGone(settings.group, settings.interface)
    const { parameters } = settings
    const cipher = cipherOf(settings)
    const driver = new SenderDriver(owner)
    const rate = rateOf(settings, performance.now())
    this.#senders.set(id, driver)
    this.#rates.set(id, rate)
    const { gatherMs } = settings
    const limits = gatherMs === undefined ? {} : { settleMs: gatherMs, startTimeoutMs: gatherMs }
    // The machine is made last, because its first timeouts start when it is made.
    await driver.open(settings, via, (now) => new MulticastSender({ parameters, cipher, code: LAZY_CODE, rate, limits }, now))
  }
}

/** Marks the buffers of received blocks to move to the other thread. */
function withBuffers(event: ReceiverEvent): ReceiverEvent {
  if (event.type !== 'received') return event
  const blocks = event.blocks.map(({ block, payload }) => ({ block, payload: transferable(payload) }))
  const buffers = blocks.map(({ payload }) => payload.buffer)
  return handOver({ type: 'received', blocks }, buffers)
}

/** Makes bytes safe to transfer to another thread. They are copied if they are a small part of their buffer, or may be in Node's pool. */
function transferable(payload: Uint8Array): Uint8Array {
  const isMostOfIt = payload.buffer.byteLength <= payload.length + 8192 && payload.buffer instanceof ArrayBuffer
  return isMostOfIt && payload.length > 65_536 ? payload : Uint8Array.from(payload)
}
