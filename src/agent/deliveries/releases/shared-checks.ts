/**
 * Refuses a release whose shared paths would lose data or give the machine a developer's settings. A delivery and a dry run call the same
 * checks, before any path is moved or linked.
 */
import { dirname, join, resolve } from 'node:path'
import type { TreeEntry } from '../../../core/content/tree.ts'
import { allows } from '../../../core/lib/hazards/hazard-table.ts'
import { andMore } from '../../../outputs/hazards/plan-facts.ts'
import { namesIn } from '../../../system/files/directory.ts'
import { lookAt } from '../../../system/files/look.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import type { Placing } from '../../../outputs/placing.ts'
import { CURRENT, RELEASES } from '../../../outputs/release-links.ts'
import { errnoOf } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { barePath } from '../../../core/delivery/destination/shared-names.ts'
import { ownFiles } from './own-files.ts'
import { SHARED } from './release-layout.ts'
import { existingPath, hasOwn, isProvided, missingShared, NOT_IN_RELEASE } from './shared-paths.ts'
import type { Workspace } from './workspace.ts'

/** The entries of a content at and below a path, the path itself first. */
export type ReadEntries = (path: string) => AsyncIterable<TreeEntry> | Iterable<TreeEntry>

interface Sharing {
  readonly shared?: readonly string[]
  readonly placing?: Placing
  readonly undoes?: string
}

/** A path up to its last name that looks like a pattern or a list. Other brackets are common in real names, such as `pages/[id]`. */
const PATTERN_OR_LIST = /^.*(?:[*?,{}]|\[(?:\w-\w)+\]|\/\s|\s\.|^\.\S+\s)[^/]*/s
const DATABASE = /\.(?:db3?|sqlite3?|duckdb|mdb|rdb|aof)(?:-wal)?$/i
/** Settings, keys and databases, by their names or those of their directories. */
const SETTINGS =
  /(?:^|\/)(?:\.env[^/]*|(?:conf|config|etc|secrets|credentials|keys)\/.*|[^/]*(?:config|settings)[^/]*)$|\.(?:env|ini|conf|cfg|ya?ml|toml|json|properties|key|pem|p12|jks)$/i
/** Files that only keep their directory in a repository, or that show what the real file looks like. */
const PLACEHOLDER = /(?:^|\/)\.(?:git)?(?:keep|ignore)$|\.(?:example|sample|dist)$/
/** The next release does not miss these. */
const PASSING = /(?:^|\/)(?:node_modules|\.?cache|te?mp|logs?)$|\.(?:log(?:\.\w+)*|pid|lock)$/

/** Errors: shared-path-missing, shared-from-source. */
export async function checkShared(dest: string, { shared = [], placing, undoes }: Sharing, entriesAt: ReadEntries): Promise<void> {
  const running = await existingPath(join(dest, CURRENT))
  const isInRunning = async (path: string): Promise<boolean> => running !== undefined && (await hasOwn(dest, running, path))
  const copied: string[] = []
  for (const given of shared) {
    const path = barePath(given)
    const [odd] = (undoes === undefined && PATTERN_OR_LIST.exec(path)) || []
    if (odd !== undefined && !(await hasFiles(join(dest, SHARED, odd))) && (await firstOf(entriesAt(odd))) === undefined) {
      const isReal = odd === path ? await isInRunning(path) : running !== undefined && (await hasFiles(join(running, odd)))
      if (!isReal) throw fail('shared-path-missing', { path: given, reason: 'nothing has that very name', variant: 'pattern' })
    }
    if ((await isProvided(dest, path)) || (await isInRunning(path)) || undoes !== undefined) continue
    const top = await firstOf(entriesAt(path))
    if (top === undefined && given === path) throw missingShared(dest, path, NOT_IN_RELEASE)
    // In a dry run the new release does not exist, so only a link that leads out of it can be followed.
    const outside = top?.target && (await existingPath(resolve(dest, RELEASES, 'new', dirname(path), top.target)))
    if (outside) throw missingShared(dest, path, `the release's link leads to ${outside}`)
    copied.push(path)
  }
  for (const path of allows(placing, 'shared-from-source') ? [] : copied) {
    for await (const entry of entriesAt(path))
      if (isSeedOfHarm(path, entry)) throw fail('shared-from-source', { path: join(dest, SHARED, entry.path), file: entry.path })
  }
}

/**
 * Looks for files that the application has written in the running release, outside of the paths that are or were shared. Returns a
 * sentence about them. Logs and caches do not count, and a database is refused, unless an undo leaves it. Errors: database-not-shared.
 */
export async function checkLeftBehind(workspace: Workspace, { shared = [], placing, undoes }: Sharing): Promise<string[]> {
  const { layout, history } = workspace
  const name = await layout.folderInUse()
  const running = history.folders.find((folder) => folder.name === name)
  if (running === undefined) return []
  const known = [...shared, ...(placing?.unshared ?? [])].map(barePath)
  const skips = (path: string): boolean => PASSING.test(path) || known.includes(path.replace(/-(?:wal|shm)$/, ''))
  const mayLeave = undoes !== undefined || allows(placing, 'database-not-shared')
  let [count, first] = [0, '']
  try {
    for await (const { files } of ownFiles(workspace, running, { skips, mayBeEdited: (path) => DATABASE.test(path) })) {
      for (const { path } of files.filter((file) => file.found.kind === 'file' && file.found.bytes > 0)) {
        if (!mayLeave && DATABASE.test(path))
          throw fail('database-not-shared', { path: layout.pathOf(join(CURRENT, path)), file: path.replace(/-wal$/, '') })
        if (count++ === 0) first = path
      }
    }
  } catch (error) {
    // A directory that the application has closed to this user keeps its release from being removed, and that is reported then.
    if (errnoOf(error) !== 'EACCES') throw error
  }
  if (count === 0) return []
  return [`this release lacks files that were written in the one before, because they are not --shared: ${andMore(first, count)}`]
}

/**
 * Whether an entry of the source must not become the machine's lasting file. Directories, empty files and placeholders are only a skeleton,
 * and other files in a shared directory, such as sample pictures, are harmless too.
 */
function isSeedOfHarm(top: string, { path, kind, bytes }: TreeEntry): boolean {
  if (kind !== 'file' || bytes === 0) return false
  return path === top || (!PLACEHOLDER.test(path) && (SETTINGS.test(path) || DATABASE.test(path)))
}

/** Whether a path is a file, or a directory with an entry. Version 0.6.0 has made an empty directory for each pattern. */
async function hasFiles(path: string): Promise<boolean> {
  const found = await lookAt(nativePath(path)).catch(() => undefined) // A parent may be a file.
  if (found?.kind !== 'directory') return found !== undefined
  for (const name of await namesIn(nativePath(path))) if (await hasFiles(join(path, name))) return true
  return false
}

async function firstOf(entries: ReturnType<ReadEntries>): Promise<TreeEntry | undefined> {
  for await (const entry of entries) return entry
  return undefined
}
