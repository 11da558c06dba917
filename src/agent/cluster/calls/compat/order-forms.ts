/** The forms in which agents of 0.6.0 send an order. This agent reads them, and sends none (docs/specs/03-deliveries.md §2). */

/** The names of the call that offers an order. All have the same params and the same meaning. */
export const OFFER_CALLS = ['delivery.offer', 'delivery.place', 'delivery.roll', 'delivery.guard'] as const

/** The copy of an order in a record's value, where it may be wrapped. It is not checked yet. */
export function unwrapped(value: unknown): unknown {
  const { guarded, pull } = Object(value) as { guarded?: unknown; pull?: unknown }
  return guarded ?? pull ?? value
}
