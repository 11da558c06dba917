/**
 * Tracks which version of Polycast each member runs, and until when its certificate is valid. Every agent publishes both in its node state,
 * under keys that users can neither see nor set.
 */
import { fail } from '../../../system/errors.ts'
import { CHAIN_PREFIX } from './chain-gossip.ts'
import type { StateChange } from './gossip.ts'

export const VERSION_KEY = 'polycast-version'
/** The end of the certificate, in ms since 1970 as decimal digits. */
export const CERTIFICATE_KEY = 'polycast-certificate'
const MAX_SHOWN = 64

/** A node's state without Polycast's own keys. */
export function ofUsers(state: ReadonlyMap<string, Uint8Array>): ReadonlyMap<string, Uint8Array> {
  return new Map([...state].filter(([key]) => !isOwn(key)))
}

/** Throws `bad-request` if the key is one of Polycast's own. */
export function requireUsers(key: string): void {
  if (isOwn(key)) throw fail('bad-request', { reason: `the key ${key} is Polycast's own` })
}

/** Whether this is one of the keys that every agent publishes. */
export function isPublished(key: string): boolean {
  return key === VERSION_KEY || key === CERTIFICATE_KEY
}

function isOwn(key: string): boolean {
  return isPublished(key) || key.startsWith(CHAIN_PREFIX)
}

/** The known values of one of these keys, by node. */
export class PublishedValues {
  readonly #key: string
  readonly #byNode = new Map<string, string>()

  constructor(key: string) {
    this.#key = key
  }

  of(node: string): string | undefined {
    return this.#byNode.get(node)
  }

  /** Applies a change if it is about this key. Returns whether it was. */
  take({ node, key, value }: StateChange): boolean {
    if (key !== this.#key) return false
    if (value === undefined) this.#byNode.delete(node)
    else this.#byNode.set(node, Buffer.from(value.subarray(0, MAX_SHOWN)).toString())
    return true
  }

  forget(node: string): void {
    this.#byNode.delete(node)
  }
}
