/** Scenes of orders that stay in force: standing orders, and `send --watch`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDamaged, LISTS } from '../checks/causes.ts'
import { areSame } from '../checks/destinations.ts'
import type { Order } from '../history.ts'
import { between, chance } from '../play/chance.ts'
import { isFaulty, takeDown } from '../play/faults.ts'
import type { OrderEvent } from '../play/giving.ts'
import { cancel } from '../play/orders.ts'
import type { Member } from '../world/member.ts'
import type { Place } from '../world/place.ts'
import type { Source } from '../world/source.ts'
import { SOURCE_KINDS, type Scene } from './scene.ts'
import { PLAIN, send } from './send.ts'

/** The exit code after Ctrl-C. */
const INTERRUPTED = 130

/**
 * A standing order, perhaps replaced by a second, is given while a member is away or before it has ever joined. The second may
 * inherit its standing.
 */
export async function standing(scene: Scene, latecomer: 'away' | 'new'): Promise<void> {
  const { world, random } = scene
  const { fleet, recorder } = world
  const place = scene.newPlace(chance(random, 0.4))
  const [kind, count, isForgetful] = [place.isRelease ? 'tree' : random.pick(SOURCE_KINDS), random.pick([1, 2, 2]), chance(random, 0.7)]
  const away = latecomer === 'new' ? undefined : random.shuffle([...fleet.members]).find(({ name }) => !isFaulty(world, name))
  const orders: Order[] = []
  const give = async (): Promise<void> => {
    const at = random.pick(fleet.seeds.filter((seed) => seed !== away))
    const inheritsStanding = isForgetful && orders.some(({ result }) => result !== undefined && result.error === undefined)
    const fields = { ...(place.isRelease && { release: true }), ...(!inheritsStanding && { standing: true }) }
    orders.push(await send(scene, place, scene.newSource(kind), { ...PLAIN, at, timeoutMs: 0, fields, inheritsStanding }))
  }
  const giveAll = async (): Promise<void> => {
    while (orders.length < count) await give()
  }
  await (away === undefined ? giveAll() : takeDown(world, away, 'restart', giveAll))
  if (latecomer === 'new') await fleet.addNewcomer()
  // An order that no member has done does not stand.
  const last = orders.at(-1)!
  if (Object.values(last.receipts).some(({ error }) => error === undefined)) await catchUp(scene, place, last)
  for (const order of orders.filter(({ acceptedAt }) => acceptedAt !== undefined)) {
    const wait = { check: 'hang', subject: place.name, what: `${order.id} is cancelled`, parties: fleet.names } as const
    await recorder.until(wait, () => cancel(world, order, scene.anySeed()))
  }
}

/** A watched source changes several times, by renames or slow writes. Some changes come while the last one is still being delivered. */
export async function watch(scene: Scene): Promise<void> {
  const { world, random } = scene
  const [place, at, source] = [scene.newPlace(), scene.anySeed(), scene.newSource(random.pick(['file', 'tree'] as const))]
  let change = recordChange(scene, place, at, source)
  change.acceptedAt = change.to = world.recorder.now()
  const { stop, progress } = await startWatching(scene, place, at, source)
  for (let left = between(random, 2, 3); left > 0 && !scene.isOver; left--) {
    await (chance(random, 0.6) ? catchUp(scene, place, change, progress) : sleep(between(random, 0, 1000)))
    const how = random.pick(['replaced', 'overwritten'] as const)
    const written = source.advance(scene.newVersion(source.kind, source.version), how)
    change = recordChange(scene, place, at, source)
    await written
    change.acceptedAt = change.to = world.recorder.now()
    world.recorder.note(place.name, `the source is ${how}`)
  }
  await catchUp(scene, place, change, progress)
  await stop()
}

interface Watching {
  readonly stop: () => Promise<void>
  /** The times at which a member has had more of a version than ever before. A delivery that is only repeated adds none. */
  readonly progress: readonly number[]
}

async function startWatching({ world: { recorder } }: Scene, place: Place, at: Member, source: Source): Promise<Watching> {
  const words = ['send', source.location, '--watch', '--pause', '300ms', '--to', 'all', '--dest', place.name]
  let [hasStarted, isStopping] = [false, false]
  const progress: number[] = []
  const mostBytes = new Map<string, number>()
  const hear = ({ event, error, delivery, members = [] }: OrderEvent): void => {
    for (const { name, haveBytes } of members) {
      const key = `${name} ${source.version.name}`
      if (haveBytes <= (mostBytes.get(key) ?? 0)) continue
      mostBytes.set(key, haveBytes)
      progress.push(recorder.now())
    }
    hasStarted ||= event === 'started'
    if (delivery !== undefined) recorder.note(place.name, `the watch's ${delivery.id} to ${delivery.selector}: ${error?.message ?? event}`)
    else if (error !== undefined) recorder.note(place.name, `the watch says: ${error.message}`)
  }
  let command = at.command(words, hear)
  const supervised = (async (): Promise<void> => {
    for (;;) {
      const { exitCode, complaint } = await command.ended
      if (isStopping && (exitCode === INTERRUPTED || !hasStarted)) return
      // The command ends if its agent is missing at its start.
      if (hasStarted) return recorder.crash(place.name, `the watch has ended with ${exitCode}: ${complaint}`)
      await recorder.until({ check: 'hang', subject: at.name, what: `${at.name} is back`, parties: [at.name] }, () => at.isMeantToRun)
      command = at.command(words, hear)
    }
  })()
  await recorder.until({ check: 'hang', subject: place.name, what: 'the watch begins', parties: [at.name] }, () => hasStarted)
  const stop = async (): Promise<void> => {
    isStopping = true
    command.kill('SIGINT')
    let hasEnded = false
    void supervised.then(() => (hasEnded = true))
    await recorder.until({ check: 'hang', subject: place.name, what: 'the watch ends after Ctrl-C', parties: [at.name] }, () => hasEnded)
    command.kill('SIGKILL')
  }
  return { stop, progress }
}

function recordChange({ world: { recorder } }: Scene, place: Place, at: Member, { facts, version }: Source): Order {
  const id = `the change to ${version.name}`
  const order: Order = {
    id,
    kind: 'watch',
    place: place.name,
    at: at.name,
    source: facts,
    from: recorder.now(),
    progress: [],
    receipts: {},
  }
  recorder.history.orders.push(order)
  recorder.note(place.name, `${id} begins, watched at ${at.name}`)
  return order
}

/**
 * Waits until each member has the order's version, and gives it a receipt then. A member whose owner has meddled may keep other files, and
 * one whose list of delivered files is damaged may refuse. Neither gets a receipt.
 */
export async function catchUp(
  { world: { recorder, fleet } }: Scene,
  place: Place,
  order: Order,
  progress: readonly number[] = [],
): Promise<void> {
  const { name, hashes } = order.source.versions[0]!
  const waits = fleet.members.map(async (member) => {
    const isMeddled = (): boolean => recorder.history.edits.some((edit) => edit.place === place.name && edit.member === member.name)
    const mayRefuse = (): boolean => order.source.kind === 'tree' && isDamaged(recorder.history, member.name, LISTS, { from: 0 })
    const hasIt = (): boolean => areSame(place.look(member, 'meanwhile'), hashes)
    const parties = [member.name, ...fleet.seeds.map((seed) => seed.name)]
    await recorder.until(
      { check: 'catch-up', subject: place.name, what: `${member.name} gets ${name}`, parties, progress },
      () => hasIt() || isMeddled() || mayRefuse(),
    )
    if (hasIt()) order.receipts[member.name] ??= { at: recorder.now(), isOnlySeen: true }
  })
  await Promise.all(waits)
}
