/** Follows the symbolic links of a directory that is sent with their targets. */
import { statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { nativePath, realPath } from '../../../../system/files/native-path.ts'
import { errnoOf } from '../../../../system/errno.ts'
import { fail } from '../../../../system/errors.ts'
import { refuseSecrets } from '../../../credentials/keys/own-secrets.ts'
import { sentMode } from '../../sources/sent-mode.ts'

/**
 * The real path of a link's target. `way` has the real paths of the directories in which the listing has followed links to come here.
 * Errors: link-not-copied, path-holds-keys, errno errors.
 */
export async function targetOf(link: string, way: readonly string[], secretsIn: string | undefined): Promise<string> {
  const target = await realPath(link).catch((error: unknown) => {
    if (!['ENOENT', 'ENOTDIR', 'ELOOP'].includes(errnoOf(error) ?? '')) throw error
    // The link is not left out like a deleted file. Its target's disk may be missing, and the members would lose their copies.
    throw fail('link-not-copied', { path: link, reason: 'it leads nowhere' })
  })
  if (way.some((directory) => contains(target, directory)))
    throw fail('link-not-copied', { path: link, reason: 'it leads to a directory that contains it' })
  if (secretsIn !== undefined) await refuseSecrets(secretsIn, link)
  return target
}

/**
 * The bits that the copy of a link's target loses, because a directory on the way from the link's `home` keeps their class out.
 * A key is often private only by its directory, and the copy does not lie in that one. Errors: errno errors.
 */
export function closedBitsOf(target: string, home: string): number {
  let bits = 0
  for (let above = dirname(target); above !== dirname(above) && !contains(above, home); above = dirname(above)) {
    const mode = sentMode(above, 'directory', statSync(nativePath(above)).mode)
    if ((mode & 0o001) === 0) bits |= (mode & 0o010) === 0 ? 0o077 : 0o007
  }
  return bits
}

function contains(directory: string, path: string): boolean {
  return join(path, '/').startsWith(join(directory, '/'))
}
