/** A program for tests that loads an archive into an engine, or saves an image from one. It prints the engine's name or the refusal. */
import { createReadStream } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { readImageArchive } from '#src/agent/images/archives/read-archive.js'
import { imageArchive } from '#src/agent/images/archives/write-archive.js'
import type { EngineName } from '#src/engines/engine.js'
import { loadIntoEngine } from '#src/engines/images/load-image.js'
import { saveFromEngine } from '#src/engines/images/save-image.js'
import { EngineFailure } from '#src/engines/setup-failure.js'

const [verb, named, file = '', ...names] = process.argv.slice(2)
const options = { engine: named === 'auto' ? undefined : (named as EngineName), signal: new AbortController().signal }

async function load(): Promise<{ engine: string }> {
  const { images, manifests, blobs } = await readImageArchive({ stream: createReadStream(file) }, await mkdtemp('/run/spool/'))
  const { mediaType, bytes } = manifests.get(images[0]!.digest)!
  const open = async (digest: string): Promise<AsyncIterable<Uint8Array>> => createReadStream(blobs.get(digest)!.path)
  return await loadIntoEngine((format) => imageArchive([{ names, mediaType, manifest: bytes }], open, format), options)
}

// The user is switched only after the modules have loaded, because the other user may not be allowed to read them.
const user = process.env['AS_USER']
if (user !== undefined) {
  process.setgroups?.([])
  process.setgid?.(65_534)
  process.setuid?.(user)
}
try {
  process.stdout.write((await (verb === 'load' ? load() : saveFromEngine(names[0] ?? '', file, options))).engine)
} catch (error) {
  if (!(error instanceof EngineFailure)) throw error
  process.stdout.write(JSON.stringify(error.refusal))
}
