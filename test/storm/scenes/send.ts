/** Sends a source to all members, in a random way and perhaps with a mishap. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { SendOrder } from '#src/agent/deliveries/orders/order-requests.js'
import { MIB } from '../../testing/cluster.ts'
import type { Order } from '../history.ts'
import { between, chance } from '../play/chance.ts'
import { byApi, byCommand } from '../play/giving.ts'
import { cancel, runOrder, TIMEOUT_MS } from '../play/orders.ts'
import type { Member } from '../world/member.ts'
import type { Place } from '../world/place.ts'
import { SPOILINGS, type Source, type Spoiling } from '../world/source.ts'
import type { Scene } from './scene.ts'

/** `hurried`: the order's timeout is too short for its rate. The other mishaps happen after the order is accepted. */
export type Mishap = Spoiling | 'cancelled' | 'hurried'
export const MISHAPS: readonly Mishap[] = [...SPOILINGS, 'cancelled', 'hurried']

/** The properties of a send that the caller fixes. All others are chosen at random. */
export interface Wishes {
  readonly id?: string
  readonly at?: Member
  /** By default some orders have `--no-here`. */
  readonly omitsSender?: boolean
  readonly mistake?: Order['mistake']
  /** It lacks `standing`, and follows an order that has it. */
  readonly inheritsStanding?: boolean
  readonly mishap?: Mishap | 'none'
  readonly rateBytesPerSec?: number
  /** 0 means no timeout. */
  readonly timeoutMs?: number
  /** Further fields of the order, which then goes by the API. */
  readonly fields?: Partial<SendOrder>
  readonly isAfterwards?: boolean
}

/** A send that goes to all members at full speed, and has no mishap. */
export const PLAIN: Wishes = { omitsSender: false, mishap: 'none', rateBytesPerSec: 0 }

export async function send(scene: Scene, place: Place, source: Source, wishes: Wishes = {}): Promise<Order> {
  const { world, random } = scene
  const { id = scene.newName('o'), at = scene.anySeed(), omitsSender = chance(random, 0.3), fields, mistake, isAfterwards = false } = wishes
  const { mishap = chance(random, 0.3) ? random.pick(MISHAPS) : 'none' } = wishes
  const isHurried = mishap === 'hurried'
  const { rateBytesPerSec = isHurried ? MIB : random.pick([0, 0, MIB, 2 * MIB]) } = wishes
  const { timeoutMs = isHurried ? between(random, 300, 2000) : random.pick([0, TIMEOUT_MS, TIMEOUT_MS]) } = wishes
  const way =
    fields === undefined ? random.pick(['api', 'api', 'api', 'api', 'command', source.kind === 'url' ? 'api' : 'detached']) : 'api'
  const [mishapMs, canceller] = [random.pick([0, 50, 300, 1000]), scene.anySeed()]
  const isStanding = fields?.standing === true || wishes.inheritsStanding === true
  // `--require-all` is left off in two cases: orders that share an id must be identical, and a standing order is meant to go on without
  // stopped members.
  const requireAll = wishes.id === undefined && !isStanding && chance(random, 0.2)

  const body = {
    ...{ id, source: source.location, selector: 'all', dest: place.sharedPath ?? place.name, timeoutMs, rateBytesPerSec },
    ...(omitsSender && { here: false }),
    ...(requireAll && { requireAll }),
  }
  const giving =
    way === 'command'
      ? byCommand((hear) => at.command(wordsOf(body), hear))
      : byApi(at, way === 'detached' ? '/v1/deliveries?reply=start' : '/v1/deliveries', { ...body, ...fields })
  const befall = async (order: Order): Promise<void> => {
    if (mishap === 'none' || mishap === 'hurried') return
    await sleep(mishapMs)
    if (mishap === 'cancelled') return void (await cancel(world, order, canceller))
    world.recorder.note(place.name, `the source of ${id} is ${mishap}`)
    await source.spoil(mishap)
  }
  let befallen = Promise.resolve()
  const traits = {
    omitsSender,
    mistake,
    isStanding,
    isDeleting: fields?.placing?.delete === true,
    isSharing: fields?.shared !== undefined,
    isHurried,
    isAfterwards,
    isCopied: way === 'detached',
    isRolling: fields?.batch !== undefined,
    hasTimeout: timeoutMs > 0,
  }
  const how = JSON.stringify({ bytes: source.facts.bytes, way, omitsSender, rateBytesPerSec, timeoutMs, requireAll, ...fields })
  const order = await runOrder(world, {
    facts: { id, kind: 'send', source: source.facts, ...traits },
    place,
    at,
    description: `send the ${source.kind} ${source.name} with ${source.version.name} ${how}`,
    giving,
    onAccepted: (accepted) => void (befallen = befall(accepted)),
  })
  await befallen
  return order
}

function wordsOf(order: SendOrder & Required<Pick<SendOrder, 'id' | 'dest' | 'timeoutMs' | 'rateBytesPerSec'>>): string[] {
  return [
    ...['send', order.source, '--id', order.id, '--to', 'all', '--dest', order.dest],
    ...(order.here === false ? ['--no-here'] : []),
    ...(order.requireAll === true ? ['--require-all'] : []),
    ...(order.timeoutMs > 0 ? ['--timeout', `${order.timeoutMs}ms`] : []),
    ...(order.rateBytesPerSec > 0 ? ['--rate', `${order.rateBytesPerSec / MIB}MiB/s`] : []),
  ]
}
