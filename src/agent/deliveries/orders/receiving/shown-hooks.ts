/** Sends the output of hooks to the coordinator while they run, for the orders that ask for it. */
import { coordinatorOf } from '../../../../core/delivery/receiver/receiver-ledger.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import type { Hooks } from '../../releases/hooks.ts'
import { OutputLines } from '../../releases/output-lines.ts'
import { DELIVERY_OUTPUT, MAX_LINES_A_CALL } from '../delivery-messages.ts'
import type { ReceivingParts } from './order-kind.ts'

/** The last lines hold up the next step only this long. */
const LAST_LINES_MS = 2000

export function shownHooks(parts: Pick<ReceivingParts, 'hooks' | 'ledger' | 'calls' | 'clock' | 'log' | 'callTimeoutMs'>): Hooks {
  const { hooks, ledger, calls, clock, log, callTimeoutMs: timeoutMs } = parts
  const run: Hooks['run'] = async (name, call) => {
    const record = ledger.inbounds.get(call.deliveryId)
    if (record?.steps?.showsOutput !== true) return hooks.run(name, call)
    const [output, waiting] = [new OutputLines(), [] as string[]]
    let sending = Promise.resolve()
    // One call is under way at a time, so the lines keep their order, and a slow coordinator gets them in larger batches.
    const send = async (): Promise<void> => {
      const lines = waiting.splice(0, MAX_LINES_A_CALL)
      if (lines.length === 0) return
      await calls.call(coordinatorOf(record), DELIVERY_OUTPUT, { id: record.id, lines }, { timeoutMs }).then(send, (error: unknown) => {
        waiting.length = 0
        log.debug({ delivery: record.id, reason: asPolycastError(error).message }, "the coordinator was not told a hook's output")
      })
    }
    const show = (lines: readonly string[]): void => {
      if (waiting.length === 0 && lines.length > 0) sending = sending.then(send)
      waiting.push(...lines)
    }
    const result = await hooks.run(name, call, (bytes) => show(output.push(bytes)))
    show(output.end())
    await within(clock, LAST_LINES_MS, sending)
    return result
  }
  return { check: (name) => hooks.check(name), run }
}
