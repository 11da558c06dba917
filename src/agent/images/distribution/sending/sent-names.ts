/** Decides the names under which the images of an archive are sent. */
import { fail } from '../../../../system/errors.ts'
import { MAX_SENT_IMAGES, type SentImage } from '../../../deliveries/orders/rolling/steps.ts'
import type { ImageSet } from '../../archives/image-set.ts'
import { isImageId } from '../../archives/listed-images.ts'
import { formatImage, parseImage } from '../reference.ts'

/** One entry for each name, in its full form. `renamed` replaces the names of the only image. Errors: usage, image-name-invalid. */
export function namesOf(images: ImageSet['images'], renamed: string | undefined): SentImage[] {
  const digests = [...new Set(images.map(({ digest }) => digest))]
  if (renamed !== undefined && digests.length > 1) {
    const listed = images.flatMap(({ names, tags = [] }) => [...names, ...tags]).slice(0, 5)
    const choice = listed.length === 0 ? 'all unnamed.' : `${listed.join(', ')}. Choose one with PATH:${listed[0]}`
    throw fail('usage', { reason: `--as names one image, but the source has ${digests.length}: ${choice}` })
  }
  const named = new Map<string, string>()
  for (const { names, digest } of images)
    for (const name of renamed === undefined ? names : [renamed]) named.set(fullName(name, digest), digest)
  const unnamed = digests.find((digest) => !images.some((one) => one.digest === digest && (renamed ?? one.names[0]) !== undefined))
  if (unnamed !== undefined) {
    const tags = images.flatMap((image) => image.tags ?? []).slice(0, 5)
    const ofSeveral =
      tags.length === 0
        ? 'Save the images by their names, and not by their ids.'
        : `The source has the tags ${tags.join(', ')}. Send one at a time, with PATH:${tags[0]} --as NAME.`
    const advice = digests.length === 1 ? 'Give it one with --as NAME.' : ofSeveral
    throw fail('usage', { reason: `The image ${unnamed.slice(0, 19)} has no name in the source. ${advice}` })
  }
  if (named.size > MAX_SENT_IMAGES)
    throw fail('usage', { reason: `The source has ${named.size} names, and one delivery takes up to ${MAX_SENT_IMAGES}. Split it.` })
  return Array.from(named, ([name, digest]) => ({ name, digest }))
}

/** Warns of the images whose only name is their id, as Kubernetes lists them. An id reads as a tag of the repository `sha256`. */
export function warningsOfIds(images: ImageSet['images'], renamed: string | undefined): string[] {
  const [id] = renamed === undefined ? images.flatMap(({ names }) => names).filter(isImageId) : []
  if (id === undefined) return []
  return [`The source names an image only by its id, so it is sent as docker.io/library/${id}. Give it a name with --as NAME.`]
}

/** A name without a tag means `latest`, as in docker. One with only a digest gets the digest under which the image is sent. */
function fullName(text: string, digest: string): string {
  const image = parseImage(text)
  if (typeof image === 'string') throw fail('image-name-invalid', { name: text.slice(0, 300), reason: image })
  const { host, name, tag = image.digest === undefined ? 'latest' : undefined } = image
  return formatImage({ host, name, ...(tag === undefined ? { digest } : { tag }) })
}
