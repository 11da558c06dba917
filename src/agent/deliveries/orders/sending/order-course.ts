/** Reads from an order how its delivery runs: in which steps, and whether it stands. */
import { fail } from '../../../../system/errors.ts'
import type { SendOrder } from '../order-requests.ts'
import { stepsOf } from '../rolling/steps.ts'
import { checkImageOrder } from './image-orders.ts'

/** The steps of an order, and whether it stands. A dry run has no batches, and ends with its last receipt. Errors: usage. */
export function courseOf(order: SendOrder): ReturnType<typeof stepsOf> & { isStanding: boolean } {
  checkImageOrder(order)
  const steps = stepsOf(order)
  if (order.dryRun !== true) return { ...steps, isStanding: order.standing === true }
  if (order.asProgram !== undefined) throw fail('usage', { reason: 'An upgrade has no dry run.' })
  const { batch: _batch, maxFailed: _maxFailed, skipAbsent: _skipAbsent, window: _window, once: _once, ...atOnce } = order
  return { ...stepsOf(atOnce), isStanding: false }
}
