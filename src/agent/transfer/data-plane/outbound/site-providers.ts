/**
 * Brings a site's finished machines back into a swarm (docs/specs/22-outbound.md §5). A machine that was off, or pulls an image later than
 * its neighbours, would otherwise fetch a second copy over the site's line, because its tracker knows only the peers that are there now.
 */
import { asStrings } from '../../../../core/lib/unknown-values.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import type { MemberPlaces } from '../links/member-places.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import type { Ticket } from '../plane-types.ts'
import type { TransferParts } from '../sessions/fetching.ts'

/** The site's other machines are asked only after this time. A content that arrives sooner is not worth the calls. */
const ASK_AFTER_MS = 200
/** The most machines that are asked, one after the other. */
const MAX_ASKED = 8
const JOIN_MS = 10_000

export class SiteProviders {
  readonly #parts: TransferParts
  readonly #places: MemberPlaces

  constructor(parts: TransferParts, places: MemberPlaces) {
    this.#parts = parts
    this.#places = places
  }

  /** Asks the machines of this site until one joins the swarm with the whole content, or `isNeeded` says no. Never rejects. */
  async ask({ swarmId, trackers, pass }: Ticket, isNeeded: () => boolean): Promise<void> {
    const { options, dial, calls } = this.#parts
    await pause(systemClock, ASK_AFTER_MS)
    const others = this.#places.atSiteOf(options.name).toSorted(() => Math.random() - 0.5)
    for (const { name, address } of others.slice(0, MAX_ASKED)) {
      if (!isNeeded()) return
      const asking = dial(address, name, true).then((link) => calls.ask(link, 'swarm.share', { swarmId, trackers, pass }))
      // The site may isolate its machines. The content then comes from outside.
      if ((await asking.catch(() => false)) === true) return
    }
  }

  /** Joins the swarm of a content that is whole here. Like any peer, the asking node is served only if the tracker confirms its pass. */
  async serve({ swarmId, trackers, pass }: Unchecked<'swarm.share'>): Promise<boolean> {
    const { fetching, store, options } = this.#parts
    if (options.outbound === undefined || typeof swarmId !== 'string' || typeof pass !== 'string') return false
    if (store().find(swarmId)?.info().state !== 'complete') return false
    const ticket = { swarmId, trackers: asStrings(trackers), pass, name: '' }
    await (await fetching.join(ticket, {}, AbortSignal.timeout(JOIN_MS))).peers.contact.connect()
    return true
  }
}
