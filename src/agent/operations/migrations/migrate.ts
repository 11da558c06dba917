/**
 * Brings the data directory of an earlier release to the form that this one reads (docs/reference/compatibility.md).
 * docs/reference/data-directory.md lists the data that no step reaches.
 *
 * The file `migrated` holds the number of the last step that is done. A crash may come before that is written, and a backup leaves the
 * file out. So every step keeps to three rules:
 *
 * - It changes nothing in data that has the new form already.
 * - It replaces each file atomically, and has synced it when it resolves.
 * - The last release can read its result, because a failed trial of an upgrade returns to that release on the same directory.
 */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

type Step = (directory: string) => Promise<void>

/** A step's number is its position, from 1, and begins the name of its file. New steps go to the end. */
const STEPS: readonly Step[] = [
  async (directory) => (await import('./001-long-ledger.ts')).shortenLedger(directory),
  async (directory) => (await import('./002-ledger-times.ts')).completeLedger(directory),
  async (directory) => (await import('./003-token-uses.ts')).foldTokenLog(directory),
]

/** Runs the steps that a directory lacks. The caller holds its lock. Errors: data-dir-unusable, no-space, trust-damaged. */
export async function migrate(directory: string): Promise<void> {
  const mark = join(directory, 'migrated')
  // If the mark cannot be read or written, the steps only run once more. So an agent still starts on a full disk.
  const done = Number(await readFile(mark, 'utf8').catch(() => '')) || 0
  if (done >= STEPS.length) return
  for (const step of STEPS.slice(done)) await step(directory)
  await writeFile(mark, `${STEPS.length}\n`).catch(() => undefined)
}
