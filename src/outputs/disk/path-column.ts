/**
 * Many paths in little memory. They are packed into pages of text, in which neighbours share their directory. Reading them in order is
 * cheap, because the last page that was read stays unpacked.
 *
 *   page   (directory NUL names) joined by NUL; the directory is empty or ends with a slash, and the names are joined by slashes
 */

/** Paths by their indexes. */
export interface Paths {
  readonly count: number
  pathAt(index: number): string
}

export const PATHS_PER_PAGE = 256

export class PathColumn implements Paths {
  readonly #pages: string[] = []
  /** The paths after the last full page. */
  #rest: string[] = []
  #unpacked: { readonly page: number; readonly paths: readonly string[] } | undefined

  get count(): number {
    return this.#pages.length * PATHS_PER_PAGE + this.#rest.length
  }

  add(path: string): void {
    if (this.#rest.push(path) < PATHS_PER_PAGE) return
    this.#pages.push(pack(this.#rest))
    this.#rest = []
  }

  pathAt(index: number): string {
    const page = Math.floor(index / PATHS_PER_PAGE)
    if (page === this.#pages.length) return this.#rest[index % PATHS_PER_PAGE]!
    if (this.#unpacked?.page !== page) this.#unpacked = { page, paths: unpack(this.#pages[page]!) }
    return this.#unpacked.paths[index % PATHS_PER_PAGE]!
  }

  /** The pages with the paths from `first` to `end`. Both are the beginning of a page, or `end` is the count. */
  pages(first: number, end: number): string[] {
    const pages = this.#pages.slice(first / PATHS_PER_PAGE, Math.floor(end / PATHS_PER_PAGE))
    return end % PATHS_PER_PAGE === 0 ? pages : [...pages, pack(this.#rest)]
  }

  /** Appends `count` paths that `pages` has given. The paths so far must fill their pages. */
  append(pages: readonly string[], count: number): void {
    for (const page of pages) this.#pages.push(page)
    if (count % PATHS_PER_PAGE !== 0) this.#rest = unpack(this.#pages.pop()!)
  }
}

function pack(paths: readonly string[]): string {
  const parts: string[] = []
  for (let at = 0; at < paths.length;) {
    const length = paths[at]!.lastIndexOf('/') + 1
    const directory = paths[at]!.slice(0, length)
    const names: string[] = []
    for (; at < paths.length; at++) {
      const path = paths[at]!
      if (!path.startsWith(directory) || path.includes('/', length)) break
      names.push(path.slice(length))
    }
    parts.push(directory, names.join('/'))
  }
  return parts.join('\0')
}

function unpack(page: string): string[] {
  const parts = page.split('\0')
  const paths: string[] = []
  for (let at = 0; at < parts.length; at += 2) for (const name of parts[at + 1]!.split('/')) paths.push(parts[at]! + name)
  return paths
}
