/** The worker's end of a thread. `WorkerThread` is the owner's end. */
import { parentPort } from 'node:worker_threads'
import { limitGarbage } from './garbage-limit.ts'
import { LifeSigns } from './life-signs.ts'
import { collectAtRest } from './rest-collector.ts'
import { ThreadPort, type Remote } from './thread-port.ts'

/** The object that a worker serves until its settings have come. */
export interface ThreadOpener {
  open(settings: unknown, signs: SharedArrayBuffer): unknown
}

/**
 * The body of a worker's entry file. `make` builds the served object once the owner has sent the settings.
 * If that object has a method `start`, it runs next: its result is the thread's `ready`, and its error ends the thread.
 */
export function serveThread<Settings, Owner>(make: (settings: Settings, owner: Remote<Owner>, signs: LifeSigns) => object): void {
  const opener: ThreadOpener = {
    open(settings, memory) {
      const signs = new LifeSigns(memory)
      signs.begin()
      parentPort!.on('message', () => signs.beat())
      port.served = make(settings as Settings, port.remote(), signs)
      return (port.served as { start?(): unknown }).start?.()
    },
  }
  const port = new ThreadPort(parentPort!, opener)
  collectAtRest()
  limitGarbage()
}
