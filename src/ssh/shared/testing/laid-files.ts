/** Lays out files for a test. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'

/** Returns a private folder that is removed after the test. A content that begins with `-> ` makes a link. */
export function layFiles(t: TestContext, files: Readonly<Record<string, string>> = {}): string {
  const folder = temporaryDirectory(t)
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    if (content.startsWith('-> ')) symlinkSync(content.slice(3), join(folder, name))
    else writeFileSync(join(folder, name), content, { mode: 0o755 })
  }
  return folder
}
