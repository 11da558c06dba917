/** The shared paths of a release as text. A slash at the end marks a directory. */

/** A shared path as it is below a release: without that slash. */
export function barePath(path: string): string {
  return path.replace(/\/$/, '')
}

/** Whether a path is one of `tops`, or lies below one. */
export function isAmong(tops: readonly string[], path: string): boolean {
  return tops.some((top) => `${barePath(path)}/`.startsWith(`${barePath(top)}/`))
}

/** The paths that a release shares: its own, and those of the release before it that it does not stop sharing. None lies in another. */
export function withEarlier(own: readonly string[], earlier: readonly string[], unshared: readonly string[] = []): string[] {
  const paths = [...new Set([...own, ...earlier.filter((path) => !isAmong(unshared, path) && !isAmong(own, path))])]
  const distinct = paths.filter((path) => !paths.includes(`${path}/`))
  return distinct.filter((path) => !distinct.some((other) => other !== path && isAmong([other], path))).toSorted()
}
