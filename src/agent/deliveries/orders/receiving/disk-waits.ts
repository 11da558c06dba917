/** Lets deliveries and gets wait for a file system that hangs, before they hold a thread, memory or a turn for it. */
import { findHung, hungSourceParams, watch } from '../../../../system/mounts/hung-disks.ts'
import { fail } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import { hungDiskText } from '../../../../core/delivery/receipt.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { errnoOf, fromErrno, isDiskFault } from '../../../../system/errno.ts'

const LOOK_MS = 500

/** Resolves once `look` no longer gives the mount point of a file system that hangs. Errors: cancelled. */
export async function untilDiskAnswers(look: () => Promise<string | undefined>, signal: AbortSignal): Promise<void> {
  for (let hung; (hung = await look()) !== undefined;) {
    await pause(systemClock, LOOK_MS, signal)
    if (signal.aborted) throw fail('cancelled', { reason: `while it waited for ${hungDiskText(hung)}` })
  }
}

/** Resolves once the file system of an order's source answers. A `timeoutMs` of 0 is no limit. Errors: cancelled, delivery-timeout. */
export async function untilSourceAnswers(path: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
  const endsAt = performance.now() + (timeoutMs || Infinity)
  await untilDiskAnswers(async () => {
    const hung = (await findHung(path, false))?.point
    if (hung === undefined || performance.now() < endsAt) return hung
    throw fail('delivery-timeout', hungSourceParams(path, timeoutMs))
  }, signal)
}

/** Creates the default root. A bad file system fails only the deliveries to it, so it is neither waited for nor refused here. */
export async function createRoot(root: string): Promise<void> {
  const making = pooled.mkdir(root, { recursive: true }).catch((error: unknown) => {
    // A root that cannot be made on a read-only file system is a fault of the configuration.
    if (errnoOf(error) === 'EROFS' || !isDiskFault(errnoOf(error))) throw fromErrno(error, { doing: 'write-dest', path: root })
  })
  if ((await watch(making, () => findHung(root))) === undefined) await making
}
