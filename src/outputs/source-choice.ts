/** The part of a directory or a prefix that an order delivers, and the files with rules that say so. outputs/selection.ts applies them. */
import { lstat, readFile, stat } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { patternOf } from '../core/delivery/source-names.ts'
import { nativePath } from '../system/files/native-path.ts'
import { errnoOf, fromErrno, rethrow } from '../system/errno.ts'
import { fail } from '../system/errors.ts'
import { textOf } from '../system/files/text-file.ts'

export interface SourceChoice {
  /** Lines of a `.gitignore`. */
  readonly rules?: readonly string[]
  /** The paths of several sources, relative to the directory. They are its only entries, and the directory itself is not read. */
  readonly sources?: readonly string[]
  /** A symbolic link is delivered as the file or directory that it leads to. */
  readonly copiesLinks?: true
  /** The data directory of a secured node. No link is followed to the keys in it. */
  readonly secretsIn?: string
  /** The source is delivered even if no file is left of it. */
  readonly allowsEmpty?: true
  /** A directory without files is refused, because a receiver is too old to do that itself. */
  readonly refusesEmpty?: true
}

/** The name of the file with rules at the top of a source. */
export const IGNORE_FILE = '.polycastignore'
/** The most bytes of such a file, with its comments. */
export const MAX_IGNORE_FILE_BYTES: number = 1024 * 1024
/** The most characters of all rules of an order. They travel with each offer. */
export const MAX_RULES_CHARACTERS: number = 32 * 1024

/** The absolute paths of an order's sources: `path` itself, unless there are several. */
export function pathsOf(path: string, { sources = [''] }: Pick<SourceChoice, 'sources'> = {}): string[] {
  return sources.map((source) => resolve(path, source))
}

/** The absolute paths of several sources, by the names of their entries. Undefined for a single source. */
export function sourcesByName(path: string, choice: Pick<SourceChoice, 'sources'> | undefined): Map<string, string> | undefined {
  return choice?.sources && new Map(pathsOf(path, choice).map((source) => [basename(source), source]))
}

/** Finds an entry of the content in one of several sources. */
export function pathAmong(sources: ReadonlyMap<string, string>, entryPath: string): string {
  const [name = ''] = entryPath.split('/', 1)
  return sources.get(name)! + entryPath.slice(name.length)
}

/** The rules of a directory's ignore file, followed by the given ones. Errors: path-not-readable, rules-unusable. */
export async function rulesFor(directory: string, given: readonly string[] = []): Promise<string[]> {
  const path = join(directory, IGNORE_FILE)
  try {
    const found = await stat(nativePath(path))
    if (!found.isFile() || found.size > MAX_IGNORE_FILE_BYTES)
      throw fail('rules-unusable', { where: path, reason: `it is not a file of at most ${MAX_IGNORE_FILE_BYTES} bytes` })
    return checkedRules([...rulesIn(await readFile(nativePath(path)), path), ...given], path)
  } catch (error) {
    if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') return [...given]
    throw fromErrno(error, { doing: 'read-path', path })
  }
}

/**
 * The rules of a file in a subdirectory, as they apply from the top. `directory` is the path of that subdirectory. As in git, a link has
 * none. Errors: path-not-readable, rules-unusable.
 */
export async function nestedRules(file: string, directory: string): Promise<string[]> {
  const found = await lstat(nativePath(file)).catch(rethrow('read-path', file))
  if (!found.isFile()) return []
  if (found.size > MAX_IGNORE_FILE_BYTES || /[\r\n]/.test(directory))
    throw fail('rules-unusable', { where: file, reason: `it has more than ${MAX_IGNORE_FILE_BYTES} bytes, or a line break in its path` })
  const rules = rulesIn(await readFile(nativePath(file)).catch(rethrow('read-path', file)), file)
  return rules.map((rule) => ruleBelow(directory, rule))
}

/** Makes a rule of a subdirectory's own file apply from the top. */
export function ruleBelow(directory: string, rule: string): string {
  const [, negation, pattern = ''] = /^(!?)(.*)$/s.exec(rule)!
  return `${negation}${patternOf(directory)}/${isAnchored(pattern) ? pattern.replace(/^\//, '') : `**/${pattern}`}`
}

/** Whether a rule matches from the top only, and not at any depth. */
export function isAnchored(rule: string): boolean {
  return /\/\s*\S/.test(rule)
}

/** The lines of a file with rules, without comments and empty ones. Errors: rules-unusable. */
export function rulesIn(bytes: Uint8Array, where: string): string[] {
  let lines: string[]
  try {
    lines = textOf(bytes).split('\n')
  } catch (error) {
    throw fail('rules-unusable', { where, reason: (error as Error).message }, error)
  }
  // As a pattern of git such a line would match nothing, and the files would be sent.
  const foreign = lines.findIndex((line) => /^[+-] /.test(line))
  if (foreign < 0) return lines.filter((line) => line.trim() !== '' && !line.startsWith('#')).map(anchored)
  throw fail('rules-unusable', { where, reason: `line ${foreign + 1} begins with the + or - of a filter of rsync` })
}

/** Turns `./build`, as tar and the shell have it, into `/build`. As a pattern of git it would match nothing. */
export function anchored(rule: string): string {
  return rule.replace(/^(!?)(?:\.\/+)+/, '$1/')
}

/** Returns the rules if an order can carry them. Errors: rules-unusable. */
export function checkedRules<T extends readonly string[]>(rules: T, where: string): T {
  if (rules.join('\n').length <= MAX_RULES_CHARACTERS) return rules
  throw fail('rules-unusable', { where, reason: `all rules together have more than ${MAX_RULES_CHARACTERS} characters` })
}
