/** The secrets of a node in a secured cluster: they never leave it, whoever orders that. */
import { relative } from 'node:path'
import { realPath } from '../../outputs/native-path.ts'
import { fail } from '../errors.ts'

/** Folders of certificates, earlier ones too, and the token of the API, by what their names begin with. */
const SECRETS = /^(?:trust|api-token)/

/** Refuses to send a path in which keys of this node lie. Errors: path-holds-keys. */
export async function refuseSecrets(dataDirectory: string, path: string): Promise<void> {
  // One that is not there is somebody else's matter.
  const [data, wanted] = await Promise.all([dataDirectory, path].map((one) => realPath(one).catch(() => one)))
  const way = relative(data!, wanted!)
  const isAround = way === '' || /^\.\.(?:\/\.\.)*$/.test(way)
  if (isAround || SECRETS.test(way)) throw fail('path-holds-keys', { path })
}
