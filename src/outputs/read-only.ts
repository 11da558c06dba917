/**
 * Makes read-only directories writable while an output works in them. This applies only to directories that this user owns, and that were
 * delivered or are read-only at the source too. Root does not need it, and a directory that only the machine has protected stays protected.
 */
import * as fs from 'node:fs'
import type { Delivered } from './delivered.ts'
import type { Directories, Directory } from './disk/directory.ts'
import { isOwn } from './disk/permissions.ts'
import type { TreeEntry } from '../core/content/tree.ts'

const MAY_WRITE = 0o200

/** The directories that one output has made writable. */
export class ReadOnly {
  readonly #name: string
  readonly #before: Delivered | undefined
  /** The paths of the source's read-only directories. */
  readonly #atSource: ReadonlySet<string>
  readonly #modes: Map<string, number> = new Map()

  /** `name` is the destination's name in its parent. */
  constructor(name: string, before: Delivered | undefined, entries: readonly { readonly entry: TreeEntry }[]) {
    this.#name = name
    this.#before = before
    const locked = entries.filter(({ entry }) => entry.kind === 'directory' && (entry.mode & MAY_WRITE) === 0)
    this.#atSource = new Set(locked.map(({ entry }) => entry.path))
  }

  /** Whether `open` applies to a directory of this user. `home` is relative to the destination's parent. */
  mayOpen(home: string): boolean {
    const path = home === this.#name ? '' : home.slice(this.#name.length + 1)
    if (home === '' || home.startsWith('/')) return false
    return this.#atSource.has(path) || this.#before?.entries.get(path)?.some(({ kind }) => kind === 'directory') === true
  }

  /** Makes a directory writable for this user. */
  async open(home: string, directory: Directory): Promise<void> {
    if (process.geteuid?.() === 0 || this.#modes.has(home) || !this.mayOpen(home)) return
    const { mode, uid } = await fs.promises.stat(directory.at('.'))
    if ((mode & MAY_WRITE) !== 0 || !isOwn({ uid })) return
    await fs.promises.chmod(directory.at('.'), (mode & 0o7777) | MAY_WRITE)
    this.#modes.set(home, mode & 0o7777)
  }

  /** Restores the original modes. Also called after a failure. */
  async close(directories: Directories): Promise<void> {
    for (const [home, mode] of this.#modes) {
      // The directory may be gone by now.
      await directories.in(home, (directory) => fs.promises.chmod(directory.at('.'), mode)).catch(() => undefined)
    }
    this.#modes.clear()
  }
}
