/** Carries the findings of all watches in the process to the main thread, however deep the watched thread is nested. */
import { BroadcastChannel, threadId } from 'node:worker_threads'
import type { ErrorBody } from '../errors.ts'

/** A change in the state of a watched thread. */
export type ThreadFinding =
  /** It does not answer, but gets too little of the CPU to be judged, or moves between calls of a slow disk. */
  | { readonly state: 'slow' }
  /** It stays in one system call. */
  | { readonly state: 'blocked'; readonly error: ErrorBody }
  /** Its owner ends it, and starts another when one is needed. `stack` is empty if it is not known. */
  | { readonly state: 'given-up'; readonly error: ErrorBody; readonly stack: readonly string[] }
  /** These two follow any of the others. */
  | { readonly state: 'answers' | 'exited' }

export type ThreadReport = ThreadFinding & { readonly name: string; readonly threadId: number; readonly ownerId: number }

const CHANNEL = 'polycast.threads'

/** Reports on a thread that the calling thread owns. */
export function reportThread(thread: Pick<ThreadReport, 'name' | 'threadId'>, finding: ThreadFinding): void {
  const channel = new BroadcastChannel(CHANNEL)
  channel.postMessage({ ...finding, ...thread, ownerId: threadId } satisfies ThreadReport)
  channel.close()
}

/** Listens until the returned function is called. It does not keep the process alive. */
export function onThreadReport(listener: (report: ThreadReport) => void): () => void {
  const channel = new BroadcastChannel(CHANNEL)
  channel.addEventListener('message', (event) => listener((event as Event & { data: ThreadReport }).data))
  channel.unref()
  return () => channel.close()
}
