/** Decisions in memory, for tests of their users. It passes the same suite as the client of etcd. */
import { fail } from '../../../../system/errors.ts'
import type { Decided, Decisions } from '../decisions.ts'

export class MemoryDecisions implements Decisions {
  /** While true, every call fails with catalog-unreachable. */
  isDown = false
  readonly #keys = new Map<string, Decided>()
  #revision = 0

  async get(key: string): Promise<Decided | undefined> {
    await this.#reach()
    return this.#keys.get(key)
  }

  async swap(key: string, revision: number, value: string | undefined): Promise<boolean> {
    await this.#reach()
    if ((this.#keys.get(key)?.revision ?? 0) !== revision) return false
    if (value === undefined) this.#keys.delete(key)
    else this.#keys.set(key, { value, revision: ++this.#revision })
    return true
  }

  async list(prefix: string): Promise<Map<string, Decided>> {
    await this.#reach()
    return new Map([...this.#keys].filter(([key]) => key.startsWith(prefix)))
  }

  #reach(): Promise<void> {
    return this.isDown ? Promise.reject(fail('catalog-unreachable', { reason: 'the test has stopped it' })) : Promise.resolve()
  }
}
