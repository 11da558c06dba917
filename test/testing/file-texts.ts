/** The files of running agents, for tests that search them for secrets. */
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'

/** The bytes of all files below a directory as Latin-1, by their paths. */
export async function textsBelow(directory: string): Promise<Map<string, string>> {
  const texts = new Map<string, string>()
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const file = path.join(entry.parentPath, entry.name)
    try {
      texts.set(file, await readFile(file, 'latin1'))
    } catch (error) {
      // An agent may rename or remove a file at any time.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
  return texts
}
