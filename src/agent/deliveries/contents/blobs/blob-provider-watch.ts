/** Watches the provider of a blob while this node fetches from it. The transfer alone would wait a long time for a lost provider. */
import type { Clock } from '../../../base/time/clock.ts'
import { deserialiseError } from '../../../base/errors.ts'
import { pause } from '../../../base/waiting.ts'
import type { BlobCalls } from './blob-calls.ts'
import { STATUS_WAIT_MS, type AskParams } from './blob-messages.ts'

/** A running transfer of a blob. */
interface Watched {
  readonly digest: string
  /** The report for the coordinator, should the provider be lost. */
  readonly lost: NonNullable<AskParams['lost']>
  /** The provider had the whole blob from the start. */
  readonly isWhole: boolean
  /** A counter that rises whenever bytes arrive. */
  readonly progress: () => number
  /** Whether this node rebuilds the blob or waits for its disk. Another provider would not help then. */
  readonly isBusyHere: () => boolean
}

/** After this time without progress, the provider is asked whether it still gives the blob, ms. */
const STILL_MS = 1_000
/** A provider that has the whole blob counts as lost after this time without progress, ms. */
const STUCK_MS = 5_000

/** The provider no longer gives the blob. */
export class ProviderLost extends Error {
  readonly lost: Watched['lost']

  constructor(lost: Watched['lost'], cause?: unknown) {
    super(`${lost.giver} no longer provides it`, { cause })
    this.lost = lost
  }
}

/** Rejects with `ProviderLost`. Never settles once the signal has aborted. */
export async function untilProviderLost(
  { blobCalls, clock }: { readonly blobCalls: BlobCalls; readonly clock: Clock },
  { digest, lost, isWhole, progress, isBusyHere }: Watched,
  signal: AbortSignal,
): Promise<never> {
  const isStillFor = async (ms: number): Promise<boolean> => {
    const before = progress()
    await pause(clock, ms, signal)
    return progress() === before && !signal.aborted
  }
  while (!signal.aborted) {
    // While bytes arrive, there is no need to ask whether the provider is alive.
    if (!(await isStillFor(STILL_MS))) continue
    const status = await blobCalls.status(lost.giver, { digest, known: isWhole ? 'whole' : 'reading', waitMs: STATUS_WAIT_MS }, signal)
    // The blob is no longer needed, or the provider is too old for this call. Only the transfer decides then.
    if (signal.aborted || blobCalls.coordinators.isOutdated(lost.giver)) break
    // A provider with the whole content may not know it by this digest, so any answer counts.
    const isProviding = status !== undefined && (isWhole || status.state === 'reading' || status.state === 'whole')
    if (!isProviding) throw new ProviderLost(lost, status?.state === 'failed' ? deserialiseError(status.error) : undefined)
    // The provider has the whole blob by now, but nothing arrives. Look for another way long before the transfer times out.
    if (!isWhole && status.state === 'whole' && !isBusyHere() && (await isStillFor(STUCK_MS)) && !isBusyHere()) throw new ProviderLost(lost)
  }
  return new Promise(() => undefined)
}
