/** Checks that no order removes the bytes of a machine's owner, or the files of another source, unless it asks for that. */
import type { History, Order } from '../history.ts'
import { hasLostList } from './causes.ts'
import type { Violation } from './violation.ts'

export function checkLosses(history: History): Violation[] {
  const { edits, orders, keptMarks } = history
  const lost = edits.filter(({ mark, place, member, at }) => {
    const mayDiscard = (order: Order): boolean => order.place === place && order.isDeleting === true && !isDoneBy(order, member, at)
    return mark !== undefined && keptMarks?.includes(mark) === false && !orders.some(mayDiscard)
  })
  const overrun = orders
    .filter(({ mistake }) => mistake === 'other-source')
    .flatMap((order) => {
      const hadFiles = (member: string): boolean =>
        !hasLostList(history, member, order.to ?? Infinity) &&
        orders.some((one) => one.place === order.place && isDoneBy(one, member, order.from))
      return Object.keys(order.receipts).flatMap((member) =>
        isDoneBy(order, member, Infinity) && hadFiles(member) ? { order, member } : [],
      )
    })
  return [
    ...lost.map(({ place, member, path }) => ({
      subject: place,
      what: `the edit of '${path}' on ${member} is neither in place nor rescued`,
    })),
    ...overrun.map(({ order, member }) => ({ subject: order.place, what: `${order.id} has replaced another source's files on ${member}` })),
  ].map((one) => ({ check: 'loss', ...one }))
}

function isDoneBy({ receipts }: Order, member: string, at: number): boolean {
  const receipt = receipts[member]
  return receipt !== undefined && receipt.error === undefined && receipt.at < at
}
