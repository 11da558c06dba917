/**
 * Version 0.1 shortened its ledger only at a start, so that may hold millions of receipts, whose replay would take minutes. This step drops
 * the deliveries that the ledger would forget by its end, without parsing their records.
 */
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { RecordLog } from '../../../system/files/record-log.ts'
import { UNTOLD_FACTOR } from '../../deliveries/orders/ledger/ledger-state.ts'
import { DEFAULT_LIMITS, Ledger } from '../../deliveries/orders/ledger/ledger.ts'

const LONG_BYTES = 256 * 1024 * 1024
const ORDER_ENDED = '{"t":"order-ended"'
/** An id has 128 characters at the most. */
const MAX_ORDER_HEAD = 180

export async function shortenLedger(directory: string, longBytes: number = LONG_BYTES): Promise<void> {
  const path = join(directory, 'catalog')
  const bytes = await stat(path).then(
    ({ size }) => size,
    () => 0, // Opening the ledger creates it, or reports the error.
  )
  if (bytes < longBytes) return
  const ended: string[] = []
  await RecordLog.look(path, (text) => {
    if (text.toString('latin1', 0, ORDER_ENDED.length) === ORDER_ENDED) ended.push(orderIn(text) ?? '')
  })
  const forgotten = new Set(ended.slice(0, -UNTOLD_FACTOR * DEFAULT_LIMITS.ended))
  if (forgotten.size === 0) return
  await Ledger.convert(path, (text) => (forgotten.has(orderIn(text) ?? '') ? undefined : JSON.parse(text.toString())))
}

/** The id of the delivery that a record is about. */
function orderIn(text: Buffer): string | undefined {
  return /^\{"t":"order[a-z-]*",(?:"order":\{)?"id":"([^"\\]+)"/.exec(text.toString('latin1', 0, MAX_ORDER_HEAD))?.[1]
}
