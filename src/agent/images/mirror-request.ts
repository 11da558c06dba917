/**
 * What a client of the mirror asks for: one path of the distribution specification, of one registry.
 *
 * Which registry that is, clients say in four ways: containerd and docker 29 by `?ns=HOST`, podman and who names images by the mirror's address by the
 * first part of the name, clients that take the mirror for an HTTP proxy by the target of the request, and docker for Docker Hub not at all.
 */
import { fail } from '../errors.ts'
import { isDigest, isRepositoryName, isTag, registryHost, repositoryAt, splitHost, type Repository } from './reference.ts'

/** What is asked for, below `/v2/`. */
export type MirrorRequest =
  | { readonly kind: 'ping' }
  | { readonly kind: 'manifest'; readonly repository: Repository; readonly reference: string }
  | { readonly kind: 'blob'; readonly repository: Repository; readonly digest: string }
  /** Lists that the registry itself gives: `tags/list?n=10`, `referrers/sha256:…`. */
  | { readonly kind: 'tags' | 'referrers'; readonly repository: Repository; readonly path: string; readonly query: URLSearchParams }

export interface RequestTarget {
  /** As it came: a path, or the whole URL that a proxy is given. */
  readonly target: string
  /** Where this mirror listens, `host:port`: no registry, though clients may take it for one. */
  readonly ownHosts: readonly string[]
  /** The registry of those who name none. */
  readonly defaultHost: string
}

const MAX_TARGET = 8192

/** Errors: image-name-invalid, mirror-unsupported, image-not-found. */
export function readRequest({ target, ownHosts, defaultHost }: RequestTarget): MirrorRequest {
  const url = target.length > MAX_TARGET ? null : URL.parse(target, 'http://mirror.invalid')
  if (url === null) throw unsupported('the target of the request is no URL')
  const path = decoded(url.pathname)
  if (path === '/v2/' || path === '/v2') return { kind: 'ping' }
  const [, name = '', kind, reference = ''] = /^\/v2\/(.+)\/(manifests|blobs|tags|referrers)\/([^/]+)$/.exec(path) ?? []
  if (kind === undefined) {
    throw unsupported(
      path.startsWith('/v2/') ? 'it gives manifests, blobs, tags and referrers alone' : 'it knows nothing but paths below /v2/',
    )
  }
  const host = [url.host, url.searchParams.get('ns') ?? ''].find(
    (one) => one !== '' && one !== 'mirror.invalid' && !ownHosts.includes(one.toLowerCase()),
  )
  url.searchParams.delete('ns')
  const repository = repositoryOf(name, host, defaultHost)
  switch (kind) {
    case 'manifests':
      if (isDigest(reference) || isTag(reference)) return { kind: 'manifest', repository, reference }
      throw fail('image-name-invalid', { name: reference.slice(0, 200), reason: 'it is neither a tag nor a digest of sha256 or sha512' })
    case 'tags':
      if (reference === 'list') return { kind: 'tags', repository, path: 'tags/list', query: url.searchParams }
      throw unsupported('of tags there is only the list')
    default:
      if (!isDigest(reference))
        throw fail('image-name-invalid', { name: reference.slice(0, 200), reason: 'it is no digest of sha256 or sha512' })
      if (kind === 'blobs') return { kind: 'blob', repository, digest: reference }
      return { kind: 'referrers', repository, path: `referrers/${reference}`, query: url.searchParams }
  }
}

function repositoryOf(name: string, given: string | undefined, defaultHost: string): Repository {
  const host = given === undefined ? undefined : registryHost(given)
  if (given !== undefined && host === undefined) {
    throw fail('image-name-invalid', { name: given.slice(0, 200), reason: 'it is no registry, HOST or HOST:PORT' })
  }
  const repository = host === undefined ? (splitHost(name) ?? repositoryAt(defaultHost, name)) : repositoryAt(host, name)
  if (isRepositoryName(repository.name)) return repository
  throw fail('image-name-invalid', { name: name.slice(0, 200), reason: 'names have lower-case letters, digits and . _ - / alone' })
}

function decoded(path: string): string {
  try {
    return decodeURIComponent(path)
  } catch {
    return path // no name has a percent sign: it is refused as such
  }
}

function unsupported(reason: string): Error {
  return fail('mirror-unsupported', { reason })
}
