/**
 * Keeps the images that the agent's own login, client certificate or headers open from the other members of a secured cluster
 * (docs/specs/12-images.md §4).
 *
 * A login is often there only for its rate limit. So the node tries each repository without its credentials, and a repository that answers
 * is public. The node asks for itself, because a member could otherwise declare a repository public.
 */
import { isLoopback } from '../../../../system/network/addresses.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Repository } from '../reference.ts'
import { isOutage, type RegistryQueries } from '../registry/registry-queries.ts'
import type { RegistryResponse } from '../registry/registry-response.ts'
import { hasCredentials, withoutCredentials, type Route, type Upstream } from '../settings/registry-route.ts'
import type { Routes } from '../settings/route-choice.ts'
import { FRESH_MS } from './repository-rights.ts'

export interface OwnCredentialsParts extends Pick<Node, 'calls' | 'clock' | 'isSecured'> {
  readonly queries: RegistryQueries
  readonly routes: Routes
  /** Whether manifests and blobs of a registry go to any client that knows their digest. */
  readonly isOpen: (host: string) => boolean
  /** The internal hosts that a seed reads for any member. */
  readonly memberSources: () => string
}

/** A manifest by its tag or digest, or a blob. */
export interface Item {
  readonly kind: 'manifest' | 'blob'
  readonly reference: string
}

/** A repository whose registry has failed is tried again after this time, ms. */
const AGAIN_MS = 30_000
const MAX_REPOSITORIES = 4096

export class OwnCredentials {
  readonly #parts: OwnCredentialsParts
  readonly #verdicts: Map<string, { readonly isPublic: boolean; readonly until: number }> = new Map()
  readonly #running: Map<string, Promise<void>> = new Map()

  constructor(parts: OwnCredentialsParts) {
    this.#parts = parts
  }

  /** Whether the answers to requests without a client's credential are for this node alone. In doubt they are. */
  isPrivate(repository: Repository): boolean {
    return this.#guarded(repository).length > 0 && this.#verdicts.get(this.#parts.routes.scopeOf(repository))?.isPublic !== true
  }

  /** Brings `isPrivate` up to date, by asking for an item of the repository. */
  async examine(repository: Repository, item: Item): Promise<void> {
    const { routes, clock } = this.#parts
    const upstreams = this.#guarded(repository)
    if (upstreams.length === 0) return
    const name = routes.scopeOf(repository)
    if ((this.#verdicts.get(name)?.until ?? 0) > clock.now()) return
    const running = this.#running.get(name) ?? this.#judge(name, repository, upstreams, item).finally(() => this.#running.delete(name))
    this.#running.set(name, running)
    return running
  }

  /** The repository as a seed asks for it on behalf of a member. Without an item the last verdict counts. */
  async forMember(repository: Repository, route: Route, item?: Item): Promise<Repository> {
    if (!this.#parts.isSecured) return { ...repository, route }
    // The member has chosen the host of such an upstream, and would collect the headers there.
    const isChosen = route.upstreams.some((upstream) => !upstream.isNamed && hasCredentials(upstream))
    const own = { ...repository, route: this.#confined(route) }
    if (!isChosen && item !== undefined) await this.examine(own, item)
    return isChosen || this.isPrivate(own) ? { ...repository, route: this.#confined(route.forGuest()) } : own
  }

  /** Keeps a host that a member has chosen away from the seed's own network. On loopback all members are on the seed's machine. */
  #confined(route: Route): Route {
    if (isLoopback(this.#parts.calls.self.address)) return route
    const memberSources = this.#parts.memberSources()
    const upstreams = route.upstreams.map((one) => (one.isNamed ? one : { ...one, endpoint: { ...one.endpoint, memberSources } }))
    return { ...route, upstreams }
  }

  /** The upstreams that get a credential whose images are not for all members. */
  #guarded(repository: Repository): Upstream[] {
    const { routes, calls, isSecured, isOpen } = this.#parts
    if (!isSecured || isOpen(repository.host)) return []
    const { upstreams, isShared, isViaSeeds } = routes.of(repository)
    return isShared || (isViaSeeds && !calls.self.isSeed) ? [] : upstreams.filter(hasCredentials)
  }

  async #judge(name: string, repository: Repository, upstreams: readonly Upstream[], { kind, reference }: Item): Promise<void> {
    const { queries, routes, clock } = this.#parts
    const ask = (upstream: Upstream): Promise<RegistryResponse> => {
      const alone: Upstream = { ...withoutCredentials(upstream), capabilities: ['pull', 'resolve'] }
      const there = { ...repository, route: { ...routes.of(repository), upstreams: [alone] } }
      return kind === 'blob' ? queries.blob(there, reference, undefined) : queries.head(there, reference, undefined, false)
    }
    const failures = (await Promise.all(upstreams.map(ask))).filter(({ status }) => status !== 200)
    const isUnknown = failures.length > 0 && failures.every(isOutage)
    const isPublic = isUnknown ? this.#verdicts.get(name)?.isPublic === true : failures.length === 0
    // A 404 may hide a private repository, or may only concern this item. So the next item is tried too.
    const lastsMs = isUnknown ? AGAIN_MS : failures.some(({ status }) => status === 404) ? 0 : FRESH_MS
    remember(this.#verdicts, name, { isPublic, until: clock.now() + lastsMs }, MAX_REPOSITORIES)
  }
}
