/**
 * Recognises the rules that were not written as one line of a `.gitignore`: lists, quoted names, rsync's filters, regular expressions, the
 * paths of Windows, and paths that begin above the source. Such a rule matches nothing, so the files that it was to protect are sent or
 * removed.
 *
 * A real name may have a space or a comma too. So this module only guesses the patterns that were meant, and its callers look at the files.
 */
import { shellWord } from '../escaped-text.ts'

export interface Misreading {
  readonly rule: string
  /** The rule, if it may be a real name. A list in brackets is none, although as a pattern it matches names of one character. */
  readonly asName: readonly string[]
  /** The patterns that the rule probably stands for. */
  readonly meant: readonly string[]
  /**
   * `sure`: no usual name looks like this. `words`: only spaces separate the patterns, as in many names. `faint`: it is a usual line of a
   * `.gitignore`, which tar and zip read otherwise.
   */
  readonly doubt: 'sure' | 'likely' | 'words' | 'faint'
}

/** The real names in the usual templates for a `.gitignore`. */
const KNOWN_NAMES = /(?:Network Trash Folder|Temporary Items|System Volume Information|Backup of \*.*|:encryptable|,cover|,v)\/?$/
/** A backslash before punctuation or a space is an escape. Before a letter it separates the names of a path of Windows. */
const ITEM = /(?:\\[^\w.]|[^\s,;|:"'])+/g
const BRACES = /(?<!\\)\{([^{}]*,[^{}]*)\}/
const BRACKETS = /^[[(](.*[,"' ].*)[\])]$/
const GROUP = /[@+]?\((?:\?:)?([^()]*\|[^()]*)\)/g
const REGULAR = /^\^|[\w/*)]\$$|\(.*\|.*\)|\\\|/
const SURE_SIGNS = [
  BRACES,
  /^(?:[-+P] |--exclude\b)/,
  /^\[?\s*(["']).*\1\s*\]?[,;]?$/,
  /\/\s*[,;]|\/\s+[^\s#]|(?<!\\)[,;]\s*(?:[.*/]|$)|(?<!\\)\s\.\w|^\*\.\w+\s+\*\./,
]
const WILDCARDS = /^[-+*?/.]*$/
const MAX_MEANT = 64

/** The rules that may be misread. `places` are the paths of the source or the destination, which a rule must not begin with. */
export function misreadingsOf(rules: readonly string[], places: readonly string[]): Misreading[] {
  return rules.flatMap((rule) => (rule.startsWith('!') || KNOWN_NAMES.test(rule) ? [] : (misreadingOf(rule, places) ?? [])))
}

/** The params of the hazard `exclusion-misread`. `what` is a file that the rule was to protect. */
export function refusalOf({ rule, meant }: Misreading, what: string): { rule: string; what: string; meant: string } {
  return { rule, what, meant: meant.map(shellWord).join(' ') }
}

/** The rest of a pattern that begins with `place` or with its last names, as `site/uploads` does for `/srv/site`. */
export function patternBelow(place: string, pattern: string): string | undefined {
  const names = place.split(/[/\\]/).filter((name) => !/^[.~]?$/.test(name))
  const path = pattern.replace(/^(?:~|\.{1,2}|\$\w+)?\/+/, '')
  const start = names.map((_, index) => `${names.slice(index).join('/')}/`).find((one) => path.startsWith(one))
  const rest = start === undefined ? '' : path.slice(start.length)
  return WILDCARDS.test(rest) ? undefined : `/${rest}`
}

function misreadingOf(rule: string, places: readonly string[]): Misreading | undefined {
  const text = asGlob(rule.replace(/\s#.*|(?<!\\)\s+$/, ''))
  const items = expanded(text.replace(BRACKETS, '$1').replace(/^P |--exclude[= ]/g, ' ')).flatMap((one) => one.match(ITEM) ?? [])
  // A star by itself is part of a name, as in `* copy.*`.
  if (items.includes('*') && !/^[-+] /.test(text)) return undefined
  const paths = items.flatMap((item) => [...(/\\n/.test(item) ? item.split('\\n') : []), item.replaceAll(/\\(?=[\w.]|$)/g, '/')])
  const meant = paths
    .map((path) => places.map((place) => patternBelow(place, path)).find(Boolean) ?? path.replace(/^\.\/+/, '/').replaceAll(/\/{2,}/g, '/'))
    .filter((pattern) => !WILDCARDS.test(pattern) && pattern !== rule.trimEnd() && pattern !== rule)
  if (meant.length === 0) return /^\*\/[\w.]/.test(text) ? { rule, asName: [rule], meant: [text.slice(1)], doubt: 'faint' } : undefined
  const isFullPath = places.some((place) => /^\/.+\/./.test(place) && text.startsWith(`${place.replace(/\/+$/, '')}/`))
  const isSure = isFullPath || SURE_SIGNS.some((sign) => sign.test(text))
  const asName = /^\[[^\]]*\]$/.test(text) ? [] : [rule]
  return { rule, asName, meant: [...new Set(meant)], doubt: isSure ? 'sure' : /^[^,;|"]+\s[^,;|"]+$/.test(text) ? 'words' : 'likely' }
}

/** Rewrites a regular expression, or a list of the shell's extglob, with braces and stars. Other text stays as it is. */
function asGlob(text: string): string {
  if (!REGULAR.test(text)) return text
  const bare = text.replaceAll('\\|', '|').replaceAll(/(?<=^|[|(])\^|\$(?=$|[|)])/g, '')
  const listed = bare.replaceAll(GROUP, (_, parts: string) => `{${parts.replaceAll('|', ',')}}`)
  return listed.replaceAll(/(?<!\\)\.[*+]/g, '*').replaceAll('\\.', '.')
}

/** Expands braces as a shell does. */
function expanded(text: string): string[] {
  const texts = [text]
  for (let index = 0; index < texts.length && texts.length < MAX_MEANT;) {
    const one = texts[index]!
    const found = BRACES.exec(one)
    if (found === null) index++
    else texts.splice(index, 1, ...found[1]!.split(',').map((part) => one.replace(BRACES, () => part.trim())))
  }
  return texts
}
