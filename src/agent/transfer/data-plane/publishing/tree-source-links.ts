/** Follows the symbolic links of a directory that is sent with their targets. */
import { join } from 'node:path'
import { realPath } from '../../../../outputs/native-path.ts'
import { errnoOf } from '../../../base/errno.ts'
import { fail } from '../../../base/errors.ts'
import { refuseSecrets } from '../../../base/keys/own-secrets.ts'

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
  if (way.some((directory) => join(directory, '/').startsWith(join(target, '/'))))
    throw fail('link-not-copied', { path: link, reason: 'it leads to a directory that contains it' })
  if (secretsIn !== undefined) await refuseSecrets(secretsIn, link)
  return target
}
