/** Turns an order to send the images of an archive into one for the content that describes them. */
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { someNames } from '../../../../core/lib/quantities.ts'
import { fail } from '../../../../system/errors.ts'
import { withoutHeaders, type SourceName } from '../../contents/source-name.ts'
import { sourceText } from '../getting/get-run.ts'
import type { ImageKind } from '../image-kind.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { SendOrder } from '../order-requests.ts'
import type { SentImage } from '../rolling/steps.ts'

interface PackedOrder {
  readonly source: Extract<SourceName, { kind: 'id' }>
  readonly images: readonly SentImage[]
  readonly fields: Pick<OrderRecord, 'name' | 'archive' | 'expectedBytes'>
}

/** The fields that an order for images must not have. They apply to files, or to a content that has a single swarm. */
const NOT_FOR_IMAGES = ['dest', 'placing', 'release', 'dryRun', 'rateBytesPerSec', 'compress'] as const

/** Errors: usage. */
export function checkImageOrder(order: SendOrder): void {
  const wrong = order.asImage && NOT_FOR_IMAGES.find((field) => order[field] !== undefined)
  if (wrong !== undefined) throw fail('usage', { reason: `An order for images cannot have the field ${wrong}.` })
}

/** Errors: usage, image-unreachable, image-unfit, those of `ImageSends.pack`. */
export async function packImages(
  parts: { readonly images: () => Promise<ImageKind> },
  source: SourceName,
  order: SendOrder,
  signal: AbortSignal,
): Promise<PackedOrder> {
  const { name, pick, load } = order.asImage ?? {}
  const { contentId, images, bytes, artifacts, edited, ...packed } = await (await parts.images()).sends.pack({ source, name, pick }, signal)
  if (edited !== undefined && !allows(order, 'image-unfit'))
    throw fail('image-unfit', { reason: edited.replace(/\.$/, ''), variant: 'edited' })
  // podman names its own builds like this.
  const local = load === undefined ? images.find((image) => image.name.startsWith('localhost/')) : undefined
  if (local !== undefined && !allows(order, 'image-unreachable')) throw fail('image-unreachable', { name: local.name })
  const isPartlyLoaded = load !== undefined && artifacts.length > 0 && artifacts.length < images.length
  const warnings = [...packed.warnings, ...(isPartlyLoaded ? [`Not loaded, because they are not images: ${someNames(artifacts)}.`] : [])]
  const untagged = load && images.find((image) => image.name.includes('@'))
  if (untagged !== undefined) {
    const isAlone = images.every(({ digest }) => digest === untagged.digest)
    const advice = isAlone ? 'Give it one with --as NAME:TAG.' : 'Save the images by their tags, or send them to agents without --load.'
    throw fail('usage', { reason: `An engine loads an image under a tag, and ${untagged.name} has none. ${advice}` })
  }
  return {
    source: { kind: 'id', id: contentId },
    images,
    fields: {
      name: images.length === 1 ? images[0]!.name : `${images[0]!.name} and ${images.length - 1} more`,
      archive: {
        source: sourceText({ source: withoutHeaders(source) }),
        name: name || undefined,
        pick: pick || undefined,
        warnings: warnings.length > 0 ? warnings : undefined,
      },
      expectedBytes: bytes,
    },
  }
}
