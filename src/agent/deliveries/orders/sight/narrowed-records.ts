/** Removes from the records that members may read all that tells of orders which they do not see (viewers.ts). */
import { z } from 'zod'
import { nameOf } from '../../../cluster/inventory/inventory-records.ts'
import { kindNameOf } from '../../../cluster/records/record-kinds.ts'
import type { Narrowing } from '../../../cluster/records/record-server.ts'
import { valueOf, type HeldRecord } from '../../../cluster/records/record.ts'
import type { Records } from '../../../cluster/records/records.ts'
import { mayTakeName } from '../../../security/access/token-limits.ts'
import { archivedRelease } from '../destinations/archived-release.ts'
import { headOf, ORDER_KEY } from '../failover/order-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { Viewer, Viewers } from './viewers.ts'

interface Parts {
  readonly viewers: Viewers
  readonly records: Records
  readonly ledger: Ledger
}

const releasesInUse = z.record(z.string(), z.string())

export function recordNarrowing(parts: Parts): Narrowing {
  return (from, shown) => {
    const viewer = parts.viewers.ofCall(from, { ...shown, isForOrder: true })
    return (subject, held) => (viewer === undefined ? held : narrowed(parts, viewer, subject, held))
  }
}

function narrowed(parts: Parts, viewer: Viewer, subject: string, held: HeldRecord[]): HeldRecord[] {
  const { viewers } = parts
  switch (kindNameOf(subject)) {
    case 'destination':
      return held.flatMap((record) => {
        const entries = [valueOf(record)].flat().flatMap((value) => archivedRelease.safeParse(value).data ?? [])
        const seen = entries.filter((entry) => viewers.seesRelease(viewer, entry))
        return seen.length === 0 ? [] : { ...record, value: JSON.stringify(seen) }
      })
    case 'inventory':
      return held.flatMap((record) => {
        if (record.key !== 'releases') return record
        const all = Object.entries(releasesInUse.safeParse(valueOf(record)).data ?? {})
        const seen = all.filter(([dest]) => viewers.seesInUse(viewer, nameOf(subject), dest))
        return seen.length === 0 ? [] : { ...record, value: JSON.stringify(Object.fromEntries(seen)) }
      })
    case 'name': {
      if (viewer.token !== undefined && mayTakeName(viewer.token, subject.slice('name/'.length))) return held
      // A replica that hides a name answers as if it were removed. Otherwise an older copy on another replica would count.
      return held.map((record) => (isForOthers(parts, viewer, valueOf(record)) ? { ...record, value: '' } : record))
    }
    default:
      return held
  }
}

/** Whether a content was delivered, and only to other members. */
function isForOthers({ viewers, records, ledger }: Parts, { member }: Viewer, contentId: unknown): boolean {
  if (typeof contentId !== 'string' || member === undefined) return false
  const selectors = [...ledger.givenTo(contentId)]
  for (const subject of records.subjects('delivery')) {
    const held = records.held(subject)
    // The search of the text spares the parsing of hundreds of orders.
    if (held?.get(ORDER_KEY)?.value.includes(contentId) !== true) continue
    const order = headOf(held)
    if (order !== undefined) selectors.push(order.selector, `name=${order.lead.origin}`)
  }
  return selectors.length > 0 && !selectors.some((selector) => selector !== '' && viewers.isSelected(member, selector))
}
