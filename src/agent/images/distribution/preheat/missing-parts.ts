/** Says which part of an image is missing, and which places were asked for it. */
import { fail } from '../../../../system/errors.ts'
import type { Descriptor } from '../oci-manifest.ts'
import { formatImage, imageAt, isDigest, type Repository } from '../reference.ts'
import { unlessRefused, type ImageAccess, type Refusal } from '../resolving/image-access.ts'

/** The thing that a registry was asked for. */
export interface Sought {
  readonly repository: Repository
  /** A tag, or the digest of a manifest. */
  readonly reference: string
  /** The manifest's entry, if an index lists it. */
  readonly entry?: Descriptor
}

/** As `unlessRefused`, with a fuller message for image-not-found. */
export function unlessMissing<T extends object>(access: ImageAccess, { repository, reference, entry }: Sought, result: T | Refusal): T {
  const image = imageAt(repository, reference)
  if (!('refusal' in result) || result.refusal.status !== 404) return unlessRefused(image, result)
  const role = entry?.isAttestation === true ? ' as an attestation (unknown/unknown)' : entry?.platform && ` for ${entry.platform}`
  const listed = entry === undefined ? '' : `, though the index lists this manifest${role ?? ''}`
  throw fail('image-not-found', { name: formatImage(image), where: `at ${placesAsked(access, repository, reference)}${listed}` })
}

function placesAsked(access: ImageAccess, repository: Repository, reference: string): string {
  const { upstreams } = access.routeOf(repository)
  const asked = upstreams.filter(({ capabilities }) => capabilities.includes(isDigest(reference) ? 'pull' : 'resolve'))
  const own = formatImage(repository)
  const places = new Set(asked.map((upstream) => formatImage(upstream.repository)))
  const named = [...places].map((place) => (place === own ? 'its registry' : place)).join(' or ')
  return places.has(own) ? named : `${named} (by the settings of registries, ${repository.host} itself is not asked for this name)`
}
