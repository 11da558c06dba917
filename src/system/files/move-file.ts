/** Moves a file to another directory without copying its bytes. */
import { join } from 'node:path'
import { errnoName } from '../failures.ts'
import { pooled } from '../mounts/pool-calls.ts'
import { nativePath } from './native-path.ts'

/** Whether two directories are on different mounts, so that no rename leads from one to the other. */
export async function crossesMounts(from: string, to: string): Promise<boolean> {
  const missingIn = (directory: string) => nativePath(join(directory, 'no-such-file'))
  // Linux compares the mounts before it looks for the file.
  return (await pooled.rename(missingIn(from), missingIn(to)).catch(errnoName)) === 'EXDEV'
}

/** Renames a file. Without `replaces` the new name must be free. Rejects with errno errors. */
export async function moveFile(from: string, to: string, replaces: boolean): Promise<void> {
  if (!replaces) {
    try {
      await pooled.link(nativePath(from), nativePath(to)) // unlike rename, fails when somebody made the name meanwhile
      return await pooled.unlink(nativePath(from))
    } catch (error) {
      if (errnoName(error) === 'EEXIST' || errnoName(error) === 'EXDEV') throw error
      // The file system has no hard links, so the plain rename below is used.
    }
  }
  await pooled.rename(nativePath(from), nativePath(to))
}
