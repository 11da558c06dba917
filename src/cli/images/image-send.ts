/** `polycast image send`: sends images from an archive or from this machine's engine to members or hosts. It needs no registry. */
import { createReadStream, createWriteStream, existsSync } from 'node:fs'
import { access, constants, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { Context } from '../client/context.ts'
import { failure, hasCode, INTERRUPTED } from '../client/failure.ts'
import { scratchFolder } from '../client/scratch-folder.ts'
import { sendWith, type SendOptions } from '../send/send.ts'
import type { SshFlags } from '../ssh/ssh-flags.ts'
import { wordedForEngines } from './engine-failure.ts'

type Wishes = NonNullable<SendOrder['asImage']>
type Engine = NonNullable<Wishes['engine']>

/** The flags of `polycast image send`. */
export interface ImageSendOptions extends Omit<SendOptions, 'to'>, SshFlags {
  readonly to?: string
  readonly as?: string
  readonly load?: boolean
  readonly engine?: Engine
  readonly from?: Engine
}

/** A source that matches this pattern is treated as a file, even if the file does not exist. */
const FILE_NAME = /^[./~]|\.(?:tar|tgz|gz|zst|xz|bz2|oci)$/i

/** Matches an image that is named by its id or digest instead of a tag. */
const ID_OR_DIGEST = /^(?:sha256:)?[0-9a-f]{6,64}$|@/

/** Runs the command and returns its exit code. */
export async function sendImage(given: string, { to, as, load, engine, from, ...flags }: ImageSendOptions): Promise<number> {
  const { source, pick } = from === undefined ? splitPick(given) : { source: given }
  const kind = from === undefined ? await kindOf(source) : 'engine'
  // An image from an engine keeps the name that the user typed. podman calls its own builds localhost/NAME, and other engines would not
  // find them under NAME.
  const name = as ?? (kind === 'engine' && !ID_OR_DIGEST.test(source) ? source : undefined)
  const { parseImage } = await import('../../agent/images/distribution/reference.ts')
  const renamed = name === undefined ? undefined : parseImage(name)
  if (typeof renamed === 'string') throw await failure('image-name-invalid', { name: name!, reason: renamed })
  if (renamed?.digest !== undefined) throw await failure('usage', { reason: '--as takes a name with a tag, and no digest.' })
  if (source === '-' && flags.ssh?.includes('-') === true)
    throw await failure('usage', { reason: 'The image and the list of hosts cannot both come from standard input.' })
  // A host without an agent has no mirror, so its engine is the only place for the image.
  const loading: Wishes['load'] = to === undefined ? 'only' : load === true || engine !== undefined ? 'also' : undefined
  const asImage: Wishes = {
    pick,
    name,
    load: loading,
    engine,
  }
  const archiveOf = (context: Context): Promise<string> =>
    kind === 'path' ? absolutePath(source, 'send') : spool(context, source, kind, from)
  if (to === undefined) return (await import('../ssh/ssh-send.ts')).sendOverSsh(archiveOf, { ...flags, asImage })
  using context = await Context.open(flags)
  try {
    const path = await archiveOf(context)
    const options = { ...flags, to, asImage, here: flags.here !== false }
    // An order that is repeated with the same id must have the same source. An upload is named by its bytes, so its source depends
    // neither on the path of a temporary file, nor on whether the agent can read the archive.
    const isUploaded = flags.upload === true || (flags.id !== undefined && (await isReadable(path)))
    return await sendWith(context, path, { ...options, upload: isUploaded }).catch((error: unknown) => {
      // Engines write archives that only their user can read, and an agent that runs as a service has another user.
      if (isUploaded || !hasCode(error, 'path-not-readable', 'path-not-found') || !existsSync(path)) throw error
      return sendWith(context, path, { ...options, upload: true })
    })
  } catch (error) {
    if (context.interrupted.aborted && !hasCode(error, 'upload-timeout')) return INTERRUPTED
    throw error
  }
}

/**
 * Splits `PATH:TAG` or `PATH:NAME`, as skopeo writes them. `app:1` stays an image of the engine, even beside a layout called `app`, so the
 * path must look like one.
 */
function splitPick(given: string): { source: string; pick?: string } {
  if (existsSync(given)) return { source: given }
  for (let at = given.indexOf(':'); at > 0 && at < given.length - 1; at = given.indexOf(':', at + 1)) {
    const source = given.slice(0, at)
    if (FILE_NAME.test(source) && existsSync(source)) return { source, pick: given.slice(at + 1) }
  }
  return { source: given }
}

function isReadable(path: string): Promise<boolean> {
  return access(path, constants.R_OK).then(
    () => true,
    () => false,
  )
}

async function kindOf(source: string): Promise<'path' | 'pipe' | 'engine'> {
  if (source === '-') return 'pipe'
  const found = await stat(source).catch(() => undefined)
  if (found !== undefined && !found.isDirectory()) return found.isFile() ? 'path' : 'pipe'
  // The folder that an image is built from often has the image's name, so an existing folder is not necessarily the source.
  const isLayout = ['index.json', 'manifest.json'].some((name) => existsSync(join(source, name)))
  return isLayout || FILE_NAME.test(source) ? 'path' : 'engine'
}

/** Writes the archive to a temporary file, which is removed when the command ends. Returns its path. */
async function spool(context: Context, source: string, kind: 'pipe' | 'engine', from: Engine | undefined): Promise<string> {
  if (source === '-' && process.stdin.isTTY)
    throw await failure('usage', { reason: 'Standard input is a terminal. Pipe an archive into it, as with: docker save IMAGE |' })
  const { rethrow } = await import('../../system/errno.ts')
  const folder = await scratchFolder('polycast-image-')
  const file = join(folder, 'image.tar')
  const signal = context.interrupted
  if (kind === 'pipe') {
    const bytes = source === '-' ? process.stdin : createReadStream(source)
    await pipeline(bytes, createWriteStream(file), { signal }).catch(rethrow('write-dest', file))
  } else {
    const { saveFromEngine } = await import('../../engines/images/save-image.ts')
    if (!context.isJson) context.live.draw(() => ['saving the image from its engine'])
    await wordedForEngines(() => saveFromEngine(source, file, { engine: from, signal })).finally(() => context.live.clear())
  }
  return file
}
