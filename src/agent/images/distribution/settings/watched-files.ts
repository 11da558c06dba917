/**
 * Reads the small files of registries' settings, and reads them again when they change. It looks at a file when that is needed, at most
 * once a second. The calls are synchronous, so that one request sees one state; they take microseconds on a local disk.
 */
import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import type { SettingsInput } from '../../../../core/lib/mirror/registry-settings.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { lenientTextOf } from '../../../../system/files/text-file.ts'

/** A file's bytes, or a directory's sorted names joined by line feeds. The object stays the same until the file changes. */
export type FileState =
  | { readonly text: string; readonly sha256: string }
  /** `bytes` is the size of a file that cannot be read. */
  | { readonly error: NodeJS.ErrnoException; readonly bytes?: number }

const LOOK_MS = 1000
const MAX_FILES = 4096
const MAX_FILE_BYTES = 4 * 1024 * 1024

export class WatchedFiles {
  readonly #clock: Clock
  readonly #seen = new Map<string, { readonly at: number; readonly stamp: string; readonly state: FileState }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  read(path: string): FileState {
    const at = this.#clock.now()
    const before = this.#seen.get(path)
    if (before !== undefined && Math.abs(at - before.at) < LOOK_MS) return before.state
    const seen = { at, ...look(path, before) }
    remember(this.#seen, path, seen, MAX_FILES)
    return seen.state
  }

  /** Whether an engine's file below `root` is known to have changed. An agent in a container may not see these files at all. */
  hasChanged(root: string, { path, sha256, bytes }: SettingsInput): boolean {
    const state = this.read(root + path)
    if ('text' in state) return state.sha256 !== sha256
    if (isMissing(state)) return sha256 !== null && existsSync(dirname(root + path))
    return state.bytes !== undefined && (sha256 === null || (bytes ?? state.bytes) !== state.bytes)
  }
}

export function isMissing(state: FileState): boolean {
  return 'error' in state && (state.error.code === 'ENOENT' || state.error.code === 'ENOTDIR')
}

function look(path: string, before?: { stamp: string; state: FileState }): { stamp: string; state: FileState } {
  let bytes: number | undefined
  try {
    const found = statSync(path)
    const stamp = [found.dev, found.ino, found.size, found.mtimeMs, found.ctimeMs].join(' ')
    if (stamp === before?.stamp) return { stamp, state: before.state }
    // Only directories and small regular files are read. Reading a pipe would block the agent.
    if (!found.isDirectory() && (!found.isFile() || found.size > MAX_FILE_BYTES)) throw new Error('it is no regular file of at most 4 MiB')
    if (found.isFile()) bytes = found.size
    const content = found.isFile() ? readFileSync(path) : readdirSync(path).toSorted().join('\n')
    return { stamp, state: { text: typeof content === 'string' ? content : lenientTextOf(content), sha256: hash('sha256', content) } }
  } catch (error) {
    return { stamp: '', state: { error: error as NodeJS.ErrnoException, bytes } }
  }
}
