/**
 * Names of images, as the distribution specification and docker's grammar of references have them: `ghcr.io/team/app:1.2@sha256:…`.
 *
 * A registry is known by its host, with its port where one is named. Docker Hub has several hosts and is `docker.io` here.
 */
import type { Route } from './settings/registry-route.ts'

/** The place in a registry that holds the images of one name. */
export interface Repository {
  readonly host: string
  /** Without the host: `team/app`. */
  readonly name: string
  /** The upstreams for one request to the mirror. It holds secrets, so such a repository is never sent or stored. */
  readonly route?: Route
}

/** An image. Without tag and digest it stands for all images of the repository. */
export interface ImageName extends Repository {
  readonly tag?: string
  readonly digest?: string
}

export const DOCKER_HUB = 'docker.io'
const HUB_ALIASES = new Set([DOCKER_HUB, 'index.docker.io', 'registry-1.docker.io'])

const MAX_HOST = 260
const MAX_NAME = 255
const LABEL = '[a-z0-9](?:[a-z0-9-]*[a-z0-9])?'
const HOST = new RegExp(`^(?:\\[[0-9a-f:.]+\\]|${LABEL}(?:\\.${LABEL})*)(?::\\d{1,5})?$`)
const COMPONENT = '[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*'
const NAME = new RegExp(`^${COMPONENT}(?:/${COMPONENT})*$`)
const TAG = /^\w[\w.-]{0,127}$/
const DIGEST = /^(?:sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$/

/** The normalised host of a registry; undefined if the text is no host. */
export function registryHost(text: string): string | undefined {
  const host = text.toLowerCase()
  if (host.length > MAX_HOST || !HOST.test(host)) return undefined
  return HUB_ALIASES.has(host) ? DOCKER_HUB : host
}

export function isRepositoryName(text: string): boolean {
  return text.length <= MAX_NAME && NAME.test(text)
}

export function isTag(text: string): boolean {
  return TAG.test(text)
}

/** Whether a text is a digest of a kind that can be checked here. */
export function isDigest(text: string): boolean {
  return DIGEST.test(text)
}

/**
 * Splits a path that may begin with the host of its registry; undefined if it does not. Podman allows no colon in the middle of a name, so
 * `HOST_PORT` stands for `HOST:PORT`. But `studio_2019/app` is also a name at Docker Hub. It counts as one unless `hasHost` says that the
 * client always names its registry.
 */
export function splitHost(path: string, hasHost: boolean = false): Repository | undefined {
  const slash = path.indexOf('/')
  if (slash < 0) return undefined
  const written = path.slice(0, slash)
  const isNamespace = !hasHost && !/\.|^localhost_/i.test(written) && !path.includes('/', slash + 1)
  const first = isNamespace ? written : written.replace(/^(?<name>[a-z0-9.-]+)_(?<port>\d{2,5})$/i, '$<name>:$<port>')
  const host = /[.:]/.test(first) || first.toLowerCase() === 'localhost' ? registryHost(first) : undefined
  return host === undefined ? undefined : repositoryAt(host, path.slice(slash + 1))
}

/** A repository of a registry. Images of Docker Hub without a namespace are in `library`. */
export function repositoryAt(host: string, name: string): Repository {
  return { host, name: host === DOCKER_HUB && !name.includes('/') ? `library/${name}` : name }
}

/** The image of a repository that a tag or a digest names. */
export function imageAt({ host, name }: Repository, reference: string): ImageName {
  return isDigest(reference) ? { host, name, digest: reference } : { host, name, tag: reference }
}

/** Parses a reference as `docker pull` takes it. A returned string says what is wrong. */
export function parseImage(text: string, defaultHost: string = DOCKER_HUB): ImageName | string {
  const [, path = '', tag, digest] = /^(.*?)(?::([^/:@]+))?(?:@(.*))?$/s.exec(text.trim()) ?? []
  const repository = splitHost(path) ?? repositoryAt(defaultHost, path)
  if (!isRepositoryName(repository.name)) {
    return /[A-Z]/.test(repository.name) ? 'names are in lower case' : 'a name is made of lower-case letters, digits and . _ - /'
  }
  if (tag !== undefined && !isTag(tag)) return 'a tag has up to 128 letters, digits and . _ -'
  if (digest !== undefined && !isDigest(digest)) return 'a digest is sha256: with 64 hexadecimal digits, or sha512: with 128'
  return { ...repository, tag, digest }
}

/** `docker.io/library/nginx:1.27`. */
export function formatImage({ host, name, tag, digest }: ImageName): string {
  return `${host}/${name}${tag === undefined ? '' : `:${tag}`}${digest === undefined ? '' : `@${digest}`}`
}
