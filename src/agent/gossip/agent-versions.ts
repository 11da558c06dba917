/**
 * Which version of Polycast each member runs. Every agent tells its own in the state that all nodes know of each other, under a key that users
 * neither see nor set.
 */
import { fail } from '../base/errors.ts'
import { CHAIN_PREFIX } from './chain-gossip.ts'
import type { StateChange } from './gossip.ts'

const KEY = 'polycast-version'
const MAX_SHOWN = 64

/** What a node sets of itself. */
export function versionEntry(version: string): { key: string; value: Uint8Array } {
  return { key: KEY, value: Buffer.from(version) }
}

/** The state without what agents tell of themselves. */
export function ofUsers(state: ReadonlyMap<string, Uint8Array>): ReadonlyMap<string, Uint8Array> {
  return new Map([...state].filter(([key]) => !isOwn(key)))
}

/** Users have all other keys to themselves. Throws `bad-request`. */
export function requireUsers(key: string): void {
  if (isOwn(key)) throw fail('bad-request', { reason: `the key ${key} is Polycast's own` })
}

function isOwn(key: string): boolean {
  return key === KEY || key.startsWith(CHAIN_PREFIX)
}

/** The versions that were heard of. */
export class AgentVersions {
  readonly #byNode = new Map<string, string>()

  of(node: string): string | undefined {
    return this.#byNode.get(node)
  }

  /** Whether the change was one of a version. */
  take({ node, key, value }: StateChange): boolean {
    if (key !== KEY) return false
    if (value === undefined) this.#byNode.delete(node)
    else this.#byNode.set(node, Buffer.from(value.subarray(0, MAX_SHOWN)).toString())
    return true
  }

  forget(node: string): void {
    this.#byNode.delete(node)
  }
}
