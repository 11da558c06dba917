/** The sessions that one thread receives. That is the data plane's thread, or the thread of sessions (`session-client.ts`). */
import { randomBytes } from 'node:crypto'
import { Random } from '../../../../core/lib/random.ts'
import { MulticastReceiver } from '../../../../core/multicast/receiver/multicast-receiver.ts'
import { rankInterfaces } from '../../../../system/network/interface-rank.ts'
import { isInSubnet, listInterfaces, readDefaultInterface, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { interfaceGone, runDriver, type DriverOwner } from './driver-owner.ts'
import { ReceiverDriver } from './receiver-driver.ts'
import { cipherOf, LAZY_CODE } from './session-kernel.ts'
import type { Pacer } from './session-pacer.ts'
import type { ReceiverEvent, ReceiverSettings } from './session-protocol.ts'

export class SessionReceivers {
  readonly #pacer: Pacer
  readonly #drivers: Map<number, ReceiverDriver> = new Map()

  constructor(pacer: Pacer) {
    this.#pacer = pacer
  }

  /** Runs a session. Resolves after `ended`; rejects if the session cannot begin. */
  async receive(id: number, settings: ReceiverSettings, onEvent: (event: ReceiverEvent) => void): Promise<void> {
    try {
      await runDriver(this.#pacer, onEvent, (owner) => this.#open(id, settings, owner))
    } finally {
      this.#drivers.delete(id)
    }
  }

  recycle(id: number, payloads: readonly Uint8Array[]): void {
    this.#drivers.get(id)?.recycle(payloads)
  }

  leave(id: number): void {
    this.#drivers.get(id)?.leave()
  }

  leaveAll(): void {
    for (const driver of this.#drivers.values()) driver.leave()
  }

  async #open(id: number, settings: ReceiverSettings, owner: DriverOwner<ReceiverEvent>): Promise<void> {
    const via = interfaceTowards(settings.sender)
    if (via === undefined) throw interfaceGone(settings.group, `the one towards ${settings.sender}`)
    const { parameters, name, app, invited } = settings
    const driver = new ReceiverDriver(owner)
    this.#drivers.set(id, driver)
    const options = { parameters, cipher: cipherOf(settings), code: LAZY_CODE, random: freshRandom(), name, app, invited }
    await driver.open(settings, via, (now) => new MulticastReceiver(options, now))
  }
}

/** A generator seeded by the system. A receiver's id is drawn from it, and must never repeat. */
function freshRandom(): Random {
  return new Random(randomBytes(16).toString('hex'))
}

/** The interface whose subnet holds the address; else the best one of its family that is not loopback. */
function interfaceTowards(address: string): NetworkInterface | undefined {
  const family = address.includes(':') ? 6 : 4
  const all = rankInterfaces(listInterfaces(), { defaultInterface: readDefaultInterface() }).filter((one) => one.family === family)
  return all.find((one) => isInSubnet(address, one)) ?? all.find((one) => !one.isLoopback)
}
