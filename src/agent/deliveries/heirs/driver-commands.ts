/**
 * Brings an operator's command about a delivery to its driver, from any node. Where the driver is gone, a keeper takes the delivery over
 * for it. In a secured cluster the command is signed, and the driver checks the signer. docs/specs/17-records.md §8.
 */
import type { OrderGiver } from '../../access/api-access.ts'
import type { OrderGuard } from '../../access/order-guard.ts'
import type { OrderWords } from '../../access/signed-order.ts'
import type { Calls } from '../../calls/member-calls.ts'
import { nothing } from '../../calls/call-fields.ts'
import { isOwnersFault } from '../../contents/openings.ts'
import { fail, isPolycastError } from '../../base/errors.ts'
import type { Records } from '../../records/records.ts'
import type { Catalog } from '../ledger/catalog.ts'
import type { Outbound } from '../sending/outbound.ts'
import type { Heirs } from './heirs.ts'
import { subjectOf } from './lead.ts'
import { commandParams } from './lead-messages.ts'
import type { Command, CommandParams } from './lead-messages.ts'
import type { Lookup } from './lookup.ts'
import { driverIn, headOf } from './order-records.ts'

interface Parts {
  readonly calls: Calls
  readonly catalog: Catalog
  readonly records: Records
  readonly heirs: Heirs
  readonly lookup: Lookup
  readonly guard?: OrderGuard | undefined
  readonly closing: AbortSignal
  readonly running: (id: string) => Outbound | undefined
}

/** A claim is three rounds of calls, and a cancel waits for members. */
const CALL_TIMEOUT_MS = 30_000
/** Another heir may claim the delivery at the same moment, and win. The command follows it so many times. */
const MAX_MOVES = 3

export class Commands {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle('delivery.command', commandParams, async (params, from) => (await this.#obey(params, from.name), {}))
  }

  /**
   * Resolves when the driver has obeyed. Errors: delivery-not-found, delivery-undecided, cancel-unconfirmed, order-refused, usage,
   * member-unreachable.
   */
  async give(id: string, command: Command, giver?: OrderGiver): Promise<void> {
    const { calls, catalog, guard, lookup, running, closing: signal } = this.#parts
    const signed = guard?.sign(wordsOf(id, command, calls.selfName), { selector: 'all' }, giver)
    const give = async (name: string, mayTakeOver: boolean): Promise<void> => {
      const params: CommandParams = { id, command, mayTakeOver, ...(signed === undefined ? {} : { signed }) }
      if (name === calls.selfName) await this.#obey(params, name)
      else await calls.call({ name }, 'delivery.command', params, nothing, { timeoutMs: CALL_TIMEOUT_MS, signal })
    }
    const giveToHeir = async (name: string, moves: number): Promise<void> => {
      try {
        await give(name, true)
      } catch (error) {
        if (moves === 0 || !isPolycastError(error, 'delivery-moved')) throw error
        await giveToHeir(String(error.params['driver']), moves - 1)
      }
    }
    if (running(id) !== undefined || catalog.orders.get(id)?.ended !== undefined) return give(calls.selfName, false)
    const found = await lookup.find(id)
    if (found === undefined) throw fail('delivery-not-found', { id })
    if (!found.isRunning && command === 'cancel') return
    const first = calls.isLive(found.by) ? [() => give(found.by, false)] : []
    let failure: unknown
    for (const attempt of [...first, ...found.holders.map((name) => () => giveToHeir(name, MAX_MOVES))]) {
      try {
        return await attempt()
      } catch (error) {
        if (!isOwnersFault(error) && !isPolycastError(error, 'delivery-not-found')) throw error
        failure = error
      }
    }
    throw failure
  }

  async #obey({ id, command, mayTakeOver, signed }: CommandParams, from: string): Promise<void> {
    const { calls, catalog, records, heirs, guard, running } = this.#parts
    const order = catalog.orders.get(id) ?? headOf(records.held(subjectOf(id)))
    if (order === undefined) throw fail('delivery-not-found', { id })
    guard?.checkCommand(wordsOf(id, command, from), signed, calls.self, {
      origin: order.lead?.origin ?? calls.selfName,
      signed: order.signed,
    })
    const isAdrift = order.ended === undefined && running(id) === undefined
    if (isAdrift && !mayTakeOver) throw fail('delivery-not-found', { id })
    // Two drivers that both cancel do no harm.
    const warrant = command === 'force' || command === 'cancel' ? 'force' : 'person'
    if (isAdrift || (command === 'force' && running(id)?.isHeldUp === true)) await heirs.takeOver(id, warrant)
    const outbound = running(id)
    if (command === 'cancel') {
      outbound?.cancel('it was cancelled through the API')
      await outbound?.ended
      const driver = driverIn(records.held(subjectOf(id)))
      if (isAdrift && driver !== '' && driver !== calls.selfName) throw fail('delivery-moved', { id, driver })
      return outbound?.mustBeOver()
    }
    if (outbound === undefined && !isAdrift) throw fail('usage', { reason: `The delivery ${id} has ended; send it again to go on.` })
    await (command === 'pause' ? outbound?.pause() : outbound?.resume())
  }
}

function wordsOf(id: string, command: Command, origin: string): OrderWords {
  return { kind: 'command', id, origin, name: command, dest: '', createDirectories: false }
}
