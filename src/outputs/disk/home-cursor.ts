/**
 * Opens the directories that a batch of calls works in, one after the other. Each name on the way is opened by itself and without following
 * a link, so a link that somebody swaps in leads nowhere. Neighbours are cheap, because the directories above the present one stay open.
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

/** So many directories on the way stay open. A cursor that goes up further begins at the base again. */
const MAX_OPEN = 8

export class HomeCursor {
  readonly #top: Opened
  /** The last directories on the way to the present one, which is at the end. */
  readonly #way: Opened[] = []

  /** `prefix` is that of a `Base`. */
  constructor(prefix: string) {
    this.#top = { path: '', prefix }
  }

  /** The prefix for the names in a directory below the base. It is valid until the next call. Throws errno errors. */
  *prefixOf(home: string): Series<string> {
    const way = this.#way
    while (way.length > 0 && !leadsTo(way.at(-1)!.path, home)) closeIfOwn(way.pop()!)
    let here = way.at(-1) ?? this.#top
    while (here.path !== home) {
      const start = here.path === '' ? 0 : here.path.length + 1
      const end = home.indexOf('/', start)
      const path = end < 0 ? home : home.slice(0, end)
      here = yield* this.#open(path, here.prefix + path.slice(start))
      if (way.push(here) > MAX_OPEN) closeIfOwn(way.shift()!)
    }
    return here.prefix
  }

  /** The path of an entry below a home. No link in `path` is followed either, because another user may put one in a stage's place. */
  *at(home: string, path: string): Series<NativePath> {
    const slash = path.lastIndexOf('/')
    return nativePath((yield* this.prefixOf(below(home, slash < 0 ? '' : path.slice(0, slash)))) + path.slice(slash + 1))
  }

  close(): void {
    for (const opened of this.#way.splice(0)) closeIfOwn(opened)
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

/** The path of a directory below a home. Each may be empty. */
export function below(home: string, directory: string): string {
  return directory === '' ? home : home === '' ? directory : `${home}/${directory}`
}

function leadsTo(path: string, home: string): boolean {
  return path === home || (home[path.length] === '/' && home.startsWith(path))
}

function closeIfOwn({ fd }: Opened): void {
  if (fd !== undefined) fs.closeSync(fd)
}
