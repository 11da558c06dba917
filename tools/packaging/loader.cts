/**
 * The first script of the executable, in the main thread and in each worker. It runs the npm package from the files that the executable
 * carries, so the package needs no code of its own for that.
 *
 * The files appear below `ROOT`, where no real file can be. Module hooks find and load them, the plain reading functions of `node:fs` see
 * them, and a `Worker` runs this script before its own. Nothing is unpacked, so a running agent keeps its version when the executable is
 * replaced. Native addons are the exception: the system loads them from real files only.
 *
 * It is CommonJS without imports, because Node 24 starts a single executable application from one such script.
 */
'use strict'

type Exports = string | null | { readonly [subpathOrCondition: string]: Exports }
interface Manifest {
  readonly type?: string
  readonly main?: string
  readonly exports?: Exports
  readonly bin?: Readonly<Record<string, string>>
}

const fs = process.getBuiltinModule('node:fs')
const path = process.getBuiltinModule('node:path')
const threads = process.getBuiltinModule('node:worker_threads')
const modules = process.getBuiltinModule('node:module')
const sea = process.getBuiltinModule('node:sea')

const ROOT = '/proc/self/exe'
const ROOT_URL = `file://${ROOT}/`
/** The key of an asset is its path. */
const files = new Set(sea.getAssetKeys())
const manifests = new Map<string, Manifest>()

function bytesOf(file: string): Buffer {
  return Buffer.from(sea.getRawAsset(file))
}

function manifestIn(folder: string): Manifest | undefined {
  const file = `${folder}/package.json`
  if (files.has(file) && !manifests.has(file)) manifests.set(file, JSON.parse(bytesOf(file).toString()) as Manifest)
  return manifests.get(file)
}

/** The folders that hold a file, from its own up to `ROOT`. */
function foldersAbove(file: string): string[] {
  return file.length > ROOT.length ? [path.dirname(file), ...foldersAbove(path.dirname(file))] : []
}

/** Node's resolution of modules, without patterns in `exports` and without `imports`. */
function resolveFile(specifier: string, parent: string, conditions: ReadonlySet<string>): string | undefined {
  if (/^(?:\.\.?(?:\/|$)|\/)/.test(specifier)) return fileOrFolder(path.resolve(path.dirname(parent), specifier))
  const [, name = '', subpath = ''] = /^((?:@[^/]+\/)?[^/]+)(.*)$/.exec(specifier) ?? []
  const folder = foldersAbove(parent)
    .map((above) => `${above}/node_modules/${name}`)
    .find((candidate) => manifestIn(candidate) !== undefined)
  if (folder === undefined) return undefined
  const exported = manifestIn(folder)?.exports
  if (exported === undefined || exported === null) return fileOrFolder(folder + subpath)
  const hasSubpaths = typeof exported === 'object' && Object.keys(exported).some((key) => key.startsWith('.'))
  const target = chooseTarget((hasSubpaths ? exported : { '.': exported })[`.${subpath}`], conditions)
  return target === undefined ? undefined : fileOrFolder(path.join(folder, target))
}

function chooseTarget(exported: Exports | undefined, conditions: ReadonlySet<string>): string | undefined {
  if (typeof exported !== 'object' || exported === null) return exported ?? undefined
  return Object.entries(exported)
    .filter(([condition]) => condition === 'default' || conditions.has(condition) || Array.isArray(exported))
    .map(([, below]) => chooseTarget(below, conditions))
    .find((target) => target !== undefined)
}

function fileOrFolder(name: string): string | undefined {
  const main = path.join(name, manifestIn(name)?.main ?? 'index')
  const candidates = [name, main, `${main}/index`].flatMap((stem) => ['', '.js', '.json', '.node'].map((ending) => stem + ending))
  return candidates.find((candidate) => files.has(candidate))
}

function formatOf(file: string): string | undefined {
  if (!file.endsWith('.js')) return { '.mjs': 'module', '.cjs': 'commonjs', '.json': 'json' }[path.extname(file)]
  const manifest = foldersAbove(file)
    .map(manifestIn)
    .find((found) => found !== undefined)
  return manifest?.type ?? 'commonjs'
}

/** The path that a name or URL stands for, if it is below `ROOT`. */
function carried(name: unknown): string | undefined {
  const text = name instanceof URL ? name.href : name
  if (typeof text !== 'string') return undefined
  if (text.startsWith(ROOT_URL)) return path.resolve(decodeURIComponent(new URL(text).pathname))
  return text.startsWith(`${ROOT}/`) ? path.resolve(text) : undefined
}

function hookModules(): void {
  modules.registerHooks({
    resolve(specifier, context, next) {
      const parent = carried(context.parentURL)
      if (modules.isBuiltin(specifier) || (parent ?? carried(specifier)) === undefined) return next(specifier, context)
      const file = resolveFile(carried(specifier) ?? specifier, parent ?? ROOT, new Set(context.conditions))
      if (file !== undefined) return { url: `file://${file}`, format: formatOf(file), shortCircuit: true }
      throw Object.assign(new Error(`Cannot find module '${specifier}' in the executable`), { code: 'MODULE_NOT_FOUND' })
    },
    load(url, context, next) {
      const file = carried(url)
      return file === undefined ? next(url, context) : { format: formatOf(file), source: bytesOf(file).toString(), shortCircuit: true }
    },
  })
}

/** Lets `readFile`, `readdir` (names only) and `existsSync` see the carried files. */
function hookReading(): void {
  const missing = (name: string): Error => Object.assign(new Error(`ENOENT: no such file or directory, '${name}'`), { code: 'ENOENT' })
  const below = (folder: string): string[] => [...files].filter((file) => file.startsWith(`${folder}/`))
  const readFile = (file: string, options?: BufferEncoding | { encoding?: BufferEncoding }): Buffer | string => {
    if (!files.has(file)) throw missing(file)
    const encoding = typeof options === 'string' ? options : options?.encoding
    // A copy: the executable's own bytes are read-only, and writing to them would end the process.
    return encoding ? bytesOf(file).toString(encoding) : Buffer.from(bytesOf(file))
  }
  const readdir = (folder: string): string[] => {
    if (below(folder).length === 0) throw missing(folder)
    return [...new Set(below(folder).map((file) => file.slice(folder.length + 1).split('/')[0]!))]
  }
  const divert = (owner: object, name: string, inside: (file: string, options?: never) => unknown): void => {
    const original = Reflect.get(owner, name) as (...args: unknown[]) => unknown
    Reflect.set(owner, name, (given: string | Buffer | URL, ...rest: never[]) => {
      const file = carried(given)
      return file === undefined ? original(given, ...rest) : inside(file, rest[0])
    })
  }
  divert(fs, 'readFileSync', readFile)
  divert(fs, 'readdirSync', readdir)
  divert(fs, 'existsSync', (name) => files.has(name) || below(name).length > 0)
  divert(fs.promises, 'readFile', async (file, options) => readFile(file, options))
  divert(fs.promises, 'readdir', async (folder) => readdir(folder))
}

function hookWorkers(): void {
  class Worker extends threads.Worker {
    constructor(script: string | URL, options: ConstructorParameters<typeof threads.Worker>[1] = {}) {
      const file = carried(script)
      if (file === undefined) super(script, options)
      else super(`(() => {${bytesOf('loader').toString()}\n})()`, { ...options, eval: true, argv: [...(options.argv ?? []), file] })
    }
  }
  Reflect.set(threads, 'Worker', Worker)
}

/**
 * Loads an addon from ../lib/polycast beside the executable, where the deb and the image have it. Without that copy it is written to a
 * private folder and removed as soon as it is loaded. Several places are tried, because any of them may be read-only, full or `noexec`.
 *
 * The system never unloads an addon, and threads start all day. So the main thread keeps its copy open, and other threads load that one.
 */
function hookAddons(): void {
  const open = process.dlopen.bind(process)
  process.dlopen = (addon, file, ...flags) => {
    if (!files.has(file)) return open(addon, file, ...flags)
    const shared = threads.getEnvironmentData(file) as string | undefined
    if (shared !== undefined && fs.existsSync(shared)) return open(addon, shared, ...flags)
    const load = (copy: string): void => {
      open(addon, copy, ...flags)
      if (threads.isMainThread) threads.setEnvironmentData(file, `/proc/self/fd/${fs.openSync(copy, 'r')}`)
    }
    const bytes = bytesOf(file)
    const reasons: string[] = []
    try {
      const installed = path.join(process.execPath, '../../lib/polycast', path.basename(file))
      // Only root may own it: another user could swap the file between the comparison and the loading.
      if (isRootsAlone(installed) && fs.readFileSync(installed).equals(bytes)) return load(installed)
    } catch {
      // There is no usable copy, so the addon is unpacked.
    }
    const { TMPDIR, STATE_DIRECTORY, POLYCAST_DATA, HOME } = process.env
    for (const place of new Set([TMPDIR, '/tmp', '/dev/shm', '/var/tmp', STATE_DIRECTORY, POLYCAST_DATA, HOME])) {
      if (place === undefined || place === '') continue
      let folder: string | undefined
      try {
        folder = fs.mkdtempSync(path.resolve(place, '.polycast-'))
        fs.writeFileSync(path.join(folder, path.basename(file)), bytes)
        return load(path.join(folder, path.basename(file)))
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        reasons.push(`${place} (${code === 'ERR_DLOPEN_FAILED' ? message.split(': ').at(-1) : code})`)
      } finally {
        if (folder !== undefined) fs.rmSync(folder, { recursive: true, force: true })
      }
    }
    const message = `${path.basename(file)} cannot be unpacked and loaded in ${reasons.join(', ')}.`
    // The packages catch this error, and would report a missing file instead.
    process.stderr.write(`polycast: ${message}\n  Set TMPDIR to a folder that this user can write and that is not mounted noexec.\n`)
    throw new Error(message)
  }
}

function isRootsAlone(name: string): boolean {
  const { uid, mode } = fs.statSync(name)
  return uid === 0 && (mode & 0o022) === 0 && (name === '/' || isRootsAlone(path.dirname(name)))
}

hookModules()
hookReading()
hookWorkers()
hookAddons()
modules.syncBuiltinESMExports()
const entry = threads.isMainThread ? path.join(ROOT, manifestIn(ROOT)!.bin!['polycast']!) : process.argv.pop()!
void import(`file://${entry}`)
