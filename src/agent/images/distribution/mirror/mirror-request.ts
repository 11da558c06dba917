/**
 * Parses a request to the mirror into a path of the distribution specification and the registry that it is meant for.
 *
 * Clients name the registry in four ways:
 *  - containerd and docker 29 use `?ns=HOST`.
 *  - podman, and users who name images by the mirror's address, use the first part of the name.
 *  - Clients that use the mirror as an HTTP proxy use the target of the request.
 *  - docker names none for Docker Hub.
 */
import { fail } from '../../../../system/errors.ts'
import { decodePercent } from '../../../transfer/sources/location.ts'
import { isDigest, isRepositoryName, isTag, registryHost, repositoryAt, splitHost, type Repository } from '../reference.ts'
import type { Naming } from '../settings/route-choice.ts'

interface Named {
  readonly repository: Repository
  readonly naming: Naming
}

/** A parsed request below `/v2/`. */
export type MirrorRequest =
  | { readonly kind: 'ping' }
  | (Named & { readonly kind: 'manifest'; readonly reference: string })
  | (Named & { readonly kind: 'blob'; readonly digest: string })
  /** Lists that the registry itself gives: `tags/list?n=10`, `referrers/sha256:…`. */
  | (Named & { readonly kind: 'tags' | 'referrers'; readonly path: string; readonly query: URLSearchParams })

export interface RequestTarget {
  /** The target as it was sent: a path, or a whole URL in a proxy request. */
  readonly target: string
  /** The mirror's own addresses, `host:port`. Clients may name one as the registry; that is ignored. */
  readonly ownHosts: readonly string[]
  /** The registry for requests that name none. */
  readonly defaultHost: string
  /** Whether the client is podman, CRI-O or another one that always puts the registry into the name. */
  readonly hasHost?: boolean
}

const MAX_TARGET = 8192

/** Errors: image-name-invalid, mirror-unsupported, image-not-found. */
export function readRequest({ target, ownHosts, defaultHost, hasHost = false }: RequestTarget): MirrorRequest {
  const url = target.length > MAX_TARGET ? null : URL.parse(target, 'http://mirror.invalid')
  if (url === null) throw unsupported('the target of the request is no URL')
  // No name has a percent sign, so a path that cannot be decoded is refused as an invalid name.
  const path = decodePercent(url.pathname)
  if (path === '/v2/' || path === '/v2') return { kind: 'ping' }
  const [, name = '', kind, reference = ''] = /^\/v2\/(.+)\/(manifests|blobs|tags|referrers)\/([^/]+)$/.exec(path) ?? []
  if (kind === undefined) {
    throw unsupported(path.startsWith('/v2/') ? 'it serves only manifests, blobs, tags and referrers' : 'it serves only paths below /v2/')
  }
  const host = [url.host, url.searchParams.get('ns') ?? ''].find(
    (one) => one !== '' && one !== 'mirror.invalid' && !ownHosts.includes(one.toLowerCase()),
  )
  url.searchParams.delete('ns')
  const repository = repositoryOf(name, host, defaultHost, hasHost)
  const isInPath = host === undefined && splitHost(name, hasHost) !== undefined
  const named = { repository, naming: isInPath ? 'path' : host === undefined || host === url.host ? 'none' : 'query' } as const
  switch (kind) {
    case 'manifests':
      if (isDigest(reference) || isTag(reference)) return { kind: 'manifest', ...named, reference }
      throw fail('image-name-invalid', { name: reference.slice(0, 200), reason: 'it is neither a tag nor a digest of sha256 or sha512' })
    case 'tags':
      if (reference === 'list') return { kind: 'tags', ...named, path: 'tags/list', query: url.searchParams }
      throw unsupported('below tags/ there is only tags/list')
    default:
      if (!isDigest(reference))
        throw fail('image-name-invalid', { name: reference.slice(0, 200), reason: 'it is not a sha256 or sha512 digest' })
      if (kind === 'blobs') return { kind: 'blob', ...named, digest: reference }
      return { kind: 'referrers', ...named, path: `referrers/${reference}`, query: url.searchParams }
  }
}

function repositoryOf(name: string, given: string | undefined, defaultHost: string, hasHost: boolean): Repository {
  const host = given === undefined ? undefined : registryHost(given)
  if (given !== undefined && host === undefined) {
    throw fail('image-name-invalid', { name: given.slice(0, 200), reason: 'it is not a registry of the form HOST or HOST:PORT' })
  }
  const repository = host === undefined ? (splitHost(name, hasHost) ?? repositoryAt(defaultHost, name)) : repositoryAt(host, name)
  if (isRepositoryName(repository.name)) return repository
  throw fail('image-name-invalid', { name: name.slice(0, 200), reason: 'a name may have only lower-case letters, digits and . _ - /' })
}

function unsupported(reason: string): Error {
  return fail('mirror-unsupported', { reason })
}
