/**
 * Chooses the settings by which a request is served (docs/specs/12-images.md §6). In doubt it refuses the request: the engine then goes on
 * by its own settings, whereas a guess might give it another image.
 */
import { join } from 'node:path'
import { ENGINE_SETTINGS_DIRECTORY, SETTINGS_ENGINES, type SettingsEngine } from '../../../../core/lib/mirror/registry-settings.ts'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { explainError } from '../../../../system/errno.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { formatImage, type Repository } from '../reference.ts'
import { buildRoute, matchOf, unusable, type RouteContext, type SettingsSource } from './build-route.ts'
import type { Route } from './registry-route.ts'
import { checkSettings } from './settings-schema.ts'
import { isMissing, WatchedFiles, type FileState } from './watched-files.ts'

export interface RoutesOptions extends Omit<RouteContext, 'files' | 'operator'> {
  /** The operator's settings as they were last loaded. */
  readonly operator: () => SettingsSource | undefined
  /** The option engine-settings. */
  readonly directory: string
  readonly clock: Clock
}

/** Where a request to the mirror names its registry: in `?ns=`, in the path, or nowhere. */
export type Naming = 'query' | 'path' | 'none'

const ENGINES: Readonly<Record<Naming, readonly SettingsEngine[]>> = {
  query: ['containerd', 'k3s'],
  path: ['crio', 'podman'],
  none: ['docker'],
}

/** All methods but `all` have the errors registry-blocked and registry-settings-unusable. */
export class Routes {
  readonly #options: RoutesOptions
  readonly #files: WatchedFiles
  readonly #checked = new WeakMap<FileState, ReturnType<typeof checkSettings>>()

  constructor(options: RoutesOptions) {
    this.#options = options
    this.#files = new WatchedFiles(options.clock)
  }

  /** The route for a request to the mirror. `engine` is the request's header polycast-engine. */
  forRequest(repository: Repository, naming: Naming, engine: string | undefined): Route {
    const engines = engine === undefined ? ENGINES[naming] : SETTINGS_ENGINES.filter((name) => name === engine)
    const [first, ...others] = engines.flatMap((name) => this.#sourceOf(name) ?? [])
    if (engine !== undefined && first === undefined)
      throw unusable(this.#options.directory, `the request is from ${engine.slice(0, 32)}, and this agent sees no file for it there`)
    const route = this.#build(repository, first)
    const other = others.find((source) => this.#build(repository, source).id !== route.id)
    if (other !== undefined)
      throw unusable(first!.path, `${other.path} has other upstreams for ${repository.host}, and the request may be from either engine`)
    return route
  }

  /** The route that a repository carries, or else the one for `polycast image pull`. */
  of(repository: Repository): Route {
    if (repository.route !== undefined) return repository.route
    const sources = SETTINGS_ENGINES.flatMap((name) => this.#sourceOf(name) ?? [])
    const matching = sources.filter((source) => matchOf(source, repository) !== undefined)
    return this.#build(repository, matching.toSorted((a, b) => rankOf(a, repository) - rankOf(b, repository))[0])
  }

  /** This node's routes to a repository, among which it looks for another node's. Those that name the registry come first. */
  all(repository: Repository): Route[] {
    const routes = [undefined, ...SETTINGS_ENGINES].flatMap((engine) => {
      try {
        const source = engine && this.#sourceOf(engine)
        return engine !== undefined && source === undefined ? [] : [this.#build(repository, source)]
      } catch (error) {
        // Settings that block the registry, or cannot be used, give no route and are skipped.
        if (isPolycastError(error)) return []
        throw error
      }
    })
    return routes.toSorted((a, b) => Number(b.isNamed) - Number(a.isNamed))
  }

  /** The name under which a repository's tags and rights are remembered and shared. Other upstreams give another name. */
  scopeOf(repository: Repository, id: string = this.of(repository).id): string {
    return id === '' ? formatImage(repository) : `${formatImage(repository)}~${id}`
  }

  #build(repository: Repository, engine: SettingsSource | undefined): Route {
    const { directory, operator } = this.#options
    const root = directory.endsWith(ENGINE_SETTINGS_DIRECTORY) ? directory.slice(0, -ENGINE_SETTINGS_DIRECTORY.length) : ''
    const inputs = [...(engine?.inputs ?? []), ...(matchOf(engine, repository)?.entry.inputs ?? [])]
    const changed = inputs.find((input) => this.#files.hasChanged(root, input))
    if (changed !== undefined) throw unusable(engine!.path, `${changed.path} has changed since polycast image setup`)
    return buildRoute({ ...this.#options, operator: operator(), files: this.#files }, repository, engine)
  }

  #sourceOf(engine: SettingsEngine): SettingsSource | undefined {
    const path = join(this.#options.directory, `${engine}.json`)
    const state = this.#files.read(path)
    if (isMissing(state)) return undefined
    if ('error' in state) throw unusable(path, explainError(state.error))
    const settings = this.#checked.get(state) ?? checkSettings(parseJson(state.text))
    this.#checked.set(state, settings)
    if (typeof settings === 'string') throw unusable(path, settings)
    return { ...settings, path }
  }
}

/**
 * How much an engine says about a repository that it has an entry for; the lowest rank says most. Setup writes an entry for every registry
 * that gets the mirror, so an empty one must not hide the settings of another engine.
 */
function rankOf(source: SettingsSource, repository: Repository): number {
  const { upstreams, headers, inputs: _inputs, ...own } = matchOf(source, repository)!.entry
  if (upstreams !== undefined) return 0
  if (Object.keys(own).length > 0) return 1
  // Headers and proxies say less about a repository, because an engine may set them for all registries alike.
  return headers !== undefined || source.proxy !== undefined ? 2 : 3
}
