/** Changes of files as people read them: the lines that change and no others, since there may be secrets next to them. */
import { structuredPatch } from 'diff'
import type { Change } from './draft.ts'

/** What follows one of these names in a changed line is not shown. */
const SECRET = /((?:password|passwd|secret|token|auth|authorization|username)["']?\s*[:=]\s*)(\[[^\]]*\]?|"[^"]*"?|'[^']*'?|[^\s,}]+)/gi
const LOGIN_IN_URL = /(:\/\/)[^/@\s"']+@/g

/** A patch without context; empty where nothing changes. */
export function diffOf({ path, from, to }: Pick<Change, 'path' | 'from' | 'to'>): string {
  const [before, after] = [from, to].map((bytes) => (bytes ?? Buffer.alloc(0)).toString('utf8').replaceAll('\r\n', '\n'))
  const { hunks } = structuredPatch(path, path, before ?? '', after ?? '', undefined, undefined, { context: 0 })
  const lines = hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines: changed }) => [
    `@@ -${oldStart},${oldLines} +${newStart},${newLines} @@`,
    ...changed.filter((line) => !line.startsWith('\\')).map(withoutSecrets),
  ])
  if (from !== undefined && to !== undefined && lines.length === 0 && !from.equals(to))
    return `--- ${path}\n+++ ${path}\n(line ends alone)\n`
  return [`--- ${from === undefined ? '/dev/null' : path}`, `+++ ${to === undefined ? '/dev/null' : path}`, ...lines, ''].join('\n')
}

function withoutSecrets(line: string): string {
  return line.replace(SECRET, '$1***').replace(LOGIN_IN_URL, '$1***@')
}
