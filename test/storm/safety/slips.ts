/** Mistyped arguments. Polycast may refuse each of them, or do what the operator meant. */
import { dirname } from 'node:path/posix'
import { HAZARD_CODES } from '#src/core/lib/hazards/hazard-table.js'

/** The operator wants to send the directory `source` to `dest`, which has the same name and holds an earlier delivery of it. */
export interface Wish {
  readonly source: string
  readonly dest: string
  /** Writes a file on the operator's machine, and gives its path. */
  readonly fileWith: (text: string) => string
}

export interface Slip {
  /** The arguments of `send` as they are typed, without the receivers. */
  readonly words: (wish: Wish) => string[]
  /** The operator means `--delete`, with exclusions for `SPARED`. */
  readonly isDeleting?: boolean
}

/** The machine's files that the operator wants to exclude. No source has these names. */
export const SPARED: readonly string[] = ['uploads/photo', 'local.env']

/** The codes with which a slip may be refused. */
export const SLIP_REFUSALS: readonly string[] = ['usage', 'selector-invalid', ...HAZARD_CODES]

const SPARING = ['--exclude', 'uploads/', '--exclude', 'local.env']

export const SLIPS: Readonly<Record<string, Slip>> = {
  'a slash on both sides': { words: ({ source, dest }) => [`${source}/`, '--dest', `${dest}/`] },
  'a dot and a slash': { words: ({ source, dest }) => [`${source}/.`, '--dest', `${dest}/`] },
  'the parent without a slash': { words: ({ source, dest }) => [source, '--dest', dirname(dest)] },
  'the parent with --delete': { words: ({ source, dest }) => [source, '--dest', dirname(dest), '--delete', ...SPARING], isDeleting: true },
  'an empty destination': { words: ({ source }) => [source, '--dest', ''] },
  'two destinations': { words: ({ source, dest }) => [source, '--dest', dest, '--dest', `${dest}-copy`] },
  'an empty exclusion': excluding(() => ['--exclude', '', '--exclude', 'local.env']),
  'exclusions with a comma': excluding(() => ['--exclude', 'uploads,local.env']),
  'exclusions with a comma and a space': excluding(() => ['--exclude', 'uploads/, local.env']),
  'exclusions with a space': excluding(() => ['--exclude', 'uploads/ local.env']),
  'exclusions in braces': excluding(() => ['--exclude', '{uploads,local.env}']),
  'exclusions in braces, in a file': excluding(({ fileWith }) => ['--exclude-from', fileWith('{uploads,local.env}\n')]),
  'exclusions on one line of a file': excluding(({ fileWith }) => ['--exclude-from', fileWith('uploads/, local.env\n')]),
}

/** Whether a path below the destination is one of `SPARED`, or a directory above one. */
export function isMeantToBeSpared(path: string): boolean {
  return SPARED.some((spared) => `${spared}/`.startsWith(`${path}/`))
}

function excluding(rules: (wish: Wish) => string[]): Slip {
  return { words: (wish) => [wish.source, '--dest', wish.dest, '--delete', ...rules(wish)], isDeleting: true }
}
