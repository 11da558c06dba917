/** Watches the provider of a blob while this node fetches from it. The transfer alone would wait a long time for a lost provider. */
import type { ProviderFollower } from '../provider-follower.ts'
import type { BlobCalls } from './blob-calls.ts'
import { STATUS_WAIT_MS } from './blob-messages.ts'

/** A running transfer of a blob. */
interface Watched {
  readonly digest: string
  readonly provider: string
  /** The provider had the whole blob from the start. */
  readonly isWhole: boolean
  /** Whether this node rebuilds the blob. Another provider would not help then. */
  readonly isRebuilding: () => boolean
}

/** After this time without progress, the provider is asked whether it still gives the blob, ms. */
const STILL_MS = 1_000
/** A provider that has the whole blob counts as lost after this time without progress, ms. */
const STUCK_MS = 5_000

/** Resolves when the provider no longer gives the blob. Never settles once the signal has aborted. */
export async function untilProviderLost(
  blobCalls: BlobCalls,
  follower: ProviderFollower,
  { digest, provider, isWhole, isRebuilding }: Watched,
  signal: AbortSignal,
): Promise<void> {
  const isBusyHere = (): boolean => isRebuilding() || follower.isHeldUpHere
  while (!signal.aborted) {
    // While bytes arrive, there is no need to ask whether the provider is alive.
    if (!(await follower.isStillFor(STILL_MS, signal))) continue
    const status = await blobCalls.status(provider, { digest, known: isWhole ? 'whole' : 'reading', waitMs: STATUS_WAIT_MS }, signal)
    // The blob is no longer needed, or the provider is too old for this call. Only the transfer decides then.
    if (signal.aborted || blobCalls.coordinators.isOutdated(provider)) break
    // A provider with the whole content may not know it by this digest, so any answer counts.
    const isProviding = status !== undefined && (isWhole || status.state === 'reading' || status.state === 'whole')
    if (!isProviding) return
    // The provider has the whole blob by now, but nothing arrives. Look for another way long before the transfer times out.
    if (!isWhole && status.state === 'whole' && !isBusyHere() && (await follower.isStillFor(STUCK_MS, signal)) && !isBusyHere()) return
  }
  return new Promise(() => undefined)
}
