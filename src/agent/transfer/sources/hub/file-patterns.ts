/**
 * Chooses files as `hf download --include … --exclude …` does (`filter_repo_objects` in huggingface_hub). A pattern is one of Python's
 * `fnmatchcase`: it has to match the whole path, `*` and `?` match slashes too, and `[a-z]` and `[!a-z]` are sets. A backslash counts as a
 * slash, and a pattern that ends with a slash matches all that is below.
 *
 * Patterns come from other nodes. So they are not turned into regular expressions, whose time grows by a power of their stars.
 */

/** A star, or the test for one character. */
type Step = '*' | ((character: string) => boolean)

/** A path is chosen if it matches one of `include`, or there is none, and it matches none of `exclude`. */
export function chooserOf(include: readonly string[], exclude: readonly string[]): (path: string) => boolean {
  const [included, excluded] = [include.map(stepsOf), exclude.map(stepsOf)]
  return (path) => {
    const characters = Array.from(path.replaceAll('\\', '/'))
    const isMatch = (steps: readonly Step[]): boolean => matches(steps, characters)
    return (included.length === 0 || included.some(isMatch)) && !excluded.some(isMatch)
  }
}

function stepsOf(pattern: string): Step[] {
  const whole = pattern.replaceAll('\\', '/').replace(/\/$/, '/*')
  // The first member of a set may be `]`. A `[` that is never closed stands for itself.
  return [...whole.matchAll(/\[(!|(?!!))(.[^\]]*)\]|./gsu)].map(([text, not, members]): Step => {
    if (members === undefined) return text === '*' ? text : (character) => text === '?' || character === text
    const ranges = [...members.matchAll(/(.)(?:-(.))?/gsu)].map(([, first, last = first]) => [codeOf(first!), codeOf(last!)] as const)
    return (character) => ranges.some(([first, last]) => first <= codeOf(character) && codeOf(character) <= last) === (not === '')
  })
}

function codeOf(character: string): number {
  return character.codePointAt(0)!
}

/** After a mismatch only the last star takes one more character: earlier stars cannot lead to a match that it misses. */
function matches(steps: readonly Step[], characters: readonly string[]): boolean {
  let star: { next: number; end: number } | undefined
  let next = 0
  for (let at = 0; at < characters.length;) {
    const step = steps[next]
    if (step === '*') star = { next: ++next, end: at }
    else if (step?.(characters[at]!) === true) [next, at] = [next + 1, at + 1]
    else if (star === undefined) return false
    else [next, at] = [star.next, ++star.end]
  }
  return steps.slice(next).every((step) => step === '*')
}
