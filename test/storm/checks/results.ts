/** Checks the results of orders: success omits nobody, each failure has a cause, and one id runs once. */
import type { Failure, History, Order } from '../history.ts'
import { calmMs, coordinatorsOf, effectOf, faultsAmong, faultsBetween, isDown, namesOf, overlaps, RECOVERY_MS, seedsOf } from './causes.ts'
import { excuseOf } from './excuses.ts'
import type { Violation } from './violation.ts'

export interface JudgedFailure extends Failure {
  readonly order: Order
  readonly member: string
  readonly excuse: string | undefined
}

export function checkResults(history: History): Violation[] {
  const unexcused = failuresOf(history).filter(({ excuse }) => excuse === undefined)
  return [
    ...history.orders.flatMap((order) => liesOf(history, order).map((what) => ({ check: 'done' as const, subject: order.place, what }))),
    ...unexcused.map(({ order, member, code, message }) => ({
      check: order.isAfterwards === true ? ('fresh' as const) : ('fails' as const),
      subject: order.place,
      what: `${order.id} fails on ${member} with ${code}: ${message}`,
    })),
    ...history.orders.flatMap((order, index) => repetitionsOf(history, order, history.orders.slice(0, index))),
  ]
}

/** Every failed receipt. An order that has failed without one counts as a failure of its own node. */
export function failuresOf(history: History): JudgedFailure[] {
  return history.orders.flatMap((order) => {
    if (order.result === undefined) return []
    const failed = Object.entries(order.receipts).filter(([, { error }]) => error !== undefined)
    return (failed.length > 0 ? failed : [[order.at, { at: order.to!, ...order.result }] as const]).flatMap(([member, { at, error }]) => {
      if (error === undefined) return []
      return [{ ...error, order, member, excuse: excuseOf(error.code, { history, order, member, span: { from: order.from, to: at } }) }]
    })
  })
}

function liesOf(history: History, order: Order): string[] {
  if (order.result === undefined) return []
  const { error, exitCode } = order.result
  if (exitCode !== undefined && (exitCode === 0) !== (error === undefined))
    return [`the command of ${order.id} exits with ${exitCode} after ${error?.code ?? 'success'}`]
  if (error !== undefined) return []
  const selected = order.kind === 'get' ? [order.at] : namesOf(history).filter((name) => name !== order.at || order.omitsSender !== true)
  return selected.flatMap((name) => {
    const receipt = order.receipts[name]
    if (order.isStanding === true && order.result!.owed?.includes(name) === true) return []
    if (receipt === undefined) return isUnheardOf(history, order, name) ? [] : [`${order.id} is done, and has left out ${name}`]
    return receipt.error === undefined ? [] : [`${order.id} is done, though ${name} has failed with ${receipt.error.code}`]
  })
}

/** A member that has not joined is not selected, and word of its arrival takes a moment. Stopped and dead members are selected. */
function isUnheardOf(history: History, order: Order, member: string): boolean {
  const faults = faultsBetween(history, [member, ...coordinatorsOf(history, order)])
  const absences = faults.filter(({ kind, at }) => at === member && kind === 'absent')
  return absences.some(({ to = Infinity }) => calmMs(to, order.from, faults) < RECOVERY_MS)
}

/**
 * Reports an id that two origins have run. Seeds can agree on an id only while they reach each other, so a fault between them excuses it.
 */
function repetitionsOf(history: History, order: Order, earlier: readonly Order[]): Violation[] {
  const twin = earlier.find(({ id }) => id === order.id)
  const origins = [twin?.result?.origin, order.result?.origin]
  if (twin === undefined || origins.includes(undefined) || origins[0] === origins[1]) return []
  const giving = { from: twin.from, to: Math.max(twin.acceptedAt ?? twin.to!, order.acceptedAt ?? order.to!) }
  const separations = faultsAmong(history, seedsOf(history)).filter((fault) => fault.kind === 'partition' || isDown(fault))
  if (separations.some((fault) => overlaps(effectOf(fault), giving))) return []
  return [{ check: 'once', subject: order.place, what: `${order.id} has run at ${origins.join(' and ')}` }]
}
