/** An image pull: it fetches the blobs of an image into the store, and has no final step. */
import { coordinatorOf } from '../../../../../core/delivery/receiver/receiver-ledger.ts'
import type { OrderedImage } from '../../image-kind.ts'
import type { OrderContent } from '../order-content.ts'
import type { OrderKind } from '../order-kind.ts'

export function pullKind(content: OrderContent, image: OrderedImage): OrderKind {
  const { parts, record, signal } = content
  return {
    async fetch() {
      const images = await parts.images()
      await images.fetch({
        id: record.id,
        // A pull may be resumed long after its offer, so the time since then is added to the age of the registry's answer.
        image: { ...image, ageMs: image.ageMs + Math.max(0, parts.time.now() - record.receivedAt) },
        priority: record.priority,
        progressMs: record.progressMs,
        coordinator: () => coordinatorOf(record),
        signal,
        count: (counts) => (content.progress = { ...content.progress, ...counts }),
      })
      return {}
    },
  }
}
