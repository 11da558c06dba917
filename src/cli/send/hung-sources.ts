/** Waits for sources on a file server that hangs, before `send` looks at them. No timeout could end a plain look at such a path. */
import { setTimeout as delay } from 'node:timers/promises'
import { findHung, hungSourceParams } from '../../system/mounts/hung-disks.ts'
import { milliseconds } from '../arguments/duration.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

/** A shorter wait leaves `--timeout` as it was typed, so that receipts show the user's own number. */
const MIN_WAIT_MS = 1000
const POLL_MS = 100

/** Resolves once all sources answer, with the rest of `timeout`, counted from the start of the process. Errors: delivery-timeout, usage. */
export async function waitForSources(
  sources: readonly string[],
  timeout: string | undefined,
  find: typeof findHung = findHung,
): Promise<{ timeout?: string }> {
  const timeoutMs = (await milliseconds('--timeout', timeout)) || Infinity
  const leftMs = (): number => Math.floor(timeoutMs - performance.now())
  let hasWaited = false
  for (const source of sources.filter((one) => !one.includes('://'))) {
    const path = await absolutePath(source, 'send')
    const begunAt = performance.now()
    for (let isFirst = true; ; isFirst = false) {
      const hung = await find(path, false)
      hasWaited ||= hung !== undefined || performance.now() - begunAt >= MIN_WAIT_MS
      if (hasWaited && leftMs() <= 0) throw await failure('delivery-timeout', hungSourceParams(path, timeoutMs))
      if (hung === undefined) break
      if (isFirst) process.stderr.write(`polycast: ${printable(`waiting for ${path}: the file system at ${hung.point} does not answer`)}\n`)
      await delay(POLL_MS)
    }
  }
  return hasWaited && timeoutMs < Infinity ? { timeout: `${Math.max(1, leftMs())}ms` } : {}
}
