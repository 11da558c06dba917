/** A scene of a fleet: orders with windows, and the inventory. */
import type { InventoryMachine } from '#src/agent/cluster/inventory/inventory.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { chance } from '../play/chance.ts'
import type { Scene } from './scene.ts'
import { PLAIN, send } from './send.ts'

const HOUR_MS = 3_600_000

/**
 * An order waits for a window that stays closed, and a newer one is sent in an open window. The history does not
 * have the first order, so its bytes at a destination break the promises `whole` and `last`.
 */
export async function windows(scene: Scene): Promise<void> {
  const { world, random } = scene
  const { fleet, recorder } = world
  const [place, at, id, source] = [scene.newPlace(), scene.anySeed(), scene.newName('w'), scene.newSource('file')]
  const body = {
    id,
    source: source.location,
    selector: 'all',
    dest: place.name,
    window: windowIn(6),
    standing: chance(random, 0.5),
  }
  const answer = await at.call<Partial<DeliveryInfo>>('POST', '/v1/deliveries?reply=start', { body })
  recorder.note(place.name, `${id} at ${at.name} waits for a closed window: ${answer?.state ?? answer?.error?.code ?? 'no answer'}`)
  await send(scene, place, scene.newSource('file'), { ...PLAIN, at, fields: { window: windowIn(-1), standing: false } })

  const wait = { check: 'hang', subject: place.name, parties: fleet.names } as const
  await recorder.until({ ...wait, what: `${id} is cancelled` }, async () => {
    const { state, error } = (await at.call<Partial<DeliveryInfo>>('DELETE', `/v1/deliveries/${id}`)) ?? {}
    return state !== undefined || error?.code === 'delivery-not-found'
  })
  await recorder.until({ ...wait, check: 'catch-up', what: `the inventory at ${at.name} has all machines` }, async () => {
    const { machines = [] } = (await at.call<{ machines?: InventoryMachine[] }>('GET', '/v1/inventory')) ?? {}
    return wait.parties.every((name) => machines.some((machine) => machine.name === name))
  })
}

/** A window of three hours that opens so many hours from now. */
function windowIn(hours: number): string {
  return [hours, hours + 3].map((ahead) => new Date(Date.now() + ahead * HOUR_MS).toTimeString().slice(0, 5)).join('-')
}
