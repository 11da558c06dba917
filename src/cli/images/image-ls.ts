/** `polycast image ls`, `show` and `why`: the images that were pulled through a node. */
import type { ImageBlob, ImageInfo, ImageOrigins } from '../../agent/images/distribution/image-schemas.ts'
import type { Context } from '../client/context.ts'
import { formatBytes, formatDuration, formatRate, formatTable, formatTime, printable, formatFacts } from '../terminal/formatting.ts'

/** `image ls`. */
export async function listImages(context: Context): Promise<void> {
  const { images } = await context.api.json('GET /v1/images')

  const rows = images.map((image) => [
    image.name,
    image.platforms.join(','),
    formatBytes(image.totalBytes),
    hereText(image),
    originsText(image.from),
    formatTime(image.pulledAt),
  ])
  context.report({ images }, () => formatTable(['IMAGE', 'PLATFORM', '>SIZE', 'HERE', 'FROM', 'PULLED'], rows))
}

/** `image show`. */
export async function showImage(context: Context, reference: string): Promise<void> {
  const image = await context.api.json('GET /v1/images/{ref}', { path: { ref: reference } })
  const facts = formatFacts([
    ['image', image.name],
    ['digest', image.digest],
    ['kind', image.mediaType],
    ['platform', image.platforms.join(', ') || 'none told'],
    ['size', `${formatBytes(image.totalBytes)} (${image.totalBytes} bytes)`],
    ['here', hereText(image)],
    ['came from', originsText(image.from)],
    ['pulled', formatTime(image.pulledAt)],
    ...(image.sentBy ? [['sent', `by ${image.sentBy.origin}, in the delivery ${image.sentBy.delivery}`] as const] : []),
  ])
  const blobs = image.blobs.map((blob) => [blob.digest, formatBytes(blob.totalBytes), blob.isHere ? 'here' : '', blob.mediaType])
  context.report(image, () => `${facts}\n${formatTable(['BLOB', '>SIZE', 'HERE', 'KIND'], blobs)}`)
}

/** `image why`: explains all blobs of an image, or the one blob that a digest names. */
export async function explainImage(context: Context, reference: string): Promise<void> {
  const image = await context.api.json('GET /v1/images/{ref}', { path: { ref: reference } })
  const digits = reference.replace(/^sha\d+:/, '')
  const named = image.blobs.filter(({ digest }) => digits.length >= 8 && digest.split(':')[1]?.startsWith(digits) === true)
  const blobs = named.length > 0 ? named : image.blobs

  const rows = blobs.map((blob) => [
    blob.digest.slice(0, 19),
    formatBytes(blob.totalBytes),
    blob.given === undefined ? 'not asked for yet' : originsText(blob.given.from),
    ...timesOf(blob),
  ])
  const table = formatTable(['BLOB', '>SIZE', 'FROM', '>WAITED', '>TOOK', '>RATE'], rows)
  context.report({ ...image, blobs }, () => `${printable(image.name)}\n${table}${limitText(blobs)}`)
}

function hereText({ haveBytes, totalBytes, isPinned, sentBy }: ImageInfo): string {
  const share = haveBytes >= totalBytes ? 'all' : haveBytes === 0 ? 'nothing' : `${Math.floor((100 * haveBytes) / totalBytes)} %`
  return sentBy ? `${share}, sent` : isPinned ? `${share}, pinned` : share
}

const PLACES: Readonly<Record<keyof ImageOrigins, string>> = {
  registry: 'registry',
  peers: 'other nodes',
  difference: 'older layer and difference',
  disk: 'own disk',
}

/** Formats where the bytes came from, such as `other nodes 51.2 MiB, registry 1.0 KiB`. A single place is shown without a size. */
function originsText(origins: ImageOrigins): string {
  const found = (Object.keys(PLACES) as (keyof ImageOrigins)[]).filter((place) => origins[place] > 0)
  const [only] = found
  if (only === undefined) return 'nowhere yet'
  if (found.length === 1) return PLACES[only]
  return found
    .toSorted((a, b) => origins[b] - origins[a])
    .map((place) => `${PLACES[place]} ${formatBytes(origins[place])}`)
    .join(', ')
}

function timesOf({ given, totalBytes }: ImageBlob): string[] {
  if (given === undefined) return ['', '', '']
  return [formatDuration(given.firstMs), formatDuration(given.totalMs), formatRate(totalBytes, given.totalMs)]
}

/** Names the blob that a pull waited for longest, and the cause. */
function limitText(blobs: readonly ImageBlob[]): string {
  const [slowest] = blobs.filter(({ given }) => given !== undefined).toSorted((a, b) => b.given!.totalMs - a.given!.totalMs)
  if (slowest?.given === undefined) return ''
  const { firstMs, totalMs, from } = slowest.given
  const what = firstMs > totalMs / 2 ? 'until its first byte was there' : 'for its bytes, or for the engine to take them'
  return `The slowest was ${slowest.digest.slice(0, 19)}, from ${originsText(from)}: most of ${formatDuration(totalMs)} was spent waiting ${what}.\n`
}
