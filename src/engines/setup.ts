/**
 * Sets engines up, and undoes that. Both work the same way: all earlier entries of setup are removed in memory, the engines that should be
 * set up add theirs, and the difference to the disk is written. So a second setup changes nothing, a new mirror address replaces the old
 * one, and the next run repairs the work of one that was killed.
 */
import { diffOf } from './diff.ts'
import { Draft, type Change } from './draft.ts'
import type { Action, Engine } from './engine.ts'
import { engineNames, FINDERS } from './engines.ts'
import { EngineFailure } from './setup-failure.ts'
import { Handover } from './handover/engine-handover.ts'
import type { Machine } from './machine.ts'
import { ALL, DEFAULT_MIRROR, parseMirror, parseRegistry } from './image-names.ts'
import type { EngineRecord, SetupRecord } from './change-record.ts'
import { Store } from './change-writer.ts'

/** The arguments of `polycast image setup`. */
export interface SetupOrder {
  /** The name of an engine, or `auto`. */
  readonly runtime: string
  /** The configuration file of that engine. */
  readonly config: string | undefined
  /** Undefined means the address of the last setup, or the default. */
  readonly mirror: string | undefined
  /** Has the last word on an engine's mirror, and may refuse. It gets `mirror` and the last setup. */
  readonly chooseMirror?: (given: string | undefined, earlier: EngineRecord | undefined) => Promise<string>
  /** These are added to the registries of the last setup. Empty means all. */
  readonly registries: readonly string[]
  /** The ids of users. They are added to those of the last setup. */
  readonly users?: readonly number[]
  readonly isDryRun: boolean
  readonly isUndo: boolean
}

/** The result for one engine. */
export interface EngineReport {
  readonly name: string
  readonly title: string
  readonly config: string
  readonly mirror: string
  readonly notes: readonly string[]
  /** The reason for each registry that did not get the mirror. `*` stands for those without an entry of their own. */
  readonly leftOut: Readonly<Record<string, string>>
  /** The registries whose pulls by tag go past the mirror. */
  readonly byDigestOnly: readonly string[]
  /** The action that makes the engine load the changes. */
  readonly action?: Action
}

/** The changes that setup made, or would make. */
export interface SetupReport {
  readonly isDryRun: boolean
  readonly engines: readonly EngineReport[]
  readonly files: readonly { readonly path: string; readonly what: 'made' | 'changed' | 'removed'; readonly diff: string }[]
  /** Files that were edited so much that an earlier entry could not be found. That entry is left as it is. */
  readonly left: readonly string[]
  /** The path of the record by which all changes can be undone. */
  readonly record: string
}

/** An engine with its wanted settings. An undefined wish means undo. */
interface Intent {
  readonly engine: Engine
  readonly wish: EngineRecord | undefined
  /** Whether the order names this engine. The others take part because they may share files with it. */
  readonly isMeant: boolean
}

interface Plan extends Pick<EngineReport, 'notes' | 'byDigestOnly'> {
  readonly record: EngineRecord
}

/**
 * Carries out an order. Errors: usage, engine-not-found, engine-config-unreadable, and those of outputs. After an error nothing has
 * changed.
 */
export async function setUp(machine: Machine, order: SetupOrder): Promise<SetupReport> {
  const store = new Store(machine)
  if (order.isDryRun) return await run(machine, store, order)
  await store.begin()
  try {
    return await run(machine, store, order)
  } finally {
    await store.end()
  }
}

async function run(machine: Machine, store: Store, order: SetupOrder): Promise<SetupReport> {
  const before = await store.read()
  const intents = await intentsOf(machine, before, order)
  // An engine that was set up and has been removed from the machine is undone as well.
  const undone = order.isUndo ? engineNames(order.runtime, order.config) : []
  const names = new Set<string>([...intents.map(({ engine }) => engine.name), ...undone])
  const isOurs = ({ engines }: { readonly engines: readonly string[] }): boolean => engines.some((name) => names.has(name))
  const draft = new Draft(machine, before.files.filter(isOurs))
  const plans = await planAll(draft, intents)
  const changes = await draft.changes()
  const next: SetupRecord = {
    version: 1,
    engines: [...[...plans.values()].map(({ record }) => record), ...before.engines.filter(({ name }) => !names.has(name))],
    files: [...draft.records().map((file) => ({ ...file, directories: [] })), ...before.files.filter((file) => !isOurs(file))],
  }
  if (!order.isDryRun && (changes.length > 0 || isOther(before, next))) await store.carryOut(changes, before, next)
  const engines: EngineReport[] = []
  for (const { engine, wish, isMeant } of intents) {
    const files = [...before.files, ...next.files].filter((file) => file.engines.includes(engine.name)).map(({ path }) => path)
    const own = changes.map(({ path }) => path).filter((path) => files.includes(path))
    if (!isMeant && own.length === 0) continue
    const read = changes.filter(({ path, handed }) => handed === undefined && own.includes(path)).map(({ path }) => path)
    const action = read.length > 0 ? await engine.afterChange(read) : await engine.stale(draft)
    const mirror = wish?.mirror ?? before.engines.find(({ name }) => name === engine.name)?.mirror ?? DEFAULT_MIRROR
    const { name, title, config } = engine
    engines.push({
      name,
      title,
      config,
      mirror,
      notes: plans.get(engine)?.notes ?? [],
      leftOut: plans.get(engine)?.record.leftOut ?? {},
      byDigestOnly: plans.get(engine)?.byDigestOnly ?? [],
      action,
    })
  }
  return { isDryRun: order.isDryRun, engines, files: changes.map(reportOf), left: draft.lost(), record: store.recordPath }
}

/** Makes the changes of all engines that are to be set up, and the files for the agent. */
async function planAll(draft: Draft, intents: readonly Intent[]): Promise<Map<Engine, Plan>> {
  const plans = new Map<Engine, Plan>()
  const handovers: Handover[] = []
  for (const { engine, wish } of intents) {
    if (wish === undefined) continue
    draft.workFor(engine.name)
    const mirror = parseMirror(wish.mirror)
    const handover = new Handover(draft, engine.name, mirror, await engine.proxy(), wish.users)
    const notes = await engine.plan(draft, { mirror, registries: wish.registries, handover })
    const record = { ...wish, leftOut: Object.fromEntries(handover.leftOut) }
    plans.set(engine, { record, notes: [...handover.notes(), ...notes], byDigestOnly: handover.byDigestOnly })
    handovers.push(handover)
  }
  for (const handover of handovers) await handover.write()
  return plans
}

/** The engines that the order names, and those that were set up before. Fails if there is none to set up. */
async function intentsOf(machine: Machine, before: SetupRecord, order: SetupOrder): Promise<Intent[]> {
  const meant = engineNames(order.runtime, order.config)
  const registries = order.registries.length === 0 ? [ALL] : order.registries.map(parseRegistry)
  const mirror = order.mirror === undefined ? undefined : parseMirror(order.mirror).address
  const intents: Intent[] = []
  for (const name of engineNames('auto')) {
    const known = before.engines.find((engine) => engine.name === name)
    const isMeant = meant.includes(name) && (!order.isUndo || known !== undefined)
    if (!isMeant && known === undefined) continue
    const config = (isMeant ? order.config : undefined) ?? known?.config
    const engine = await FINDERS[name](machine, config)
    if (engine === undefined) continue // the entries of a removed engine stay until --undo
    const chosen = isMeant && !order.isUndo ? await order.chooseMirror?.(mirror, known) : undefined
    const address = chosen ?? mirror ?? known?.mirror ?? DEFAULT_MIRROR
    const isMirrorNamed = mirror !== undefined || (known?.isMirrorNamed === true && known.mirror === address)
    const users = [...new Set([...(known?.users ?? []), ...(order.users ?? [])])].toSorted((a, b) => a - b)
    const wish: EngineRecord = {
      name,
      mirror: address,
      isMirrorNamed: isMirrorNamed || undefined,
      users: users.length > 0 ? users : undefined,
      registries: [...new Set([...(known?.registries ?? []), ...registries])].toSorted(),
      config,
    }
    intents.push({ engine, isMeant, wish: isMeant ? (order.isUndo ? undefined : wish) : known })
  }
  if (intents.some(({ isMeant }) => isMeant) || order.isUndo) return intents
  const looked = machine.root === '/' ? 'on this machine' : `below ${machine.root}`
  const engine = order.runtime === 'auto' ? 'container engine' : order.runtime
  throw new EngineFailure({ code: 'engine-not-found', params: { engine, looked } })
}

function isOther(before: SetupRecord, next: SetupRecord): boolean {
  const bare = ({ engines, files }: SetupRecord): string => {
    const list = files.map(({ path, engines: names, after }) => `${path} ${names.join()} ${after}`)
    return JSON.stringify([engines.toSorted((a, b) => a.name.localeCompare(b.name)), list.toSorted()])
  }
  return bare(before) !== bare(next)
}

function reportOf(change: Change): SetupReport['files'][number] {
  const what = change.from === undefined ? 'made' : change.to === undefined ? 'removed' : 'changed'
  return { path: change.path, what, diff: diffOf(change) }
}
