/** Tells from a node's configuration alone that it is not set up for an order, as a seed that only gives orders is not. */
import { resolve } from 'node:path'
import { isWithin } from '../../../../system/files/directory.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import type { SendOrder } from '../order-requests.ts'
import type { ReceivingParts } from './order-kind.ts'

/** The root or the hook that the node lacks, worded to follow "because". Undefined if it lacks neither. */
export function missingSetup({ destRoots, hooks }: Pick<ReceivingParts, 'destRoots' | 'hooks'>, order: SendOrder): string | undefined {
  const path = resolve(destRoots[0] ?? '/', order.dest ?? '')
  if (!destRoots.some((root) => isWithin(resolve(root), path))) return `${path} is outside its dest-roots`
  for (const name of [order.hook, order.before, order.once, order.check]) {
    try {
      if (name !== undefined) hooks.check(name)
    } catch (error) {
      if (!isPolycastError(error, 'hook-unknown')) throw error
      return `it has no hook ${name}`
    }
  }
  return undefined
}
