/** Reads a list of machines as people save it: one or several on a line, with comments, in any usual encoding. */
import { failure } from '../client/failure.ts'

/** As in INI files, a semicolon begins a comment at the start of a line or after a space. Straight after a name it separates entries. */
const COMMENT = /(?:#|(?<!\S);)[^\r\n]*/g

/** Replaces comments by spaces, so that the rest keeps its positions. */
export function withoutComments(text: string): string {
  return text.replaceAll(COMMENT, (comment) => ' '.repeat(comment.length))
}

/** The lines that have entries. `path` is for messages. Errors: usage. */
export async function entriesInList(bytes: Uint8Array, path: string): Promise<{ entries: string[]; where: string }[]> {
  const lines = withoutComments(await listText(bytes, path))
    .split('\n')
    .map((line) => line.trim())
  // Spaces separate entries only if the list has a single line. In a longer list, a second word on a line is more likely a remark or
  // another column than a name.
  const isOneLine = lines.filter((line) => line !== '').length === 1
  return lines
    .map((line, index) => ({ entries: entriesOf(line, isOneLine), where: `Line ${index + 1} of ${path}` }))
    .filter(({ entries }) => entries.length > 0)
}

/**
 * Splits a line into entries, and strips the quotes that spreadsheets may put around them. A comma inside a range, as in `web[1,3]`, is not
 * a separator.
 */
export function entriesOf(line: string, isSplitAtSpaces: boolean): string[] {
  const entries = line.match(isSplitAtSpaces ? /(?:\[[\d,: -]*\]|[^,;\s])+/g : /(?:\[[\d,: -]*\]|[^,;])+/g) ?? []
  const unquoted = entries.map((entry) => entry.trim().replace(/^(["'])(.*)\1$/, '$2'))
  return unquoted.map((entry) => entry.trim()).filter((entry) => entry !== '')
}

/** Errors: usage. */
export async function listText(bytes: Uint8Array, path: string): Promise<string> {
  const { lenientTextOf, refuseNul } = await import('../../system/files/text-file.ts')
  try {
    // Names are ASCII, so invalid UTF-8 is tolerated: the list's comments may be in any encoding that extends ASCII.
    return refuseNul(lenientTextOf(bytes))
  } catch (error) {
    throw await failure('usage', { reason: `The list ${path} cannot be read, because ${(error as Error).message}.` })
  }
}
