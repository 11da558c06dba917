/**
 * The fallbacks for calls that an agent without a protocol number may not know (docs/specs/04-gossip.md §3).
 *
 * The releases before 0.3.0 differ in their calls, and all count as number 0. So a caller learns of a missing call only by making it.
 * A call that came with a number needs nothing from this folder: its caller asks `Calls.supports` first.
 */
import { fail, isPolycastError } from '../../../base/errors.ts'

interface NamedCall {
  readonly name: string
}

/** The calls that have no substitute, each with the error for a member that does not know it. */
const REFUSALS = new Map<string, 'member-outdated' | 'member-without-images' | 'member-without-image-changes'>([
  ['delivery.place', 'member-outdated'],
  ['delivery.roll', 'member-outdated'],
  ['delivery.guard', 'member-outdated'],
  ['images.bring', 'member-without-images'],
  ['images.change', 'member-without-image-changes'],
])

/** The error of a failed call as its caller gets it. */
export function explained(error: unknown, call: NamedCall, name: string): unknown {
  const code = REFUSALS.get(call.name)
  return code !== undefined && isUnknownCall(error, call) ? fail(code, { name }) : error
}

/** A handler for the `catch` of a call. It runs `fallback` if the member does not know the call, and throws any other error. */
export function ifTooOld<T>(call: NamedCall, fallback: (error: unknown) => T): (error: unknown) => T {
  return (error) => {
    if (!isUnknownCall(error, call)) throw error
    return fallback(error)
  }
}

/** Remembers the members that lack a call, so that they are not asked again. */
export class OutdatedMembers extends Set<string> {
  readonly #onNoted: ((name: string) => void) | undefined

  /** `onNoted` is called when `note` adds a member. */
  constructor(onNoted?: (name: string) => void) {
    super()
    this.#onNoted = onNoted
  }

  /** Adds the member if the error shows that it does not know the call, and returns whether it does so. */
  note(name: string, call: NamedCall, error: unknown): boolean {
    if (!isUnknownCall(error, call)) return false
    const isNew = !this.has(name)
    this.add(name)
    if (isNew) this.#onNoted?.(name)
    return true
  }
}

/** Agents up to 0.2 name the unknown call only in the text of their error. */
function isUnknownCall(error: unknown, { name }: NamedCall): boolean {
  if (!isPolycastError(error, 'bad-request')) return false
  return error.params['unknownCall'] === name || String(error.params['reason']).endsWith(`no method ${name}`)
}
