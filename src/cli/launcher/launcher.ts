/**
 * The first script of the command and of each of its threads. It runs the chunks of the bundle (docs/decisions/0013-bundle.md).
 *
 * The build turns this file and its imports into dist/bundle/polycast.cjs. That is CommonJS, so that a thread does not need Node's loader
 * of modules.
 */
import { access, openSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { cachedDataVersionTag } from 'node:v8'
import type * as Threads from 'node:worker_threads'
import { HOST_COMMAND } from '../../ssh/shared/host-context.ts'
import { liftTuning } from '../v8-tuning.ts'
import { BundleFile, readerOf, type ReadBytes } from './bundle-file.ts'
import { CodeCache } from './code-cache.ts'
import { guardAgainstEarlySignals } from './early-signals.ts'

/** The main thread opens the bundle, and hands this to all other threads. */
interface Opened {
  readonly folder: string
  /** The file descriptor of the bundle. Undefined in the single executable, which embeds the bundle. */
  readonly descriptor: number | undefined
  /** V8's version and flags at the start of the process. */
  readonly engineTag: number
  /** The id of the build that the main thread runs. */
  readonly id?: string
}

const OPENED = 'polycast.bundle'
const FILE = 'program.code'
/** A file system that hangs keeps at most 18 of them, and usually one (src/system/mounts/pool-calls.ts). */
const POOL_THREADS = 64

const threads = process.getBuiltinModule('node:worker_threads')
const isAgent = threads.isMainThread && process.argv[2] === 'agent'
if (isAgent) guardAgainstEarlySignals()
if (isAgent) startThreadPool()
const opened = (threads.getEnvironmentData(OPENED) as Opened | undefined) ?? open()
const file = path.join(opened.folder, FILE)
const bundle = new BundleFile(file, opened.descriptor === undefined ? carried() : readerOf(opened.descriptor), opened.id)
const entry = threads.isMainThread ? (process.argv[2] === HOST_COMMAND ? 'host-entry' : 'command-line') : process.argv.pop()!
// These two threads load their code long before a delivery needs it, so they have the time to compile all of it.
const isEager = isAgent || entry === 'data-plane.worker'
const cache = new CodeCache(cacheFolders(), `${bundle.id} ${file}`, isEager)
const requireInstalled = createRequire(file)
const loaded = new Map<string, { exports: unknown }>()

/**
 * Starts a worker from the open bundle, not from its file. A thread that starts after an upgrade therefore runs the same code as its
 * parent.
 */
class Worker extends threads.Worker {
  constructor(script: URL, options: Threads.WorkerOptions = {}) {
    liftTuning(opened.engineTag)
    const argv = [...(options.argv ?? []), path.basename(script.pathname, '.js')]
    if (opened.descriptor === undefined) super(path.join(opened.folder, 'polycast.cjs'), { ...options, argv })
    else super(`(() => {${bundle.chunk('launcher').source}})()`, { ...options, argv, eval: true })
  }
}

process.once('exit', () => cache.save())
threads.setEnvironmentData(OPENED, { ...opened, id: bundle.id })
for (const name of [...bundle.preloads, entry]) load(`./${name}`)

/** libuv reads the variable at the pool's first use. It is removed again, because hooks would inherit it. */
function startThreadPool(): void {
  if (process.env['UV_THREADPOOL_SIZE'] !== undefined) return
  process.env['UV_THREADPOOL_SIZE'] = String(POOL_THREADS)
  access('/', () => undefined)
  delete process.env['UV_THREADPOOL_SIZE']
}

function open(): Opened {
  const folder = import.meta.dirname
  const descriptor = process.getBuiltinModule('node:sea').isSea() ? undefined : openSync(path.join(folder, FILE), 'r')
  return { folder, descriptor, engineTag: cachedDataVersionTag() }
}

/** The places for compiled code. Node's own variable turns the cache off. On Windows, Node cannot tell whether a folder is private. */
function cacheFolders(): string[] {
  if (process.env['NODE_DISABLE_COMPILE_CACHE'] || process.platform === 'win32') return []
  return [path.join(opened.folder, 'cache'), path.join(tmpdir(), `polycast-code-${process.geteuid?.()}`)]
}

function carried(): ReadBytes {
  const bytes = Buffer.from(process.getBuiltinModule('node:sea').getRawAsset(file))
  return (offset, length) => bytes.subarray(offset, offset + length)
}

/** The `require` of chunks. A name that starts with `./` is another chunk. */
function load(name: string): unknown {
  if (/^(?:node:)?worker_threads$/.test(name)) return { ...threads, Worker }
  if (!name.startsWith('./')) return requireInstalled(name)
  const known = loaded.get(name)
  if (known !== undefined) return known.exports
  const own = { exports: {} }
  loaded.set(name, own)
  try {
    const { source, line } = bundle.chunk(name.slice(2))
    const run = cache.compile(name.slice(2), source, { filename: file, lineOffset: line }).runInThisContext() as (
      ...args: unknown[]
    ) => void
    run(own.exports, load, own, load, loadLater, urlOf)
  } catch (error) {
    loaded.delete(name)
    throw error
  }
  return own.exports
}

/**
 * Returns a stand-in for a module's exports, which loads the module when an export is first read. From then on, that export is a plain
 * property.
 */
function loadLater(name: string): object {
  const get = (_: object, key: string | symbol, read: object): unknown => {
    const value: unknown = Reflect.get(load(name) as object, key)
    Object.defineProperty(read, key, { value })
    return value
  }
  return Object.create(new Proxy({}, { get })) as object
}

/** The `import.meta.url` of a module, by its path below dist/. */
function urlOf(module: string): string {
  return pathToFileURL(path.join(opened.folder, bundle.dist, module)).href
}
