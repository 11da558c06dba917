/**
 * Gives a machine that has secrets a new key and certificate: a clone, or one whose files are damaged. It joins in a folder of its own, so
 * the seed sees a new machine, and a refusal leaves everything as it was.
 */
import { chown, mkdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { fromErrno } from '../../../system/errno.ts'
import { apiTokenFile } from '../../security/access/api-token.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { markAsCopy } from '../startup/copied-directory.ts'

const FOLDER = 'new-identity'

/** Makes the folder to join in, and returns it. It stays after a failure, so that the next try goes on from there. */
export async function identityFolder(dataDirectory: string): Promise<string> {
  const path = join(dataDirectory, FOLDER)
  try {
    await mkdir(path, { recursive: true, mode: 0o700 })
    const { uid, gid } = await stat(dataDirectory)
    if (process.getuid?.() === 0) await chown(path, uid, gid)
    return path
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** Puts the new secrets in place, and returns the folder that keeps the former ones. The data directory must be locked. */
export async function takeIdentity(dataDirectory: string): Promise<string | undefined> {
  await markAsCopy(dataDirectory)
  // The original of a clone knows this token.
  await rm(apiTokenFile(dataDirectory), { force: true })
  const former = await new TrustFiles(dataDirectory, join(FOLDER, 'trust')).takePlace()
  await rm(join(dataDirectory, FOLDER), { recursive: true, force: true })
  return former
}
