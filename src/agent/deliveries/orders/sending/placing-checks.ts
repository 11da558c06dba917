/** Refuses an order whose options about files contradict each other, or its source. */
import { isAmount } from '../../../../core/lib/amount.ts'
import type { Placing } from '../../../../outputs/placing.ts'
import { fail } from '../../../../system/errors.ts'
import type { SendOrder } from '../order-requests.ts'

/** Errors: usage. */
export function checkMaxDelete({ placing: { maxDelete } = {}, release }: SendOrder): void {
  if (maxDelete === undefined) return
  if (!isAmount(maxDelete))
    throw fail('usage', { reason: `The limit of removals "${maxDelete}" is not a number or a share, such as 100 or 10%.` })
  if (release === true)
    throw fail('usage', { reason: '--max-delete cannot be combined with --release: a release is written to a new folder.' })
}

/** `isTree` is undefined while the source is not known. Errors: usage. */
export function checkPlacing({ delete: deletes = false, replace = false }: Placing = {}, isTree: boolean | undefined): void {
  if (isTree === false && (deletes || replace))
    throw fail('usage', {
      reason: `--${deletes ? 'delete' : 'replace'} is for directories, and the source is a file.`,
    })
}
