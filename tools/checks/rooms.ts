/**
 * Holds the source tree against room-table.ts: the direction of imports, the use of packages, the names of files, and the size of folders.
 * It also keeps the fallbacks for older agents in their folder.
 *
 * Imports are found by their text. That is reliable because the formatter writes them all alike.
 */
import { readFile, readdir } from 'node:fs/promises'
import path from 'node:path'
import { builtinModules } from 'node:module'
import { circlesOf } from './circles.ts'
import { ORDER_EXCEPTIONS, ROOMS, WINGS } from './room-table.ts'
import type { OrderException, Room } from './room-table.ts'

/** Entry points have the names that their users expect. */
const ENTRY_NAMES: ReadonlySet<string> = new Set(['index.ts', 'main.ts'])

const MAX_FILES_IN_FOLDER = 26

const COMPAT_FOLDER = 'src/agent/cluster/calls/compat/'
/** These read no errors of members. The first two read those of other programs, and the mirror reads this agent's own. */
const OTHER_ERROR_READERS = [
  'src/agent/cluster/etcd/',
  'src/agent/transfer/sources/',
  'src/agent/images/distribution/mirror/mirror-errors.ts',
]
/** Ways to judge an error by a missing call or by its words. The name of a flag is no such word, since it never changes. */
const ERROR_GUESSES = [
  /params\['unknownCall'\]/,
  /(?:\['reason'\]\)?|\.message)\.(?:includes|startsWith|endsWith|match)\((?!'--)/,
  /\.test\((?:String\()?[\w.]*params\['reason'\]/,
]

export interface Import {
  /** The text between the quotes. */
  readonly specifier: string
  /** True for `import type` and `export type`: gone after compiling. */
  readonly isType: boolean
  /** True for `import('…')`: loaded when it is wanted. */
  readonly isDynamic: boolean
}

const STATIC_IMPORT = /^(?:import|export)\s(?<type>type\s)?(?:[^'"]*?\sfrom\s)?'(?<specifier>[^']+)'/gm
const DYNAMIC_IMPORT = /\bimport\('(?<specifier>[^']+)'\)/g

/** Imports of a module, in the order of their kinds. */
export function importsOf(source: string): Import[] {
  const imports: Import[] = []
  for (const { groups } of source.matchAll(STATIC_IMPORT)) {
    imports.push({ specifier: groups!['specifier']!, isType: groups!['type'] !== undefined, isDynamic: false })
  }
  for (const { groups } of source.matchAll(DYNAMIC_IMPORT)) {
    imports.push({ specifier: groups!['specifier']!, isType: false, isDynamic: true })
  }
  return imports
}

/** @returns the fault of one import of one file (both relative to the root), or undefined. */
export function complaintAboutImport(file: string, { specifier, isType, isDynamic }: Import): string | undefined {
  const room = roomOf(file)
  if (room === undefined) return undefined
  const fault = (reason: string): string => `${file} imports ${specifier}: ${reason}`
  if (!specifier.startsWith('.')) {
    if (specifier.startsWith('#')) return fault('inside src/ imports are relative')
    if (room.packages?.includes(specifier) === true) return undefined
    if (room.isPure === true && !file.endsWith('.test.ts')) return fault(`${room.folder} uses no package and no module of Node`)
    // Modules that exist only with the prefix, such as node:test, are listed with it.
    return !specifier.startsWith('node:') && builtinModules.includes(specifier) ? fault(`write node:${specifier}`) : undefined
  }
  const target = path.join(path.dirname(file), specifier)
  if (isForTests(target) && !isForTests(file)) return fault('the package ships no test helper')
  if (roomOf(target) === room) return undefined
  const allowed = [...room.mayImport, ...(isType ? (room.mayImportTypesOf ?? []) : [])]
  // A test may set up the rooms above its own.
  if (isForTests(file) && file.startsWith('src/agent/')) allowed.push('src/agent')
  // The command line loads parts of the agent only when it needs them: to run one, or to word an error.
  if (room.folder === 'src/cli' && isDynamic) allowed.push('src/agent')
  if (allowed.some((other) => covers(other, target))) return undefined
  const permitted = [...room.mayImport, ...(room.mayImportTypesOf ?? []).map((folder) => `types of ${folder}`)]
  return fault(`${room.folder} may import ${permitted.length > 0 ? permitted.join(', ') : 'no other room'} (tools/checks/room-table.ts)`)
}

/** @returns a line for each row that names a room after it. A table without such rows has no circle. */
export function complaintsAboutOrder(rooms: readonly Room[]): string[] {
  return rooms.flatMap(({ folder, mayImport }, index) =>
    mayImport
      .filter((other) => rooms.slice(index + 1).some((later) => later.folder === other))
      .map((other) => `${folder} may not import ${other}, which stands after it in tools/checks/room-table.ts`),
  )
}

/** @returns a line for each row that names a room in a later folder of the agent, and for each exception that no row needs. */
export function complaintsAboutWings(rooms: readonly Room[], exceptions: readonly OrderException[]): string[] {
  const rankOf = (folder: string): number => Object.keys(WINGS).findIndex((wing) => `${folder}/`.startsWith(`src/agent/${wing}/`))
  const upward = rooms
    .filter(({ folder }) => rankOf(folder) >= 0)
    .flatMap(({ folder, mayImport, mayImportTypesOf = [] }) => [...mayImport, ...mayImportTypesOf].map((to) => ({ from: folder, to })))
    .filter(({ from, to }) => rankOf(to) > rankOf(from))
  return [
    ...upward
      .filter(({ from, to }) => !exceptions.some((other) => other.from === from && other.to === to))
      .map(({ from, to }) => `${from} may not import ${to}: the order of the folders is ${Object.keys(WINGS).join(', ')}`),
    ...exceptions
      .filter(({ from, to }) => !upward.some((other) => other.from === from && other.to === to))
      .map(({ from, to }) => `${from} needs no exception for ${to}: remove it from tools/checks/room-table.ts`),
  ]
}

/** @returns a line for each folder of the agent without a row, and for each name that two files of the product share. */
export function complaintsAboutNames(files: readonly string[]): string[] {
  const complaints = new Set<string>()
  const firsts = new Map<string, string>()
  for (const file of files) {
    const [folder, name] = [path.dirname(file), path.basename(file)]
    if (roomOf(file)?.folder === 'src/agent' && folder !== 'src/agent') complaints.add(`${folder} has no row in tools/checks/room-table.ts`)
    if (name.endsWith('.test.ts') || ENTRY_NAMES.has(name)) continue
    if (firsts.has(name)) complaints.add(`${file} and ${firsts.get(name)} have the same name: give them names that tell them apart`)
    else firsts.set(name, file)
  }
  return [...complaints]
}

/**
 * @returns a line for each folder with too many files, and for each circle of files. `imports` has those of each file. Imports of types and
 * `import()` count too: they cannot fail at the start, but a reader still has to know all files of a circle at once.
 */
export function complaintsAboutShape(imports: ReadonlyMap<string, readonly Import[]>): string[] {
  const sources = [...imports].filter(([file]) => !isForTests(file))
  const counts = new Map<string, number>()
  for (const [file] of sources) counts.set(path.dirname(file), (counts.get(path.dirname(file)) ?? 0) + 1)
  const edges = sources.map(([file, found]) => [file, found.map(({ specifier }) => path.join(path.dirname(file), specifier))] as const)
  return [
    ...[...counts]
      .filter(([, count]) => count > MAX_FILES_IN_FOLDER)
      .map(([folder, count]) => `${folder} has ${count} source files: divide them among folders by their jobs`),
    ...circlesOf(new Map(edges)).map((circle) => `these files import each other: ${circle.join(', ')}`),
  ]
}

/** @returns a line for each place in the agent that judges an error by a missing call or by its words, outside the folder for that. */
export function complaintsAboutFallbacks(file: string, source: string): string[] {
  const isExempt = isForTests(file) || [COMPAT_FOLDER, ...OTHER_ERROR_READERS].some((place) => file.startsWith(place))
  if (isExempt || !file.startsWith('src/agent/')) return []
  const advice = `ask calls.supports, use the error's code, or put the fallback into ${COMPAT_FOLDER}`
  return source
    .split('\n')
    .flatMap((line, index) => (ERROR_GUESSES.some((guess) => guess.test(line)) ? `${file}:${index + 1}: ${advice}` : []))
}

/** Whether an entry of `mayImport` permits a file. */
function covers(entry: string, file: string): boolean {
  return file === entry || file.startsWith(`${entry}/`)
}

function isForTests(file: string): boolean {
  return file.endsWith('.test.ts') || file.includes('/testing/')
}

/** The innermost room that holds a file. */
function roomOf(file: string): Room | undefined {
  return ROOMS.filter(({ folder }) => file.startsWith(`${folder}/`)).toSorted((a, b) => b.folder.length - a.folder.length)[0]
}

/** Checks the table, and every file below src/. */
export async function checkRooms(root: string): Promise<string[]> {
  const entries = await readdir(path.join(root, 'src'), { recursive: true, withFileTypes: true })
  const files = entries
    .filter((entry) => entry.isFile() && /\.tsx?$/.test(entry.name))
    .map((entry) => path.relative(root, path.join(entry.parentPath, entry.name)))
  const sources = await Promise.all(files.map(async (file) => [file, await readFile(path.join(root, file), 'utf8')] as const))
  const imports = new Map(sources.map(([file, source]) => [file, importsOf(source)]))
  const complaints = [...imports].flatMap(([file, all]) => all.flatMap((found) => complaintAboutImport(file, found) ?? []))
  return [
    ...complaintsAboutOrder(ROOMS),
    ...complaintsAboutWings(ROOMS, ORDER_EXCEPTIONS),
    ...complaintsAboutNames(files),
    ...complaintsAboutShape(imports),
    ...complaints,
    ...sources.flatMap(([file, source]) => complaintsAboutFallbacks(file, source)),
  ]
}
