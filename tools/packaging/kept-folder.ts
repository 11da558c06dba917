/** A folder that takes long to make, and is kept for later runs. */
import { existsSync } from 'node:fs'
import { mkdir, rename, rm } from 'node:fs/promises'
import path from 'node:path'

/**
 * If the folder does not exist yet, `make` creates a draft, which is then renamed. Several tests may need the folder at the same time,
 * so each process has a draft of its own.
 */
export async function keptFolder(folder: string, make: (draft: string) => Promise<unknown>): Promise<string> {
  if (existsSync(folder)) return folder
  const draft = `${folder}.draft-${process.pid}`
  await rm(draft, { recursive: true, force: true })
  await mkdir(path.dirname(folder), { recursive: true })
  await make(draft)
  await rename(draft, folder).catch(async (error: unknown) => {
    // If another process has finished its draft first, the rename fails, and that process's folder is used.
    if (!existsSync(folder)) throw error
    await rm(draft, { recursive: true })
  })
  return folder
}
