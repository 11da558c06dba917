/** Chooses the entries of an archive that are sent. Tools list signatures beside an image, and a layout may hold many versions. */
import { fail } from '../../../system/errors.ts'
import { isArtifact, readManifest } from '../distribution/oci-manifest.ts'
import { shown } from './archive-faults.ts'
import type { Listed } from './listed-images.ts'

const MAX_SHOWN_NAMES = 10

/** The entries with a name or a tag. A name may be given without its registry and its folders, or by its tag alone. Errors: usage. */
export function pickedFrom(entries: readonly Listed[], pick: string): Listed[] {
  const isExact = ({ name, tag }: Listed): boolean => name === pick || (name === undefined && tag === pick)
  const isEnd = ({ name = '' }: Listed): boolean => name.endsWith(`/${pick}`) || name.endsWith(`:${pick}`)
  const picked = entries.filter(entries.some(isExact) ? isExact : isEnd)
  if (picked.length > 0) return picked
  const names = [...new Set(entries.flatMap(({ name, tag }) => name ?? tag ?? []))]
  const more = names.length > MAX_SHOWN_NAMES ? ` and ${names.length - MAX_SHOWN_NAMES} more` : ''
  const listed = names.slice(0, MAX_SHOWN_NAMES).map(shown).join(', ') + more
  throw fail('usage', { reason: `The source has no image ${shown(pick)}. It has ${listed || 'only unnamed ones'}.` })
}

/**
 * Leaves out the artifacts that only accompany the images: those without a name, and those with the name of an image. An artifact with a
 * name of its own stays, as a chart does, because a mirror can serve it.
 */
export function withoutCompanions(entries: readonly Listed[]): Listed[] {
  const images = new Set(entries.filter(({ manifest }) => 'lacking' in manifest || !isArtifact(readManifest(manifest.bytes))))
  if (images.size === 0) return [...entries]
  const names = new Set(Array.from(images, ({ name }) => name))
  return entries.filter((entry) => images.has(entry) || (entry.name !== undefined && !names.has(entry.name)))
}
