/** Trees and orders carry times as unsigned numbers, and older agents refuse any other form. So a time before 1970 is delivered as 1970. */
import { stat } from 'node:fs/promises'
import { nativePath } from '../../../outputs/native-path.ts'

/** The warning about a path whose time is not kept, and about `more` others. */
export function earlyTimeWarning(path: string, more: number = 0): string {
  return `--times cannot keep dates before 1970, so ${path}${more === 0 ? ' is' : ` and ${more} more are`} dated 1970-01-01 on the members.`
}

/** The warning about the time of a source itself, if it needs one. The listing of a directory warns about the entries. */
export async function ownTimeWarnings(path: string): Promise<string[]> {
  // If the source is gone, reading it reports that later.
  const found = await stat(nativePath(path)).catch(() => undefined)
  return found !== undefined && found.mtimeMs < 0 ? [earlyTimeWarning(path)] : []
}
