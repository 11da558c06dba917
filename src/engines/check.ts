/** Tells whether each engine asks the mirror. It reads the engine's files as the engine does; `proof/` tries a real pull. */
import { Draft } from './draft.ts'
import type { Action, Engine } from './engine.ts'
import { engineNames, FINDERS } from './engines.ts'
import type { Machine } from './machine.ts'
import { ALL, COMMON_REGISTRIES, isLocalHost, parseImage, parseMirror, type Image, type Mirror } from './image-names.ts'
import { PRIVILEGED_MIRROR, UNPRIVILEGED_MIRROR } from './mirror-address.ts'
import { setUp } from './setup.ts'
import type { EngineRecord } from './change-record.ts'
import { Store } from './change-writer.ts'

/** The arguments of `polycast image check`. */
export interface CheckOrder {
  readonly runtime: string
  readonly config: string | undefined
  readonly mirror: string | undefined
  /** An image to pull through each engine. */
  readonly reference: string | undefined
}

/** Whether an engine asks the mirror for the images of a registry. */
export interface RegistryVerdict {
  readonly registry: string
  /**
   * `first`: as it should be. `later`: other mirrors come first. `never`: not at all. `limit`: the engine cannot use a mirror here, or
   * setup has left the registry out.
   */
  readonly asks: 'first' | 'later' | 'never' | 'limit'
  readonly file: string
  readonly reason?: string
  readonly remedy?: string
}

export interface EngineVerdict {
  readonly name: string
  readonly title: string
  readonly config: string
  readonly mirror: string
  readonly registries: readonly RegistryVerdict[]
  /** Set if the engine runs with an older configuration than its files have. */
  readonly action?: Action
  /** Set if setup would write other files now. */
  readonly outdated?: Action
  readonly warning?: string
}

/** An engine with the result of its check. */
export interface Checked {
  readonly engine: Engine
  readonly verdict: EngineVerdict
  readonly mirror: Mirror
}

const SETUP = 'polycast image setup'

export async function checkEngines(machine: Machine, order: CheckOrder): Promise<Checked[]> {
  const image = order.reference === undefined ? undefined : parseImage(order.reference)
  const record = await new Store(machine).read()
  const draft = new Draft(machine)
  const checked: Checked[] = []
  for (const name of engineNames(order.runtime, order.config)) {
    const known = record.engines.find((engine) => engine.name === name)
    const config = order.config ?? known?.config
    const engine = await FINDERS[name](machine, config)
    if (engine === undefined) continue
    const mirror = parseMirror(order.mirror ?? known?.mirror ?? (await usualMirror(engine, draft, image)))
    const leftOut = known?.leftOut ?? {}
    const registries: RegistryVerdict[] = []
    for (const registry of image === undefined ? await registriesOf(engine, draft, known) : [image.host]) {
      const found = registry.includes('*') ? undefined : await verdictOf(engine, draft, registry, image ?? exampleOf(registry), mirror)
      const why = leftOut[registry] ?? leftOut[ALL]
      if (why !== undefined && (found === undefined || found.asks === 'never'))
        registries.push({ registry, asks: 'limit', file: found?.file ?? engine.config, reason: `setup has left it out: ${why}` })
      else if (found !== undefined) registries.push(found)
    }
    const action = await engine.stale(draft)
    const changes = known === undefined ? {} : await changesSince(machine, known)
    const verdict = {
      name,
      title: engine.title,
      config: engine.config,
      mirror: mirror.address,
      registries,
      action,
      ...changes,
    }
    checked.push({ engine, verdict, mirror })
  }
  return checked
}

/** The registries that the last setup was meant for, with those of the engine's own files. Without a record, all of them. */
async function registriesOf(engine: Engine, draft: Draft, known: EngineRecord | undefined): Promise<Set<string>> {
  const wished = known?.registries ?? [ALL]
  const own = (await engine.registries(draft)).filter((registry) => {
    const { host } = exampleOf(registry)
    return registry !== ALL && !isLocalHost(host) && (wished.includes(ALL) || wished.includes(host))
  })
  const named = wished.flatMap((registry) => (registry === ALL ? COMMON_REGISTRIES : [registry]))
  return new Set([...named, ...own.toSorted(), ...Object.keys(known?.leftOut ?? {})])
}

/** An image with a tag, below `HOST[:PORT][/PATH]`. The name is not parsed, because an engine's files may have any text there. */
function exampleOf(registry: string): Image {
  const [host = '', ...path] = registry.split('/')
  const repository = [...path, 'example', 'example'].join('/')
  return { host, repository, reference: `${host}/${repository}:latest` }
}

async function verdictOf(engine: Engine, draft: Draft, registry: string, image: Image, mirror: Mirror): Promise<RegistryVerdict> {
  const { mirrors, file, reason, remedy = SETUP, isLimit } = await engine.way(draft, image)
  const at = mirrors.indexOf(mirror.url)
  if (at === 0) return { registry, asks: 'first', file }
  if (at > 0) return { registry, asks: 'later', file, reason: `${mirrors.slice(0, at).join(', ')} is asked before it` }
  const others = mirrors.length > 0 ? `only ${mirrors.join(', ')} is asked` : 'there is no entry for the mirror'
  return { registry, asks: isLimit === true ? 'limit' : 'never', file, reason: reason ?? others, remedy }
}

/** The address for an engine without a record: it was configured by hand, or this user may not read the record. */
async function usualMirror(engine: Engine, draft: Draft, image: Image | undefined): Promise<string> {
  const { mirrors } = await engine.way(draft, image ?? parseImage('example'))
  return mirrors.includes(parseMirror(UNPRIVILEGED_MIRROR).url) ? UNPRIVILEGED_MIRROR : PRIVILEGED_MIRROR
}

/** Repeats the last setup of an engine without writing, and reports the difference. */
async function changesSince(machine: Machine, known: EngineRecord): Promise<Pick<EngineVerdict, 'outdated' | 'warning'>> {
  const registries = known.registries.includes(ALL) ? [] : known.registries
  const order = { runtime: known.name, config: known.config, mirror: known.mirror, registries, isDryRun: true, isUndo: false }
  const { files, left } = await setUp(machine, order)
  const paths = [...files.map(({ path }) => path), ...left]
  if (paths.length === 0) return {}
  const command = [SETUP, '--runtime', known.name, ...registries.slice(0, 1).flatMap((host) => ['--registry', host])].join(' ')
  if (known.leftOut === undefined)
    return { warning: `an earlier version has set it up, so the agent does not know its own mirrors and certificates: ${command}` }
  return { outdated: { command, reason: `settings have changed since setup, so these files are outdated: ${paths.join(', ')}` } }
}
