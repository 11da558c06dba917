/** Loads images into an engine of this machine. */
import type { EngineName } from '../engine.ts'
import type { EngineFailure } from '../setup-failure.ts'
import { findStores } from './find-stores.ts'
import { unusable, type Loaded, type MakeArchive } from './image-store.ts'

/**
 * Loads into the named engine, or into the first that is running if none is named (`findStores`). A running engine that refuses this user
 * is not passed over, because the machine's containers would not find the image in another one. Resolves when the engine lists the images.
 * Errors: engine-not-found, engine-unusable and engine-failed as `EngineFailure`; those of the archive; the signal's reason.
 */
export async function loadIntoEngine(
  archive: MakeArchive,
  options: { engine?: EngineName; signal: AbortSignal },
): Promise<Loaded & { engine: EngineName }> {
  let first: EngineFailure | undefined
  for await (const found of findStores(options.engine, options.signal)) {
    if ('store' in found) return { ...(await found.store.load(archive)), engine: found.engine }
    const failure = unusable(found.engine, found.obstacle)
    if (found.obstacle.isRunning) throw failure
    first ??= failure
  }
  throw first!
}
