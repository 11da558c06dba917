/** The destination of an order as text, before any disk is asked. */
import { pathToBytes } from '../../../../core/lib/path-bytes.ts'
import { plainName } from '../../../../outputs/plain-name.ts'
import { fail } from '../../../../system/errors.ts'

const MAX_PATH_BYTES = 4096

/** An order's destination, and the name of its content. */
export interface WantedPlace {
  readonly dest: string
  readonly name: string
}

/** The destination as the order gives it, with the content's name appended where needed. */
export function wantedPath({ dest, name }: WantedPlace): string {
  return dest === '' || dest.endsWith('/') ? `${dest}${plainName(name)}` : dest
}

/** Returns `wantedPath`, after checking that its text is acceptable for a destination. Errors: dest-outside-root. */
export function checkedPath(roots: readonly string[], request: WantedPlace): string {
  const path = wantedPath(request)
  const params = { path, roots: roots.join(', ') }
  if (pathToBytes(path).length > MAX_PATH_BYTES)
    throw fail('dest-outside-root', { ...params, path: `${path.slice(0, 200)}…`, variant: 'too-long' })
  if (/\p{Cc}/u.test(request.dest)) throw fail('dest-outside-root', { ...params, variant: 'control-character' })
  if (path.split('/').includes('..')) throw fail('dest-outside-root', { ...params, variant: 'dot-dot' })
  return path
}

/** The warning about a directory of `--mkdir` that other users cannot enter. */
export function closedParentText(parent: string, mode: number): string {
  return `${parent} has the permissions 0${mode.toString(8)}, as the umask asks, so other users cannot reach the files in it.`
}
