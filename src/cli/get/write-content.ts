/**
 * Writes the content of a get to a path, with the rights and ownership of the user who runs the command.
 * It behaves like a shell: a device or a pipe is written to, a link is followed, and an existing file keeps its mode.
 * The exception is a source with credentials, whose files are private.
 */
import * as fs from 'node:fs'
import { basename, dirname } from 'node:path'
import type { GetResult } from '../../agent/deliveries/orders/delivery-info.ts'
import type { GetOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { Directory } from '../../system/files/directory.ts'
import { ownUmask } from '../../outputs/disk/own-umask.ts'
import { isGuarded, trustedRealPath } from '../../outputs/disk/planted.ts'
import { errnoName, notWritable } from '../../system/failures.ts'
import type { OutputHost } from '../../outputs/job.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { writeOutput, type OutputMethod } from '../../outputs/output.ts'
import type { Placing } from '../../outputs/placing.ts'
import { plainName } from '../../outputs/plain-name.ts'
import { modesOfSource } from '../../outputs/private-source.ts'
import type { ApiClient } from '../client/api-client.ts'
import { ApiSource, type FetchAgain } from './api-source.ts'
import { ArrivingCopy } from './arriving-copy.ts'
import { EarlyFile } from './early-file.ts'
import { takeStoreCopy } from './store-copy.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { Failure, failure } from '../client/failure.ts'

const READER_EVERY_MS = 50
const SECTOR_BYTES = 512

/** A command keeps no records. It removes its own asides before it ends. */
const HOST: OutputHost = {
  begin: () => Promise.resolve(),
  end: () => Promise.resolve(),
  isReserved: () => false,
  records: undefined,
  tell: () => undefined,
}

/**
 * Resolves the value of `-o`: an absolute path, with a trailing `/` for a directory that the file goes into, or `-` for any name of
 * standard output. Fails before anything is fetched if the path cannot be written.
 */
export async function checkOutput(typed: string): Promise<string> {
  // Outputs know only POSIX's rules for names. On Windows, a name with backslashes would lead out of the destination.
  if (process.platform === 'win32') throw await failure('windows-unsupported', { what: 'polycast get with a path for -o' })
  const path = await absolutePath(typed, '-o')
  if (descriptorOf(path) === 1) return '-'
  const isInto = typed.endsWith('/') && path !== '/'
  await worded(isInto ? `${path}/NAME` : path, async () => {
    const { access, stat } = fs.promises
    const found = await stat(nativePath(path)).catch(() => undefined)
    if (found !== undefined && !found.isDirectory() && !isInto) return access(nativePath(path), fs.constants.W_OK)
    // With the trailing `/`, the system itself reports a path that is not a directory.
    await access(nativePath(`${isInto ? path : dirname(path)}/`), fs.constants.W_OK | fs.constants.X_OK)
  })
  return isInto ? `${path}/` : path
}

/** The placing of a get's output. Errors: usage. */
export async function placingFor(order: GetOrder, mode: string | undefined): Promise<Placing> {
  if (mode !== undefined && !/^[0-7]{3,4}$/.test(mode)) throw await failure('usage', { reason: '--mode takes octal bits, such as 0640.' })
  return { allow: order.allow ?? [], ...(mode === undefined ? modesOfSource(order) : { mode }) }
}

/** The output of a get at a path that `checkOutput` has returned. */
export class PathOutput {
  /** False once bytes may have gone to a pipe or a device, which cannot take them back. */
  isUntouched = true
  readonly #api: ApiClient
  readonly #path: string
  readonly #mayReplace: boolean | undefined
  readonly #placing: Placing
  readonly #early: EarlyFile
  readonly #copy: ArrivingCopy

  constructor(api: ApiClient, path: string, mayReplace: boolean | undefined, placing: Placing) {
    this.#placing = placing
    this.#api = api
    this.#path = path
    this.#mayReplace = mayReplace
    this.#early = new EarlyFile((name) => (descriptorOf(path) === undefined ? this.pathOf(name) : undefined), mayReplace !== false)
    this.#copy = new ArrivingCopy(api, this.#early)
  }

  /** The path of the file itself: in a directory it has the name of its content. */
  pathOf(name: string): string {
    return this.#path.endsWith('/') ? this.#path + plainName(name) : this.#path
  }

  /** Writes an arriving content aside, if it is a single file that will be renamed into place. */
  follow(id: string): void {
    this.#copy.follow(id)
  }

  /** Writes the get's result. After a failure, or once `signal` has aborted, the path is as it was. Rejects with a `Failure`. */
  write(content: GetResult, signal: AbortSignal, fetchAgain: FetchAgain): Promise<OutputMethod> {
    const path = this.pathOf(content.name)
    return worded<OutputMethod>(path, async () => {
      await this.#copy.stop()
      // The rest is copied only when the file is wanted, since the plan may refuse the path or find it unchanged.
      const source = await ApiSource.open(this.#api, content, signal, {
        cloneTo: (staged) => this.#moveEarly(content, staged, signal),
        // A content that was in the store before this get may be there for others, so it keeps its copy.
        giveTo: async (...args) => content.from !== 'store' && takeStoreCopy(this.#api, content, ...args),
      })
      const found = await fs.promises.stat(nativePath(path)).catch(() => undefined)
      if (found !== undefined && !found.isDirectory() && (!found.isFile() || descriptorOf(path) !== undefined)) {
        if (found.isBlockDevice()) await requireRoom(path, found, content.totalBytes)
        this.isUntouched = false
        await writeThrough(source.readRest(0, fetchAgain), path, found, signal)
        return 'copy'
      }
      const { mode = source.treeBytes > 0 ? 0o777 : 0o666, ...privacy } = content.rights ?? {}
      const attributes = { mode, modifiedAtMs: Date.now() }
      const placing = this.#placing.mode === undefined ? { ...this.#placing, ...privacy } : this.#placing
      const overwrite = this.#mayReplace ?? found?.isDirectory() !== true
      const { followCopy } = await import('../../outputs/file-copy.ts')
      const request = { overwrite, roots: ['/'], umask: ownUmask(), attributes, isGet: true, placing } as const
      const { method } = await writeOutput(source, path, request, { ...HOST, followCopy })
      // A file that was written early counts as a clone there, but its bytes were copied from the agent.
      return method === 'move' ? method : 'copy'
    })
  }

  /** Removes what was written aside and not used. */
  async close(): Promise<void> {
    await this.#copy.stop()
    await this.#early.discard()
  }

  async #moveEarly(content: GetResult, staged: string, signal: AbortSignal): Promise<boolean> {
    const isWhole = this.#early.writtenBytes > 0 && (await this.#copy.finish(content, signal))
    signal.throwIfAborted()
    if (isWhole) return this.#early.moveTo(staged)
    await this.#early.discard()
    return false
  }
}

/** Refuses a disk that is too small, before any of it is overwritten. Without sysfs its size is not known, and it is written. */
async function requireRoom(path: string, { rdev }: fs.Stats, bytes: number): Promise<void> {
  const [major, minor] = [(rdev >>> 8) & 0xfff, (rdev & 0xff) | ((rdev >>> 12) & 0xfff00)]
  const sectors = await fs.promises.readFile(`/sys/dev/block/${major}:${minor}/size`, 'utf8').catch(() => Infinity)
  const room = SECTOR_BYTES * Number(sectors)
  if (bytes > room)
    throw await failure('dest-not-writable', { path, reason: `it has ${room} bytes, and the content ${bytes}`, variant: 'small-device' })
}

/** Writes to a device, a pipe, or a file that the shell has opened, piece by piece from its current position. */
async function writeThrough(pieces: AsyncIterable<Uint8Array>, path: string, found: fs.Stats, signal: AbortSignal): Promise<void> {
  const opened = found.isFile() ? descriptorOf(path) : undefined
  const reader = found.isFIFO() ? await waitForReader(path, signal) : undefined
  const handle = opened === undefined ? await openToWrite(path) : undefined
  await reader?.close()
  try {
    for await (const piece of pieces) {
      for (let written = 0; written < piece.length;)
        written += handle === undefined ? fs.writeSync(opened ?? -1, piece, written) : (await handle.write(piece, written)).bytesWritten
    }
  } catch (error) {
    if (errnoName(error) === 'EPIPE') throw notWritable(path, 'its reader has closed it', error)
    throw error
  } finally {
    await handle?.close()
  }
}

/** Opens a device or a pipe. Root follows only the links that every output follows. */
async function openToWrite(path: string, flags: number = 0): Promise<fs.promises.FileHandle> {
  const { O_WRONLY, O_NOFOLLOW } = fs.constants
  const real = isGuarded(path) ? await trustedRealPath(path) : path
  // A pipe without a name has no real path. Its link in /proc is all there is.
  if (!isGuarded(real)) return fs.promises.open(nativePath(path), O_WRONLY | flags)
  await using parent = await Directory.openReal(dirname(real))
  return await fs.promises.open(parent.at(basename(real)), O_WRONLY | O_NOFOLLOW | flags)
}

/** The descriptor of this process that a path like /dev/stdout or /dev/fd/3 stands for. */
function descriptorOf(path: string): number | undefined {
  const names: Readonly<Record<string, number>> = { '/dev/stdout': 1, '/dev/stderr': 2 }
  const number = /^\/(?:dev|proc\/self)\/fd\/(\d+)$/.exec(path)?.[1]
  return names[path] ?? (number === undefined ? undefined : Number(number))
}

/**
 * Polls until a pipe has a reader, because Ctrl-C cannot end a blocking open. The returned handle keeps the reader until the pipe is open
 * for writing.
 */
async function waitForReader(path: string, signal: AbortSignal): Promise<fs.promises.FileHandle> {
  for (;;) {
    signal.throwIfAborted()
    try {
      return await openToWrite(path, fs.constants.O_NONBLOCK)
    } catch (error) {
      if (!(error instanceof Error) || !('code' in error) || error.code !== 'ENXIO') throw error
      await new Promise((resolve) => setTimeout(resolve, READER_EVERY_MS))
    }
  }
}

/** Runs `work`, and converts its failures to errors of the table. */
async function worded<T>(path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof Failure) throw error
    const [{ serialiseError }, { wordedFailure }] = await Promise.all([
      import('../../system/errors.ts'),
      import('../../system/output-failure.ts'),
    ])
    throw new Failure(serialiseError(wordedFailure(error, path)))
  }
}
