/** A route is the result of all settings for one repository: the upstreams that are asked for it, and how. */
import type { SourceTls } from '../../../transfer/sources/source-tls.ts'
import type { Login } from '../registry/credential.ts'

/** The API of one registry or mirror. */
export interface Endpoint {
  /** Without a slash at its end: `https://harbor.example.com/v2`. */
  readonly root: string
  /** The value of `?ns=`. */
  readonly namespace?: string
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly tls?: SourceTls
  /** A member has chosen the host, so it and its redirects may lead only to public addresses and to the hosts of this list. */
  readonly memberSources?: string
}

export interface Upstream {
  readonly endpoint: Endpoint
  /** The repository as it is named there. */
  readonly repository: { readonly host: string; readonly name: string }
  readonly capabilities: readonly ('pull' | 'resolve')[]
  /** Whether a client's credential may go there. */
  readonly takesCredentials: boolean
  /** The agent's own login, which takes the place of anonymous access. */
  readonly login?: Login
  /** Whether the operator has chosen its host. Otherwise the client has, by the name of its image. */
  readonly isNamed: boolean
}

export interface Route {
  /** Routes with the same id give the same answers, on any node. It is empty for the registry itself without any settings. */
  readonly id: string
  /** As `id`, but of the places alone. A seed may ask them with a login and certificates that its members lack. */
  readonly placesId: string
  readonly upstreams: readonly Upstream[]
  readonly isViaSeeds: boolean
  /** Whether the registry is a well-known one, or is named in an option or in a key of the settings other than `*`. */
  readonly isNamed: boolean
  /** Whether every member may have the images that the agent's own credentials open. */
  readonly isShared: boolean
  /** Set on the result of `forGuest`. */
  readonly isForGuest: boolean
  /** This route for a client that may not use the agent's own credentials. It has another id if that can change an answer. */
  forGuest(): Route
}

/** Whether the agent shows an upstream a credential of its own. Any header may be one. */
export function hasCredentials({ login, endpoint }: Upstream): boolean {
  return login !== undefined || endpoint.tls?.client !== undefined || Object.keys(endpoint.headers).length > 0
}

export function withoutCredentials(upstream: Upstream): Upstream {
  if (!hasCredentials(upstream)) return upstream
  const { tls } = upstream.endpoint
  return { ...upstream, login: undefined, endpoint: { ...upstream.endpoint, headers: {}, tls: tls && { ...tls, client: undefined } } }
}
