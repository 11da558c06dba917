/**
 * Decides which paths of a directory an order leaves out, by the rules of gitignore(5). The sender asks it what to read, and each receiver
 * asks it what to spare.
 */
import ignore from 'ignore'

export { EVERY_ENTRY, patternOf } from '../core/delivery/source-names.ts'

export class Selection {
  readonly #matcher: ignore.Ignore | undefined

  /** `rules` are lines of a `.gitignore`. The last one that matches a path decides. */
  constructor(rules: readonly string[]) {
    this.#matcher = rules.length === 0 ? undefined : ignore({ ignoreCase: false, allowRelativePaths: true }).add(rules)
  }

  /** Whether a path, or a directory above it, is excluded. The path is relative to the top, which is '' and never excluded. */
  excludes(path: string, isDirectory: boolean): boolean {
    return path !== '' && this.#matcher?.ignores(isDirectory ? `${path}/` : path) === true
  }
}
