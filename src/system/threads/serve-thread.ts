/** The worker's end of a thread. `WorkerThread` is the owner's end. */
import { MessageChannel, parentPort, type MessagePort, type Worker } from 'node:worker_threads'
import { limitGarbage } from './garbage-limit.ts'
import { LifeSigns } from './life-signs.ts'
import { collectAtRest } from './rest-collector.ts'
import { ThreadPort, type Remote } from './thread-port.ts'

/** The object that a worker serves until its settings have come. */
export interface ThreadOpener {
  open(settings: unknown, signs: SharedArrayBuffer): unknown
}

type Make<Settings, Owner> = (settings: Settings, owner: Remote<Owner>, signs: LifeSigns) => object

/**
 * The body of a worker's entry file. `make` builds the served object once the owner has sent the settings.
 * If that object has a method `start`, it runs next: its result is the thread's `ready`, and its error ends the thread.
 */
export function serveThread<Settings, Owner>(make: Make<Settings, Owner>): void {
  serveAt(parentPort!, make)
  collectAtRest()
  limitGarbage()
}

/** Serves an object in the current thread, which saves starting a worker. The result stands in for a worker that is not watched. */
export function serveHere<Settings, Owner>(make: Make<Settings, Owner>): Worker {
  const { port1: near, port2: far } = new MessageChannel()
  serveAt(far, make)
  return Object.assign(near, { terminate: () => Promise.resolve(near.close()) }) as unknown as Worker
}

function serveAt<Settings, Owner>(channel: MessagePort, make: Make<Settings, Owner>): void {
  const opener: ThreadOpener = {
    open(settings, memory) {
      const signs = new LifeSigns(memory)
      signs.begin()
      channel.on('message', () => signs.beat())
      port.served = make(settings as Settings, port.remote(), signs)
      return (port.served as { start?(): unknown }).start?.()
    },
  }
  const port = new ThreadPort(channel, opener)
}
