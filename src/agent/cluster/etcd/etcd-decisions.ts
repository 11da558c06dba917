/**
 * Decisions in etcd. A key lies at `PREFIX/keys/KEY`, and its revision is etcd's `mod_revision`.
 *
 * The answer to a swap may get lost, and the key alone does not tell what happened: another node may have written the same value, or a
 * later one. So a swap also writes its outcome to `PREFIX/swaps/ID`, in the same transaction. A repeated swap finds that outcome and
 * changes nothing. Outcomes hang on a lease, so etcd removes them after some minutes.
 */
import { randomUUID } from 'node:crypto'
import { z } from 'zod'
import { isPolycastError } from '../../../system/errors.ts'
import type { Decided, Decisions } from './decisions.ts'
import { Gateway } from './gateway.ts'
import type { GatewayOptions } from './gateway.ts'

export interface EtcdOptions extends GatewayOptions {
  readonly prefix: string
}

const PAGE_KEYS = 500
const LEASE_SECONDS = 600
/** A lease is used for half of its life, so an outcome outlives every repetition of its swap. */
const LEASE_USED_MS = (LEASE_SECONDS * 1000) / 2
/** With authentication on, etcd checks every key of a lease at each write to it. */
const MAX_SWAPS_A_LEASE = 200
const WON = encode('won')
const LOST = encode('lost')

// The gateway writes 64-bit numbers as text, and leaves out fields that are empty, false or 0.
const int64 = z.string().regex(/^-?\d{1,19}$/)
const header = z.object({ revision: int64 })
const kvs = z.array(z.object({ key: z.string(), value: z.string().default(''), mod_revision: int64 })).default([])
const ranged = z.object({ header, kvs, more: z.boolean().default(false) })
const granted = z.object({ ID: int64 })
const swapped = z.object({
  responses: z.tuple([
    z.union([
      z.object({ response_txn: z.object({ succeeded: z.boolean().default(false) }) }).transform((one) => one.response_txn.succeeded),
      z.object({ response_range: z.object({ kvs }) }).transform((one) => one.response_range.kvs[0]?.value === WON),
    ]),
  ]),
})

export class EtcdDecisions implements Decisions {
  readonly #gateway: Gateway
  readonly #keys: string
  readonly #swaps: string
  #lease: { readonly id: string; readonly askedAt: number; swaps: number } | undefined

  constructor(options: EtcdOptions) {
    this.#gateway = new Gateway(options)
    this.#keys = `${options.prefix}/keys/`
    this.#swaps = `${options.prefix}/swaps/`
  }

  async get(key: string): Promise<Decided | undefined> {
    const [found] = (await this.#gateway.call('kv/range', { key: encode(this.#keys + key) }, ranged)).kvs
    return found === undefined ? undefined : decidedOf(found)
  }

  async swap(key: string, revision: number, value: string | undefined): Promise<boolean> {
    const [target, outcome] = [encode(this.#keys + key), encode(this.#swaps + randomUUID())]
    const change = value === undefined ? { request_delete_range: { key: target } } : { request_put: { key: target, value: encode(value) } }
    const send = async (lease: string): Promise<boolean> => {
      const swap = {
        compare: [hasRevision(target, revision)],
        success: [change, { request_put: { key: outcome, value: WON, lease } }],
        failure: [{ request_put: { key: outcome, value: LOST, lease } }],
      }
      const once = { compare: [hasRevision(outcome, 0)], success: [{ request_txn: swap }], failure: [{ request_range: { key: outcome } }] }
      return (await this.#gateway.call('kv/txn', once, swapped)).responses[0]
    }
    try {
      return await send(await this.#leaseId())
    } catch (error) {
      if (!isPolycastError(error, 'catalog-refused') || !error.message.includes('lease not found')) throw error
      // Somebody has revoked it, or etcd was restored from a snapshot.
      this.#lease = undefined
      return send(await this.#leaseId())
    }
  }

  async list(prefix: string): Promise<Map<string, Decided>> {
    const found = new Map<string, Decided>()
    const start = Buffer.from(this.#keys + prefix)
    // No text in UTF-8 has the byte 0xff.
    const range = { range_end: Buffer.concat([start, Buffer.of(0xff)]).toString('base64'), limit: PAGE_KEYS }
    let next: { key: string; revision?: string } = { key: start.toString('base64') }
    for (;;) {
      const page = await this.#gateway.call('kv/range', { ...range, ...next }, ranged)
      for (const one of page.kvs) found.set(decode(one.key).slice(this.#keys.length), decidedOf(one))
      const last = page.kvs.at(-1)
      if (!page.more || last === undefined) return found
      const key = Buffer.concat([Buffer.from(last.key, 'base64'), Buffer.of(0)]).toString('base64')
      next = { key, revision: next.revision ?? page.header.revision }
    }
  }

  async #leaseId(): Promise<string> {
    const askedAt = performance.now()
    if (this.#lease === undefined || this.#lease.swaps >= MAX_SWAPS_A_LEASE || askedAt - this.#lease.askedAt > LEASE_USED_MS)
      this.#lease = { id: (await this.#gateway.call('lease/grant', { TTL: LEASE_SECONDS }, granted)).ID, askedAt, swaps: 0 }
    this.#lease.swaps++
    return this.#lease.id
  }
}

/** An absent key has the revision 0. */
function hasRevision(key: string, revision: number): object {
  return { key, target: 'MOD', result: 'EQUAL', mod_revision: String(revision) }
}

function decidedOf({ value, mod_revision }: { readonly value: string; readonly mod_revision: string }): Decided {
  return { value: decode(value), revision: Number(mod_revision) }
}

function encode(text: string): string {
  return Buffer.from(text).toString('base64')
}

function decode(base64: string): string {
  return Buffer.from(base64, 'base64').toString()
}
