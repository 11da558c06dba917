/** Checks after a start that a member still has the files of a standing order, or runs its program. docs/specs/18-releases.md §5. */
import { join } from 'node:path'
import { sourceNamesOf } from '../../../../core/delivery/source-names.ts'
import { DeliveredRecords } from '../../../../outputs/delivered.ts'
import { differencesAt, type Depth } from '../../../../outputs/differences.ts'
import type { Differences } from '../../../../outputs/differences.ts'
import type { OutputRequest, Placing } from '../../../../outputs/placing.ts'
import { isRescuing, RESCUED } from '../../../../outputs/rescue/rescue-terms.ts'
import { plainName } from '../../../../outputs/plain-name.ts'
import { CURRENT } from '../../../../outputs/release-links.ts'
import { realPath } from '../../../../system/files/native-path.ts'
import { fail, serialiseError, type PolycastError } from '../../../../system/errors.ts'
import type { Receipt } from '../delivery-info.ts'
import type { InboundRecord } from '../ledger/ledger-records.ts'
import type { ReceivingParts } from './order-kind.ts'

/**
 * The receipt that reports a loss; undefined if nothing is missing. Changed files do not count: the application may own them by now, and a
 * restart of the agent must not overwrite them. A loss that is `known` needs no check.
 */
export async function lossOf(parts: ReceivingParts, record: InboundRecord, known?: PolycastError): Promise<Receipt | undefined> {
  const { path = '', name, steps, receipt } = record
  if (receipt === undefined) return undefined
  const failed = (error: PolycastError): Receipt => ({
    ...{ member: receipt.member, status: 'failed', error: serialiseError(error), totalBytes: receipt.totalBytes },
    ...{ receivedBytes: 0, reusedBytes: 0, durationMs: 0, at: parts.clock.now() },
  })
  if (known !== undefined) return failed(known)
  // The layers of a sent image are pinned in the store.
  if (steps?.images !== undefined) return undefined
  if (steps?.program !== undefined) {
    const loss = parts.program?.lossOf(steps.program)
    return loss && failed(loss)
  }
  const isRelease = steps?.isRelease === true
  const delivered = receipt.path ?? path
  const found = await realPath(isRelease ? join(path, CURRENT) : path).catch(() => undefined)
  // The record of a directory also lists the sources of other orders.
  const whole = await differencesAt(delivered, deliveredRecords(parts), 'names', sourceNamesOf(record))
  // A release of a single file has its record under the name of that file.
  const differences = whole ?? (await differencesOf(parts, join(delivered, plainName(name))))
  const missing = found === delivered ? (differences?.missing ?? 0) : 0
  if (found !== undefined && missing === 0) return undefined
  const what = found === undefined ? (isRelease ? 'the release in use is' : 'it is') : `${missing} of its files are`
  return failed(fail('delivered-files-missing', { path, what }))
}

export function differencesOf(parts: ReceivingParts, path: string, depth: Depth = 'names'): Promise<Differences | undefined> {
  return differencesAt(path, deliveredRecords(parts), depth)
}

/** The part of an output's request that has the machine's own files saved, unless the order gives them up. */
export function rescuing({ login, realDataDirectory }: ReceivingParts, placing: Placing | undefined): Pick<OutputRequest, 'rescueRoots'> {
  return isRescuing(placing) ? { rescueRoots: login?.rescueRoots ?? [join(realDataDirectory, RESCUED)] } : {}
}

/** The data plane's records of the files that deliveries have written. They are only read here. */
export function deliveredRecords({ dataDirectory }: Pick<ReceivingParts, 'dataDirectory'>): DeliveredRecords {
  return new DeliveredRecords(join(dataDirectory, 'placed'))
}
