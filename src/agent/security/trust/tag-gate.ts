/**
 * Holds the events of a limited member's new standing link until the seed has looked up its tags (docs/specs/22-outbound.md §7).
 * The member's certificate may be older than the last change of them, and a thief would not renew it.
 */
import { asPolycastError } from '../../../system/errors.ts'
import type { LimitedMember, StandingEvent } from '../../credentials/rights/member-limits.ts'

/** A member sends its hello and the events of its last minute before it is welcomed. A link with more than this is closed. */
const MAX_HELD_BYTES = 4 * 1024 * 1024

export interface TagGateParts {
  /** Undefined if the tags in the certificate still hold. */
  readonly givenTags: (name: string, member: LimitedMember) => Promise<LimitedMember['tags'] | undefined>
  readonly pass: (event: StandingEvent) => void
  readonly close: (link: number, reason: string) => void
}

export class TagGate {
  readonly #parts: TagGateParts
  readonly #held = new Map<number, { readonly events: StandingEvent[]; bytes: number }>()

  constructor(parts: TagGateParts) {
    this.#parts = parts
  }

  take(event: StandingEvent): void {
    if (event.type === 'standing-opened' && event.limited !== undefined) return void this.#open(event, event.limited)
    if (event.type === 'standing-closed') {
      if (event.link === undefined) this.#held.clear()
      else this.#held.delete(event.link)
    }
    const held = event.type === 'standing-message' ? this.#held.get(event.link) : undefined
    if (held === undefined || event.type !== 'standing-message') return this.#parts.pass(event)
    held.events.push(event)
    held.bytes += event.bytes.length
    if (held.bytes > MAX_HELD_BYTES) this.#refuse(event.link, 'it has sent too much before it was welcomed')
  }

  async #open(opened: Extract<StandingEvent, { type: 'standing-opened' }>, limited: LimitedMember): Promise<void> {
    const { givenTags, pass } = this.#parts
    const held = { events: [] as StandingEvent[], bytes: 0 }
    this.#held.set(opened.link, held)
    try {
      const tags = (await givenTags(opened.name, limited)) ?? limited.tags
      if (!this.#held.delete(opened.link)) return
      for (const event of [{ ...opened, limited: { ...limited, tags } }, ...held.events]) pass(event)
    } catch (error) {
      this.#refuse(opened.link, asPolycastError(error).message)
    }
  }

  #refuse(link: number, reason: string): void {
    if (this.#held.delete(link)) this.#parts.close(link, reason)
  }
}
