/**
 * Limits the room that contents of container images take. They are a cache of the registries. So they are evicted first when the disk fills
 * up, for any reason, and when they exceed the option image-quota.
 *
 * kubelet looks at the whole disk, regardless of who fills it. At 85 % it removes the images of its node, and soon after that it evicts
 * pods. So contents of images are evicted before the disk is 80 % full. eviction-order.ts decides which ones.
 */
import { BusyInterval } from '../../../../system/time/busy-interval.ts'
import type { Evictable, EvictionOrder } from './eviction-order.ts'
import type { DiskSpace } from './free-space.ts'

/** This share of the disk stays free, counted as kubelet counts it. */
export const FREE_SHARE = 0.2
/** How often the disk is checked while there are contents of images. Unpacking a large image fills some GB in this time. */
export const LOOK_MS = 10_000

export interface ImageRoomOptions<Content extends Evictable> {
  readonly order: EvictionOrder<Content>
  readonly contents: () => Iterable<Content>
  readonly disk: () => Promise<DiskSpace>
  readonly expiredBefore: () => number
  readonly evict: (content: Content) => Promise<void>
  /** Called with each error. The eviction is retried later. */
  readonly failed: (error: unknown) => void
}

/** Bytes that contents of images have to give back. `quota` is bytes, or up to 1 a share of the disk; 0 is none. */
export function excessBytes(imageBytes: number, quota: number, { sizeBytes, freeBytes }: DiskSpace): number {
  const isKnown = sizeBytes !== Infinity
  const overDisk = isKnown ? FREE_SHARE * sizeBytes - freeBytes : 0
  const limit = quota > 1 ? quota : quota > 0 && isKnown ? quota * sizeBytes : Infinity
  return Math.max(0, overDisk, imageBytes - limit)
}

/** Whether a content is here for images alone: no delivery has written it to a path. */
export function isOfImages({ image, laterVersions }: Evictable): boolean {
  return image !== undefined && laterVersions === undefined
}

export class ImageRoom<Content extends Evictable> {
  readonly #options: ImageRoomOptions<Content>
  readonly #looks: BusyInterval
  #quota: number
  #looking: Promise<void> | undefined
  /** Something has changed since the look that runs began. */
  #isStale = false

  constructor(options: ImageRoomOptions<Content>, quota: number) {
    this.#options = options
    this.#quota = quota
    this.#looks = new BusyInterval(() => void this.look(), { everyMs: LOOK_MS, isBusy: () => this.usedBytes > 0 })
  }

  /** Bytes of disk that contents of images take, or will need. */
  get usedBytes(): number {
    let bytes = 0
    for (const content of this.#options.contents()) if (isOfImages(content)) bytes += content.reservedBytes
    return bytes
  }

  /** Whether any of them could be evicted. */
  get canEvict(): boolean {
    return this.#options.order.chooseOf(isOfImages, { bytes: 1, expiredBefore: 0 }).length > 0
  }

  setQuota(quota: number): Promise<void> {
    this.#quota = quota
    return this.look()
  }

  /** Evicts the excess, and repeats that periodically while there are contents of images. Never rejects. */
  look(): Promise<void> {
    this.#isStale = true
    this.#looking ??= this.#look().finally(() => {
      this.#looking = undefined
    })
    return this.#looking
  }

  async close(): Promise<void> {
    this.#looks.stop()
    await this.#looking
    this.#looks.stop()
  }

  async #look(): Promise<void> {
    const { order, disk, expiredBefore, evict, failed } = this.#options
    try {
      while (this.#isStale) {
        this.#isStale = false
        const { usedBytes } = this
        if (usedBytes === 0) return
        const bytes = excessBytes(usedBytes, this.#quota, await disk())
        await Promise.all(order.chooseOf(isOfImages, { bytes, expiredBefore: expiredBefore() }).map(evict))
      }
      this.#looks.wake()
    } catch (error) {
      this.#looks.wake()
      failed(error)
    }
  }
}
