/**
 * A stored content as the swarm's machines see it: its manifest, by the id that this swarm goes by.
 *
 * A swarm by growing id hands out header, signed segments and the seal; a swarm by content id hands out root and pages. Both
 * may be about the same stored content at the same time.
 */
import { isWireError, type Manifest, type WireError } from '../../../../core/content/index.ts'
import { CHUNKS_PER_PAGE, LIVE_MEDIA_TYPE } from '../../../../core/content/limits.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import type { ContentView, ManifestParts } from '../../../../core/swarm/content-view.ts'
import type { ManifestPart } from '../../../../core/swarm/frames.ts'
import { runChunksFor, strideRunsFor } from '../../../../core/swarm/geometry.ts'
import { lowerMedian } from '../../../../core/multicast/choice/rate-window.ts'
import type { LinkRate } from '../plane-types.ts'

/** The origin's estimate of its swarm, which decides the length of runs. */
export interface ExpectedSwarm {
  readonly peers: number
  readonly bytesPerSec: number
}

/** With so few peers, long runs cost little on slow links too. So links without a measured rate count as 200 Mbit/s. */
const MAX_UNMEASURED_PEERS = 4
const UNMEASURED_BYTES_PER_SEC = 25_000_000
/** The rates of shorter transfers are left out, because they end before a link has reached its rate. */
const MIN_RATED_BYTES = 4 * 1024 * 1024

export function expectSwarm(peers: number, rates: readonly LinkRate[], limitBytesPerSec: number): ExpectedSwarm {
  const rated = rates.flatMap(({ bytes, bytesPerSec }) => (bytes < MIN_RATED_BYTES ? [] : [bytesPerSec]))
  const usualBytesPerSec = rated.length > 0 ? lowerMedian(rated) : peers <= MAX_UNMEASURED_PEERS ? UNMEASURED_BYTES_PER_SEC : 0
  return { peers, bytesPerSec: Math.min(limitBytesPerSec, usualBytesPerSec) }
}

export class ManifestView implements ContentView {
  readonly manifest: Manifest
  readonly #isByContentId: boolean
  /** Called when parts from another node have extended the manifest. */
  readonly #grew: () => void
  readonly #swarm: ExpectedSwarm | undefined

  constructor(manifest: Manifest, swarmId: Uint8Array, grew: () => void, swarm?: ExpectedSwarm) {
    this.manifest = manifest
    this.#swarm = swarm
    this.#grew = grew
    const contentId = manifest.contentId()
    this.#isByContentId = contentId !== undefined && equalBytes(contentId, swarmId)
  }

  get knownChunks(): number {
    return this.manifest.knownChunks
  }

  get isComplete(): boolean {
    return this.manifest.isComplete
  }

  get isLive(): boolean {
    return this.manifest.mediaType === LIVE_MEDIA_TYPE
  }

  get runChunks(): number {
    if (this.isLive) return 1
    return runChunksFor(this.manifest.expectedBytes, this.manifest.averageBytes, this.#swarm?.peers, this.#swarm?.bytesPerSec)
  }

  get strideRuns(): number {
    return this.isLive ? 1 : strideRunsFor(this.manifest.expectedBytes, this.runChunks * this.manifest.averageBytes, this.#swarm?.peers)
  }

  rangeBytes(first: number, count: number): number {
    return this.manifest.rangeBytes(first, count)
  }

  verify(first: number, count: number, payload: Uint8Array): number {
    return this.manifest.firstWrong(first, count, payload)
  }

  acceptManifest(part: ManifestPart): WireError | undefined {
    const before = this.manifest.knownChunks
    const wasGrowing = this.manifest.isGrowing
    const result = this.#accept(part)
    if (this.manifest.knownChunks !== before || this.manifest.isGrowing !== wasGrowing) this.#grew()
    return isWireError(result) ? result : undefined
  }

  #accept(part: ManifestPart): WireError | number | undefined {
    switch (part.kind) {
      case 'segment':
        return this.manifest.addSegment(part.bytes)
      case 'page':
        return this.manifest.addPage(part.index, part.bytes)
      case 'seal':
        return this.manifest.seal(part.bytes)
      case 'header':
      case 'root':
        // Known before the swarm was joined: the ticket carries it, or a call brought it.
        return undefined
    }
  }

  manifestParts(fromChunk: number, hasHead: boolean, hasSeal: boolean): ManifestParts {
    const parts: ManifestPart[] = []
    const seal = this.#isByContentId ? undefined : this.manifest.sealBytes()
    const isSealNew = seal !== undefined && !hasSeal
    if (isSealNew) parts.push({ kind: 'seal', index: 0, bytes: seal })
    let next = fromChunk
    if (fromChunk < this.manifest.knownChunks) {
      const segment = this.#isByContentId ? undefined : this.manifest.signedFrom(fromChunk, 1)[0]
      if (segment !== undefined) {
        parts.push({ kind: 'segment', index: 0, bytes: segment.bytes })
        next = segment.end
      } else {
        const index = Math.floor(fromChunk / CHUNKS_PER_PAGE)
        const page = this.manifest.page(index)
        if (page !== undefined) {
          parts.push({ kind: 'page', index, bytes: page })
          next = Math.min((index + 1) * CHUNKS_PER_PAGE, this.manifest.knownChunks)
        }
      }
    }
    return { parts, next, hasHead, hasSeal: hasSeal || isSealNew }
  }
}
