/** The flags of one send, and their meaning for rsync. */
import type { RuleFlag } from '#src/cli/arguments/rule-flags.js'
import type { Random } from '#src/core/lib/random.js'
import type { Kind } from './snapshots.ts'

export interface Flags {
  readonly rules: readonly RuleFlag[]
  readonly delete?: boolean
  readonly replace?: boolean
  readonly times?: boolean
  readonly allow?: readonly string[]
}

/** Patterns that mean the same to both tools, each with an expression of its own. A directory's path ends with a slash there. */
const PATTERNS: Readonly<Record<string, RegExp>> = {
  '*.log': /\.log\/?$/,
  'cache/': /(^|\/)cache\/$/,
  '/private': /^private\/?$/,
  '/a/b': /^a\/b\/?$/,
  'tmp?': /(^|\/)tmp[^/]\/?$/,
  '.env': /(^|\/)\.env\/?$/,
  'keep.log': /(^|\/)keep\.log\/?$/,
}
const EXCEPTION = 'keep.log'

/** `timesShare` is the share of sends with `--times`. */
export function randomFlags(random: Random, timesShare: number): Flags {
  const patterns = random.shuffle(Object.keys(PATTERNS).filter((one) => one !== EXCEPTION)).slice(0, random.pick([0, 0, 1, 2, 3]))
  const exceptions: RuleFlag[] = patterns.includes('*.log') && random.below(2) === 0 ? [{ flag: 'include', value: EXCEPTION }] : []
  const removal = random.float()
  return {
    ...(removal > 0.96 && patterns.length > 0 && { allow: ['excluded-removed'] }),
    rules: [...exceptions, ...patterns.map((value): RuleFlag => ({ flag: 'exclude', value }))],
    delete: removal < 0.25 || removal > 0.96,
    replace: removal > 0.85,
    times: random.float() < timesShare,
  }
}

/** The rules as arguments of either tool. */
export function ruleArguments({ rules }: Flags): string[] {
  return rules.flatMap(({ flag, value }) => [`--${flag}`, value])
}

export function flagsText(flags: Flags): string {
  const switches = (['delete', 'replace', 'times'] as const).flatMap((name) => (flags[name] ? `--${name}` : []))
  return [...ruleArguments(flags), ...switches, ...(flags.allow ?? []).map((code) => `--allow ${code}`)].join(' ')
}

/** Whether the flags ask to remove the excluded entries too. */
export function discardsExcluded(flags: Flags): boolean {
  return flags.replace === true && flags.delete === true
}

/** Whether a member keeps a path because it or a directory above it is excluded. As in rsync, the first rule that matches decides. */
export function isSpared(flags: Flags, path: string, kind: Kind): boolean {
  const names = path.split('/')
  const ways = names.map((_, depth) => names.slice(0, depth + 1).join('/') + (depth < names.length - 1 || kind === 'directory' ? '/' : ''))
  return !discardsExcluded(flags) && ways.some((way) => flags.rules.find(({ value }) => PATTERNS[value]!.test(way))?.flag === 'exclude')
}
