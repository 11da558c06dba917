/**
 * Makes read-only directories writable while an output works in them. This applies only to directories that were delivered and that this
 * user owns. Root does not need it, and a directory that the machine itself has protected stays protected.
 */
import * as fs from 'node:fs'
import type { Delivered } from './delivered.ts'
import type { Directories, Directory } from './disk/directory.ts'
import { isOwn } from './disk/permissions.ts'

const MAY_WRITE = 0o200

/** The directories that one output has made writable. */
export class ReadOnly {
  readonly #name: string
  readonly #before: Delivered | undefined
  readonly #modes: Map<string, number> = new Map()

  /** `name` is the destination's name in its parent. */
  constructor(name: string, before: Delivered | undefined) {
    this.#name = name
    this.#before = before
  }

  /** Whether a delivery made this directory. `home` is relative to the destination's parent. */
  mayOpen(home: string): boolean {
    const path = home === this.#name ? '' : home.slice(this.#name.length + 1)
    return home !== '' && !home.startsWith('/') && (this.#before?.entries.get(path)?.some(({ kind }) => kind === 'directory') ?? false)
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
