/** Both ends of `chain.values`, which copies the values of a chain's keys page by page. */
import { MAX_BATCH_BYTES } from '../../../core/live/batch.ts'
import { LastValues, type PageStart } from '../../../core/live/last-values.ts'
import { fail } from '../../../system/errors.ts'
import type { ChainHost } from './chain.ts'
import type { Listed } from './chain-directory.ts'
import { batchesOfTexts, batchText, CHAIN_VALUES, type ValuesParams, type ValuesResult } from './chain-messages.ts'
import { fitsSeal } from './signing/proofs.ts'

/** A table, with the answer that its first page came in. */
export interface Pulled {
  readonly table: LastValues
  readonly first: ValuesResult
}

type Host = Pick<ChainHost, 'calls' | 'proofs'>

const TIMEOUT_MS = 10_000

/** The page of a table that a call asks for. */
export function pageOf(table: LastValues, { start, end = Infinity }: ValuesParams): Pick<ValuesResult, 'state' | 'batches' | 'next'> {
  const { batches, next } = table.page(start, end, MAX_BATCH_BYTES)
  return { state: table.state, batches: batches.map(batchText), next }
}

/**
 * Brings a copy of a table up to date from a node; undefined if that has nothing of the chain. The copy may be updated in place. A holder
 * sets `isToHold`, so that it gets the publisher's seal. Errors: those of a call, also for values that are not proven.
 */
export async function pullValues(
  host: Host,
  name: string,
  chain: Listed,
  known?: LastValues,
  isToHold = false,
): Promise<Pulled | undefined> {
  const { proofs } = host
  const isDirect = name === chain.publisher
  const isSealed = proofs !== undefined && (isToHold || !isDirect)
  const pulled = await pullPages(host, name, chain.head.epoch, isSealed && !isDirect ? known?.clone() : known, isSealed)
  if (pulled === undefined || !isSealed) return pulled
  const { table } = pulled
  if (isDirect ? table.seal === undefined || fitsSeal(table) : await proofs.admitsValues(chain, table)) return pulled
  // The earlier copy may have values that the publisher has lost, or never had.
  if (known !== undefined) return pullValues(host, name, chain, undefined, isToHold)
  throw fail('member-unreachable', { address: name, reason: `its values of ${chain.head.name} are not signed by ${chain.publisher}` })
}

async function pullPages(
  host: Host,
  name: string,
  epoch: string,
  known: LastValues | undefined,
  isSealed: boolean,
): Promise<Pulled | undefined> {
  const ask = (start: PageStart, end?: number): Promise<ValuesResult | null> =>
    host.calls.call({ name }, CHAIN_VALUES, { epoch, start, end, isSealed: isSealed || undefined }, { timeoutMs: TIMEOUT_MS })
  const first = await ask({ seq: known?.upTo ?? 1, skip: 0 })
  if (first === null) return undefined
  if (known !== undefined && first.state.generation !== known.generation) return pullPages(host, name, epoch, undefined, isSealed)
  // A sealed copy must stay whole if the later pages never come.
  const table = (isSealed && first.next !== undefined ? known?.clone() : known) ?? new LastValues()
  // Later pages end where the table stood at the first one. Otherwise a busy topic would never let them end.
  for (let page: ValuesResult | null = first; page !== null; page = await ask(page.next, first.state.upTo)) {
    for (const batch of batchesOfTexts(page.batches)) table.add(batch)
    if (page.next !== undefined) continue
    table.adopt(first.state)
    return { table, first }
  }
  return undefined
}
