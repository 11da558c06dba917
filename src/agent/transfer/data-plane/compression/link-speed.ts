/**
 * Tells whether a link is slower than the codec (docs/specs/21-compression.md §2). Acknowledgements alone cannot tell, because they are
 * also late when either end is short of CPU. So the kernel's delivery rate counts too, which measures only the network.
 */
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'
import type { Link } from '../links/link.ts'
import type { LinkRate } from '../plane-types.ts'
import { CODEC_BYTES_PER_SEC } from './compressor.ts'

interface MeasuredLink extends Pick<Link, 'name' | 'acknowledgedBytes' | 'busyMs' | 'pathMs' | 'deliveryBytesPerSec'> {
  readonly window: { readonly arrivedBytes: number }
}

/** A sample is taken each time this many more bytes have arrived. */
const SAMPLE_BYTES = 32 * 1024
/** Each sample moves the verdict by one step. With this many steps to each side, one burst or one pause does not turn it. */
const STEPS = 3
/** Until its first sample, a link with a longer round trip counts as slow. */
const FAR_MS = 2

export class LinkSpeed {
  readonly #link: MeasuredLink
  readonly #isLikelySlow: boolean
  #last = { arrivedBytes: 0, acknowledgedBytes: 0, busyMs: 0 }
  /** Above 0 the link is slow. */
  #verdict = 0

  /** `earlier` are the rates of this node's last transfers. */
  constructor(link: MeasuredLink, earlier: readonly LinkRate[]) {
    this.#link = link
    const wasSlow = earlier.some(({ member, bytesPerSec }) => member === link.name && bytesPerSec < QUICK_BYTES_PER_SEC)
    this.#isLikelySlow = wasSlow || (link.pathMs ?? 0) >= FAR_MS
  }

  /** `areOthersSlow` counts until the first sample. */
  isSlow(areOthersSlow: boolean): boolean {
    const { acknowledgedBytes, busyMs } = this.#link
    const { arrivedBytes } = this.#link.window
    if (arrivedBytes - this.#last.arrivedBytes >= SAMPLE_BYTES) {
      const bytesPerSec = (1000 * (acknowledgedBytes - this.#last.acknowledgedBytes)) / Math.max(1, busyMs - this.#last.busyMs)
      const isQuick = bytesPerSec > CODEC_BYTES_PER_SEC || (this.#link.deliveryBytesPerSec ?? 0) > CODEC_BYTES_PER_SEC
      if (process.env['ZD']) (process as any)._rawDebug(`ZD ${(bytesPerSec / 1e6).toFixed(1)} ${((this.#link.deliveryBytesPerSec ?? 0) / 1e6).toFixed(1)} ${this.#verdict}`)
      this.#verdict = Math.max(1 - STEPS, Math.min(STEPS, this.#verdict + (isQuick ? -1 : 1)))
      this.#last = { arrivedBytes, acknowledgedBytes, busyMs }
    }
    return this.#last.arrivedBytes === 0 ? areOthersSlow || this.#isLikelySlow : this.#verdict > 0
  }
}
