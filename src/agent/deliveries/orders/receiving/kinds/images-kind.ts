/** A delivery of images. Its content describes them. The fetch also brings their blobs, and the final step gives them their names. */
import type { SentImage } from '../../rolling/steps.ts'
import type { OrderContent } from '../order-content.ts'
import type { OrderKind } from '../order-kind.ts'
import { limitedHolderOf } from '../readable-versions.ts'
import { runHook } from './plain-kind.ts'

export function imagesKind(content: OrderContent, images: readonly SentImage[]): OrderKind {
  const { parts, record, signal } = content
  return {
    async fetch() {
      const { contentId } = await content.fetch()
      content.checkSigner(contentId)
      const { sends } = await parts.images()
      const { install, ...outcome } = await sends.fetch({
        contentId,
        images,
        load: record.steps?.load,
        allow: record.placing?.allow,
        given: { id: record.id, from: record.origin.name, rank: record.rank ?? 0 },
        priority: record.priority,
        holder: limitedHolderOf(record),
        signal,
        count: (counts) => content.report({ ...content.progress, ...counts, savedBytes: 0, multicastBytes: 0 }),
      })
      return {
        outcome,
        final: {
          place: { path: placeOfImages(images), roots: [] },
          async apply() {
            const loaded = await install()
            // The hook runs as part of this step, because the receiver has a separate hook step only for orders that record a written path.
            const hooked = record.steps?.hook === undefined ? {} : await runHook(content, placeOfImages(images), contentId)
            return { ...loaded, ...hooked }
          },
        },
      }
    },
  }
}

/** Images have no destination path. Their names stand in for it, so that orders for the same images compete with each other. */
export function placeOfImages(images: readonly SentImage[]): string {
  return images.map(({ name }) => name).join(' ')
}
