/** Keys that come from a service or a program. They are kept for half of their life, and then asked for again (key-service.ts). */
import { Worker } from 'node:worker_threads'
import { formatDuration } from '../../../../core/lib/quantities.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { fail } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import { WorkerThread } from '../../../../system/threads/worker-thread.ts'
import type { S3Credentials } from './access.ts'
import type { KeyService, KeyRequest } from './key-service.ts'

/** The keys of one request. */
interface Kept {
  readonly request: string
  keys?: S3Credentials
  /** Milliseconds since 1970. */
  renewAt: number
  asking?: Promise<S3Credentials>
}

/** A process has one set of settings at a time. */
let last: Kept | undefined

/** Callers that come together share one answer, and the signal of the first. Errors: aws-settings-unusable. */
export async function renewedKeys(request: KeyRequest, signal?: AbortSignal): Promise<S3Credentials> {
  const text = JSON.stringify(request)
  const kept = (last = last?.request === text ? last : { request: text, renewAt: 0 })
  if (kept.keys !== undefined && Date.now() < kept.renewAt) return kept.keys
  try {
    kept.keys = await (kept.asking ??= ask(request, signal))
  } catch (error) {
    // Keys that still hold bridge an outage of their service.
    if (kept.keys?.expiresAt === undefined || kept.keys.expiresAt <= Date.now()) throw error
  } finally {
    kept.asking = undefined
  }
  kept.renewAt = (Date.now() + (kept.keys.expiresAt ?? 0)) / 2
  return kept.keys
}

async function ask(request: KeyRequest, signal: AbortSignal | undefined): Promise<S3Credentials> {
  const { origin, environment, timeoutMs } = request
  // With the mode `auto` the clients of STS and SSO would ask instance metadata for the region.
  const env = { ...environment, AWS_DEFAULTS_MODE: 'standard', AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true' }
  const worker = new Worker(new URL('./key-service.worker.js', import.meta.url), { name: 'keys', env })
  const thread = new WorkerThread<KeyService>(worker, { name: 'keys', settings: undefined })
  try {
    const asked = thread.ready.then(() => thread.remote.call('fetch', request))
    const keys = await within(systemClock, timeoutMs, asked, signal)
    if (keys !== undefined) return keys
    throw fail('aws-settings-unusable', { reason: `no keys came from ${origin} within ${formatDuration(timeoutMs)}` })
  } finally {
    await thread.terminate()
  }
}
