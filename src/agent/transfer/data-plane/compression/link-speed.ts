/**
 * Tells whether a link is slower than the codec (docs/specs/21-compression.md §2). Acknowledgements alone cannot tell, because they are
 * also late when either end is short of CPU. So most of the wait must be time in which the kernel had bytes under way.
 */
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'
import type { Link } from '../links/link.ts'
import type { LinkRate } from '../plane-types.ts'
import { CODEC_BYTES_PER_SEC } from './compressor.ts'

interface MeasuredLink extends Pick<Link, 'name' | 'acknowledgedBytes' | 'busyMs' | 'pathMs' | 'deliveryBytesPerSec'> {
  readonly window: { readonly arrivedBytes: number }
}

/** For each connection of a link and its lanes: the time in which the kernel has had bytes under way, ms, if it tells. */
export type KernelTimes = () => ReadonlyMap<object, number | undefined>

/** A period lasts until the link has been busy for this long, and has carried `MIN_BYTES`. */
const PERIOD_MS = 200
const MIN_BYTES = 32 * 1024
/** The least share of a period that a slow link spends in the network. Where the cores are the limit it is about a quarter. */
const NETWORK_SHARE = { entering: 2 / 3, staying: 1 / 2 } as const
/** A link below this rate is slow even while the cores are busy too. The codec costs little at such a rate. */
const THIN_BYTES_PER_SEC = 6_000_000
/** Until any bytes have arrived, a link with a longer round trip counts as slow. */
const FAR_MS = 2

export class LinkSpeed {
  readonly #link: MeasuredLink
  readonly #isLikelySlow: boolean
  /** The totals at the start of the period. */
  #start: { readonly bytes: number; readonly busyMs: number; readonly kernelMs: ReturnType<KernelTimes> }
  /** Undefined during the first period. */
  #isSlow: boolean | undefined
  /** The kernel's delivery rate, read until it is quick. It decides in the first period only, because bursts make it too high. */
  #firstBytesPerSec: number | undefined

  /** `earlier` are the rates of this node's last transfers. */
  constructor(link: MeasuredLink, earlier: readonly LinkRate[], kernelTimes: KernelTimes) {
    this.#link = link
    this.#start = { bytes: link.acknowledgedBytes, busyMs: link.busyMs, kernelMs: kernelTimes() }
    const wasSlow = earlier.some(({ member, bytesPerSec }) => member === link.name && bytesPerSec < QUICK_BYTES_PER_SEC)
    this.#isLikelySlow = wasSlow || (link.pathMs ?? 0) >= FAR_MS
  }

  /** `areOthersSlow` counts until anything is known of this link. */
  isSlow(areOthersSlow: boolean, kernelTimes: KernelTimes): boolean {
    const link = this.#link
    if (link.busyMs - this.#start.busyMs >= PERIOD_MS && link.acknowledgedBytes - this.#start.bytes >= MIN_BYTES) this.#judge(kernelTimes())
    if (this.#isSlow !== undefined) return this.#isSlow
    if (link.window.arrivedBytes >= MIN_BYTES && (this.#firstBytesPerSec ?? 0) < QUICK_BYTES_PER_SEC)
      this.#firstBytesPerSec = link.deliveryBytesPerSec
    return this.#firstBytesPerSec === undefined ? areOthersSlow || this.#isLikelySlow : this.#firstBytesPerSec < QUICK_BYTES_PER_SEC
  }

  #judge(kernelMs: ReturnType<KernelTimes>): void {
    const { acknowledgedBytes: bytes, busyMs } = this.#link
    const start = this.#start
    const longestMs = Math.max(...[...kernelMs].map(([connection, ms = Infinity]) => ms - (start.kernelMs.get(connection) ?? 0)))
    const share = Math.min(1, longestMs / (busyMs - start.busyMs))
    const bytesPerSec = (1000 * (bytes - start.bytes)) / (share * (busyMs - start.busyMs))
    const isLimit = share >= (this.#isSlow === true ? NETWORK_SHARE.staying : NETWORK_SHARE.entering)
    this.#isSlow = bytesPerSec < (isLimit ? CODEC_BYTES_PER_SEC : THIN_BYTES_PER_SEC)
    this.#start = { bytes, busyMs, kernelMs }
  }
}
