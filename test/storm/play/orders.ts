/** Runs one order, and records its progress, its receipts and the files that each member has at its receipt. */
import type { DeliveryInfo, Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { MAX_WAIT_MS } from '../checks/causes.ts'
import { orderStandstillMs } from '../checks/standstill.ts'
import type { Failure, Order, Outcome } from '../history.ts'
import type { Member } from '../world/member.ts'
import type { Place } from '../world/place.ts'
import type { World } from '../world/world.ts'
import type { Giving, LastEvent, OrderEvent } from './giving.ts'

/** The timeout of orders. It is far longer than any load would explain, so only an order that is stuck in a loop reaches it. */
export const TIMEOUT_MS: number = 8 * 60_000

export interface OrderPlan {
  readonly facts: Omit<Order, 'from' | 'place' | 'at' | 'progress' | 'receipts'>
  readonly place: Place
  readonly at: Member
  /** For the notes. */
  readonly description: string
  readonly giving: Giving
  readonly onAccepted?: (order: Order) => void
}

export async function runOrder(world: World, plan: OrderPlan): Promise<Order> {
  const { recorder } = world
  const { history } = recorder
  const { facts, place, at } = plan
  recorder.note(place.name, `${facts.id} at ${at.name}: ${plan.description}`)
  return await recorder.during(history.orders, { ...facts, place: place.name, at: at.name, progress: [], receipts: {} }, async (order) => {
    const hear = listenerFor(world, plan, order)
    const isHopeless = (): boolean => orderStandstillMs(history, order) > MAX_WAIT_MS || history.now > order.from + TIMEOUT_MS + MAX_WAIT_MS
    const last = await recorder.supervise((signal) => plan.giving(order, hear, signal), isHopeless)
    if (last === undefined) await giveUp(world, plan, order)
    else recordResult(world, plan, order, last)
  })
}

/** Cancels a delivery at a seed. One try is enough for a scene that takes either outcome. */
export async function cancel({ recorder }: World, order: Order, at: Member): Promise<boolean> {
  order.cancelledAt ??= recorder.now()
  const answer = await at.call<Partial<DeliveryInfo>>('DELETE', `/v1/deliveries/${order.id}`)
  recorder.note(order.place, `${order.id} is cancelled at ${at.name}: ${answer?.state ?? answer?.error?.code ?? 'no answer'}`)
  return answer?.state !== undefined
}

/** Records the successes that a delivery has learned of after its end, from members that a recall reached too late. */
export async function recordLateReceipts({ fleet }: World, order: Order): Promise<void> {
  if (order.result?.error === undefined || order.kind === 'get') return
  const at = fleet.members.find(({ name }) => name === order.at)!
  const delivery = await at.call<Partial<DeliveryInfo>>('GET', `/v1/deliveries/${order.id}`)
  order.doneAfterAll = (delivery?.members ?? []).filter(({ receipt }) => receipt?.status === 'done').map(({ name }) => name)
}

function listenerFor(world: World, plan: OrderPlan, order: Order): (event: OrderEvent) => void {
  const { recorder } = world
  const states = new Map<string, string>()
  const reach = (name: string, state: string): void => {
    if (states.get(name) !== state) order.progress.push(recorder.now())
    states.set(name, state)
  }
  return ({ event, delivery, receipt, members, haveBytes }) => {
    if (event === 'started' && order.acceptedAt === undefined) {
      order.acceptedAt = recorder.now()
      if (order.kind === 'undo') order.id = delivery!.id
      order.progress.push(order.acceptedAt)
      recorder.note(order.place, `${order.id} is accepted`)
      plan.onAccepted?.(order)
    }
    if (haveBytes !== undefined) reach(order.at, String(haveBytes))
    for (const member of members ?? delivery?.members ?? []) reach(member.name, `${member.state} ${member.haveBytes}`)
    for (const one of [receipt, ...(delivery?.members.map((member) => member.receipt) ?? [])])
      if (one !== undefined) recordReceipt(world, plan.place, order, one.member, outcomeOf(one, recorder.now()))
  }
}

function recordReceipt({ fleet, recorder }: World, place: Place, order: Order, name: string, outcome: Outcome): void {
  const known = order.receipts[name]
  if (known !== undefined && known.error?.code === outcome.error?.code) return
  order.receipts[name] = outcome
  order.progress.push(recorder.now())
  if (outcome.error !== undefined) return recorder.note(place.name, `${order.id} fails on ${name} with ${outcome.error.code}`)
  // The newcomer may have a receipt before the storm counts it as started.
  const member = fleet.members.find((one) => one.name === name)
  if (member !== undefined) place.look(member, 'receipt')
}

function recordResult(world: World, { place }: OrderPlan, order: Order, { error, delivery, exitCode }: LastEvent): void {
  const { recorder } = world
  if (order.kind === 'get') recordReceipt(world, place, order, order.at, { at: recorder.now(), error: failureOf(error) })
  // A delivery without a standby names no origin.
  const origin = delivery && (delivery.origin ?? order.at)
  order.result = { error: failureOf(error), origin, contentId: delivery?.contentId, exitCode, owed: delivery?.owed }
  const done = Object.keys(order.receipts).filter((name) => order.receipts[name]!.error === undefined)
  const how = error === undefined ? 'is done' : `ends with ${error.code}`
  recorder.note(place.name, `${order.id} ${how} after ${recorder.now() - order.from} ms; done on ${done.toSorted().join(' ') || 'none'}`)
}

/** Notes where the order stands, and cancels it so that it causes no further violations. */
async function giveUp(world: World, { at }: OrderPlan, order: Order): Promise<void> {
  const delivery = await at.call<Partial<DeliveryInfo>>('GET', `/v1/deliveries/${order.id}`)
  const members = delivery?.members?.map(({ name, state, haveBytes }) => `${name} ${state} ${haveBytes}`)
  world.recorder.note(order.place, `${order.id} is given up: ${JSON.stringify({ ...delivery, members })}`)
  if (order.kind !== 'get') await cancel(world, order, at)
}

function outcomeOf({ status, error, multicastBytes }: Receipt, at: number): Outcome {
  return {
    at,
    multicastBytes,
    error: status === 'done' ? undefined : failureOf(error ?? { code: status, message: 'The receipt has no error.' }),
  }
}

function failureOf(error: Failure | undefined): Failure | undefined {
  return error === undefined ? undefined : { code: error.code, message: error.message }
}
