/** Writes the archive of an image that an engine of this machine has. */
import type { EngineName } from '../engine.ts'
import { usage } from '../image-names.ts'
import { EngineFailure } from '../setup-failure.ts'
import { findStores } from './find-stores.ts'
import { unusable } from './image-store.ts'

/**
 * Saves from the named engine, or, if none is named, from the first that has the image (`findStores`). `image` is a name or an id, as that
 * engine's client takes it. Errors: usage, engine-not-found, engine-unusable, engine-lacks-image and engine-failed as `EngineFailure`; the
 * errno of a file that cannot be created; the signal's reason.
 */
export async function saveFromEngine(
  image: string,
  file: string,
  options: { engine?: EngineName; signal?: AbortSignal },
): Promise<{ engine: EngineName }> {
  // A client would take a leading dash for a flag.
  if (!/^[\w[][\w.:/@+[\]-]*$/.test(image)) throw usage(`${image} is not the name of an image, such as app:1.2.`)
  const reasons: string[] = []
  for await (const found of findStores(options.engine, options.signal)) {
    const { engine } = found
    if ('obstacle' in found && options.engine !== undefined) throw unusable(engine, found.obstacle)
    if ('store' in found && (await found.store.save(image, file))) return { engine }
    reasons.push('store' in found ? `${engine} does not list it` : `${engine} cannot be asked (${found.obstacle.reason})`)
  }
  throw new EngineFailure({ code: 'engine-lacks-image', params: { name: image, reason: reasons.join('; ') } })
}
