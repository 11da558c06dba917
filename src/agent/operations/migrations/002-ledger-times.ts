/** The first releases left three fields out of the ledger. This step gives each the value that is safe to assume. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { RecordLog } from '../../../system/files/record-log.ts'
import { Ledger } from '../../deliveries/orders/ledger/ledger.ts'

/** The parts of a stored record that this step reads or adds. */
interface Stored {
  readonly t: string
  readonly id?: string
  readonly order?: { readonly createdAt: number; givenAt?: number }
  readonly get?: { readonly output?: string; isAttended?: boolean }
  readonly inbound?: { readonly id: string; readonly receivedAt: number; readonly receipt?: unknown; endedAt?: number }
  endedAt?: number
}

export async function completeLedger(directory: string): Promise<void> {
  const path = join(directory, 'catalog')
  if (!existsSync(path)) return
  const arrivals = new Map<string, number>()
  let changes = 0
  const fill = <Value>(value: Value): Value => {
    changes++
    return value
  }
  const complete = (text: Buffer): Stored => {
    const record = JSON.parse(text.toString()) as Stored
    const { t, id = '', order, get, inbound } = record
    // A node's steady time has started from its wall clock.
    if (t === 'order') order!.givenAt ??= fill(order!.createdAt)
    // The client of a get with an output may have given up, so such a get must not be resumed.
    if (t === 'get') get!.isAttended ??= fill(get!.output !== undefined)
    if (t === 'inbound') arrivals.set(inbound!.id, inbound!.receivedAt)
    if (t === 'inbound' && inbound!.receipt !== undefined) inbound!.endedAt ??= fill(inbound!.receivedAt)
    if (t === 'inbound-receipt') record.endedAt ??= fill(arrivals.get(id) ?? 0)
    return record
  }
  // One change decides, and a long ledger takes seconds to parse.
  await RecordLog.look(path, (text) => changes === 0 && complete(text))
  if (changes > 0) await Ledger.convert(path, complete)
}
