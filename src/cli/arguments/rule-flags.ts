/** Turns `--exclude`, `--include` and `--exclude-from` into the lines of one `.gitignore`, or into plain patterns. */
import { lstat, realpath } from 'node:fs/promises'
import { basename, dirname, join, posix } from 'node:path'
import { failure } from '../client/failure.ts'
import { readInputFile } from './input-file.ts'

/** One use of `--exclude`, `--include` or `--exclude-from`. The order of these flags matters, so they are gathered in one list. */
export interface RuleFlag {
  readonly flag: 'exclude' | 'include' | 'exclude-from'
  readonly value: string
}

/** The files with rules that a directory may have at any depth. */
const NESTED_FILE = /^\.(?:git|polycast)ignore$/

/**
 * The rules of the flags. The later flag wins, as in git and in the tools of AWS. Users of rsync write their exceptions first, so each
 * `--include` before the first exclusion wins over all others. `tops` are the directories that are sent. The `.gitignore` of one of them
 * brings those of its subdirectories. Errors: usage, rules-unusable, path-not-found, path-not-readable.
 */
export async function rulesOf(flags: readonly RuleFlag[], tops: readonly string[] = []): Promise<string[]> {
  const { anchored, checkedRules } = await import('../../outputs/source-choice.ts')
  const first = flags.findIndex(({ flag }) => flag !== 'include')
  const ordered = first < 0 ? flags : [...flags.slice(first), ...flags.slice(0, first)]
  const lists: string[][] = []
  for (const { flag, value } of ordered) {
    const patterns = await patternsOf([{ flag, value }])
    // A leading `#` or `!` is escaped, because a `.gitignore` would read `#*#` as a comment and `!old` as an exception.
    lists.push(flag === 'exclude-from' ? patterns : [(flag === 'include' ? '!' : '') + anchored(value.replace(/^[#!]/, '\\$&'))])
  }
  for (const [index, { flag, value }] of ordered.entries())
    if (flag === 'exclude-from' && NESTED_FILE.test(basename(value)) && (await isAmong(dirname(value), tops)))
      await addNested(value, lists[index]!, lists)
  const rules = checkedRules(lists.flat(), 'the flags')
  for (const one of flags) if (one.flag !== 'exclude-from') await refuseIdlePattern(one, rules, tops)
  return rules
}

/** The patterns of the flags, as they were written. Errors: as `rulesOf`. */
export async function patternsOf(flags: readonly RuleFlag[]): Promise<string[]> {
  const { rulesIn } = await import('../../outputs/source-choice.ts')
  let patterns: string[] = []
  for (const { flag, value } of flags) {
    if (value.trim() === '' || /[\r\n]/.test(value)) throw await failure('usage', { reason: `--${flag} needs a value of one line.` })
    patterns = patterns.concat(flag === 'exclude-from' ? rulesIn(await readInputFile(value), value) : value)
  }
  return patterns
}

/** Appends to `own` the rules of the files like `file` in its subdirectories. As in git, none is read in an excluded directory. */
async function addNested(file: string, own: string[], lists: readonly string[][]): Promise<void> {
  const [{ checkedRules, nestedRules }, { entriesBelow }, { Selection }] = await Promise.all([
    import('../../outputs/source-choice.ts'),
    import('../../system/files/name-walk.ts'),
    import('../../outputs/selection.ts'),
  ])
  let selection = new Selection(lists.flat())
  for await (const entries of entriesBelow(dirname(file), (path) => basename(path) !== '.git' && !selection.excludes(path, true))) {
    const found = entries.find(({ path, isDirectory }) => !isDirectory && path.endsWith(`/${basename(file)}`))
    if (found === undefined) continue
    own.push(...(await nestedRules(join(dirname(file), found.path), posix.dirname(found.path))))
    selection = new Selection(checkedRules(lists.flat(), `${file} and its subdirectories`))
  }
}

/** Refuses a path that begins with the source's own name, and an exception below an excluded directory. Neither can match. */
async function refuseIdlePattern({ flag, value }: RuleFlag, rules: readonly string[], tops: readonly string[]): Promise<void> {
  const { patternBelow } = await import('../../core/lib/hazards/misread-rules.ts')
  const [, directory, top] = /^(?:\.?\/)?(([^/*?[\\]+)(?:\/[^/*?[\\]+)*)\/./.exec(value) ?? []
  if (directory === undefined) return
  const meant = tops.length === 1 ? patternBelow(tops[0]!, value) : undefined
  if (meant !== undefined && (await lstat(join(tops[0]!, top!)).catch(() => undefined)) === undefined)
    throw await failure('usage', { reason: `--${flag} ${value} matches nothing, because patterns begin inside the source. Write ${meant}` })
  const { Selection } = await import('../../outputs/selection.ts')
  if (flag === 'include' && new Selection(rules).excludes(directory, true)) {
    const advice = `Include each directory above it too, or all of them: --include '*/'`
    throw await failure('usage', { reason: `--include ${value} has no effect, because the directory ${directory} is excluded. ${advice}` })
  }
}

async function isAmong(directory: string, tops: readonly string[]): Promise<boolean> {
  // A source that is missing is reported when it is opened.
  const [real, ...others] = await Promise.all([directory, ...tops].map((path) => realpath(path).catch(() => undefined)))
  return real !== undefined && others.includes(real)
}
