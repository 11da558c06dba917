/**
 * Opens the directories that a batch of calls works in, one after the other. Each name on the way is opened by itself and without following
 * a link, so a link that somebody swaps in leads nowhere. Neighbours are cheap, because the directory above the present one stays open.
 */
import * as fs from 'node:fs'
import { nativePath, type NativePath } from '../../system/files/native-path.ts'
import { O_PATH } from '../../system/files/directory.ts'
import { fsCall, type Series } from '../../system/mounts/call-series.ts'

const { O_DIRECTORY, O_NOFOLLOW } = fs.constants

interface Opened {
  readonly path: string
  readonly prefix: string
  readonly fd?: number
}

export class HomeCursor {
  readonly #top: Opened
  #parent: Opened
  #home: Opened

  /** `prefix` is that of a `Base`. */
  constructor(prefix: string) {
    this.#top = this.#parent = this.#home = { path: '', prefix }
  }

  /** The prefix for the names in a directory below the base. It is valid until the next call. Throws errno errors. */
  *prefixOf(home: string): Series<string> {
    if (home === this.#home.path) return this.#home.prefix
    if (!this.#leadsTo(home)) {
      closeIfOwn(this.#home)
      this.#home = this.#parent
      this.#parent = this.#top
      if (!this.#leadsTo(home)) this.close()
    }
    while (this.#home.path !== home) {
      const start = this.#home.path === '' ? 0 : this.#home.path.length + 1
      const end = home.indexOf('/', start)
      const path = end < 0 ? home : home.slice(0, end)
      const child = yield* this.#open(path, this.#home.prefix + path.slice(start))
      closeIfOwn(this.#parent)
      this.#parent = this.#home
      this.#home = child
    }
    return this.#home.prefix
  }

  /** The path of an entry below a home. No link in `path` is followed either, because another user may put one in a stage's place. */
  *at(home: string, path: string): Series<NativePath> {
    const slash = path.lastIndexOf('/')
    const directory = slash < 0 ? home : home === '' ? path.slice(0, slash) : `${home}/${path.slice(0, slash)}`
    return nativePath((yield* this.prefixOf(directory)) + path.slice(slash + 1))
  }

  close(): void {
    closeIfOwn(this.#home)
    closeIfOwn(this.#parent)
    this.#home = this.#parent = this.#top
  }

  #leadsTo(home: string): boolean {
    const { path } = this.#home
    return path === '' || path === home || home.startsWith(`${path}/`)
  }

  *#open(path: string, at: string): Series<Opened> {
    if (at.startsWith('/proc/self/fd/')) {
      const fd = yield* fsCall('open', nativePath(at), O_PATH | O_DIRECTORY | O_NOFOLLOW)
      return { path, prefix: `/proc/self/fd/${fd}/`, fd }
    }
    if ((yield* fsCall('lstat', nativePath(at))).isDirectory()) return { path, prefix: `${at}/` }
    throw Object.assign(new Error('not a directory'), { code: 'ENOTDIR', syscall: 'lstat' })
  }
}

function closeIfOwn({ fd }: Opened): void {
  if (fd !== undefined) fs.closeSync(fd)
}
