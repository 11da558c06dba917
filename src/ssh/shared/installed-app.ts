/**
 * Finds the files of the app in this installation: everything that an agent needs beside Node. The executable shows its files only to
 * `readFileSync`, `readdirSync` and `existsSync`, so this module does without `stat`.
 */
import { createHash } from 'node:crypto'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, readSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HASH_PACKAGE } from '../../system/native/blake-hash.ts'

/** Contents by their paths in the package. */
export type Files = Map<string, Buffer>

export const LAUNCHER = 'dist/bundle/polycast.cjs'
/** The names of the files of a dependency that are kept. */
export const NEEDED_FILE: RegExp = /\.(?:[cm]?js|json|node)$|\bLICENSE(?:\.txt)?$/

const BUNDLE = 'dist/bundle/program.code'
/** The length of the bundle's header, which holds a hash of the rest of the bundle. */
const BUNDLE_HEAD_BYTES = 29
/** The dependencies that are not in the bundle. AWS's packages add a tenth to the compressed app. */
const UNBUNDLED = [HASH_PACKAGE, 'koffi', '@aws-sdk/credential-providers', '@smithy/core']
const SKIPPED_NAME = /\.|^(?:node_modules|dist-es|dist-types|esm|web|vendor|doc)$/
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

export function isExecutable(): boolean {
  return process.getBuiltinModule('node:sea').isSea()
}

/** 16 hex digits that tell this build from others. They are the same on all processors, and however the build was installed. */
export function buildId(): string {
  const sum = createHash('sha256').update(manifestIn(ROOT).version).update(bundleHead())
  for (const name of resources(ROOT)) sum.update(readFileSync(join(ROOT, name)))
  return sum.digest('hex').slice(0, 16)
}

/** The app, with the addons of this machine. Its dependencies are laid out as by npm, wherever they are here. */
export function installedApp(root: string = ROOT): Files {
  const own = ['package.json', 'LICENSE', LAUNCHER, BUNDLE, 'dist/bundle/licenses.md', ...resources(root)]
  const files: Files = new Map(own.filter((name) => existsSync(join(root, name))).map((name) => [name, readFileSync(join(root, name))]))
  const placed = new Map<string, string>()
  const dependants = [{ folder: root, place: '.', names: UNBUNDLED }]
  for (const dependant of dependants)
    for (const name of dependant.names) {
      const found = lookUpPaths(dependant.folder, name).find((path) => existsSync(join(path, 'package.json')))
      if (found === undefined) continue
      const folder = isExecutable() ? found : realpathSync(found)
      const visible = lookUpPaths(dependant.place, name).find((path) => placed.has(path))
      if (visible !== undefined && placed.get(visible) === folder) continue
      const place = join(visible === undefined ? '.' : dependant.place, 'node_modules', name)
      placed.set(place, folder)
      for (const file of neededBelow(folder)) files.set(join(place, file), readFileSync(join(folder, file)))
      const { dependencies, optionalDependencies } = manifestIn(folder)
      dependants.push({ folder, place, names: Object.keys({ ...dependencies, ...optionalDependencies }) })
    }
  return files
}

function resources(root: string): string[] {
  const page = namesIn(join(root, 'dist/dashboard/page')).map((name) => `dist/dashboard/page/${name}`)
  return [...page, 'deploy/debian/agent.yaml', 'deploy/debian/polycast.service']
}

function bundleHead(): Buffer {
  if (isExecutable()) return readFileSync(join(ROOT, BUNDLE)).subarray(0, BUNDLE_HEAD_BYTES)
  const [descriptor, head] = [openSync(join(ROOT, BUNDLE), 'r'), Buffer.alloc(BUNDLE_HEAD_BYTES)]
  readSync(descriptor, head)
  closeSync(descriptor)
  return head
}

function manifestIn(folder: string): { version: string; dependencies?: object; optionalDependencies?: object } {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { version: string }
}

/** The paths at which Node looks for a package, the nearest first. */
function lookUpPaths(folder: string, name: string): string[] {
  return [join(folder, 'node_modules', name), ...(dirname(folder) === folder ? [] : lookUpPaths(dirname(folder), name))]
}

function neededBelow(folder: string): string[] {
  return namesIn(folder).flatMap((name) => {
    if (NEEDED_FILE.test(name)) return name
    return SKIPPED_NAME.test(name) ? [] : neededBelow(join(folder, name)).map((file) => join(name, file))
  })
}

/** Lists a folder in sorted order. Returns an empty list if the path is a file or does not exist. */
function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).toSorted()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}
