/**
 * Makes read-only directories writable while an output works in them. This applies only to directories that this user owns, and that were
 * delivered or are read-only at the source too. Root does not need it, and a directory that only the machine has protected stays protected.
 */
import type { Delivered } from './delivered.ts'
import type { Directories, Directory } from '../system/files/directory.ts'
import { isOwn } from './disk/permissions.ts'
import type { Entries } from './phases/planned-entries.ts'
import { pooled } from '../system/mounts/pool-calls.ts'

const MAY_WRITE = 0o200

/** The directories that one output has made writable. */
export class ReadOnly {
  readonly #name: string
  readonly #before: Delivered | undefined
  readonly #entries: Entries
  readonly #isRoot: boolean
  readonly #opened: Set<string> = new Set()

  /** `name` is the destination's name in its parent. A destination that is a root is never made writable. */
  constructor(name: string, before: Delivered | undefined, entries: Entries, isRoot: boolean = false) {
    this.#isRoot = isRoot
    this.#name = name
    this.#before = before
    this.#entries = entries
  }

  /** Whether `open` applies to a directory of this user. `home` is relative to the destination's parent. */
  mayOpen(home: string): boolean {
    const path = home === this.#name ? '' : home.slice(this.#name.length + 1)
    if (home === '' || home.startsWith('/') || (path === '' && this.#isRoot)) return false
    if (this.#before?.entries.get(path)?.some(({ kind }) => kind === 'directory') === true) return true
    const index = this.#entries.find(path)
    return index !== undefined && this.#entries.kindAt(index) === 'directory' && (this.#entries.modeAt(index) & MAY_WRITE) === 0
  }

  /** Makes a directory writable for this user. */
  async open(home: string, directory: Directory): Promise<void> {
    if (process.geteuid?.() === 0 || this.#opened.has(home) || !this.mayOpen(home)) return
    const { mode, uid } = await pooled.stat(directory.at('.'))
    if ((mode & MAY_WRITE) !== 0 || !isOwn({ uid })) return
    await pooled.chmod(directory.at('.'), (mode & 0o7777) | MAY_WRITE)
    this.#opened.add(home)
  }

  /** Makes the directories read-only again, also after a failure. Their other bits stay, since the output may have made those stricter. */
  async close(directories: Directories): Promise<void> {
    // A directory may be gone by now.
    for (const home of this.#opened) await directories.in(home, protect).catch(() => undefined)
    this.#opened.clear()
  }
}

async function protect(directory: Directory): Promise<void> {
  const { mode } = await pooled.stat(directory.at('.'))
  await pooled.chmod(directory.at('.'), mode & 0o7777 & ~MAY_WRITE)
}
