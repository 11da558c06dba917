/** Keeps the secrets of a node in a secured cluster from being sent, no matter who gives the order. */
import { basename, join, relative } from 'node:path'
import { realPath } from '../../../system/files/native-path.ts'
import { fail } from '../../../system/errors.ts'
import { anchored, pathsOf } from '../../../outputs/source-choice.ts'

/** The name prefixes of the certificate folders (earlier ones included) and of the API token. */
const SECRETS = /^(?:trust|api-token)/

/**
 * Refuses the sources of an order if they would include this node's secrets. Only the order's own rules can exclude those, because an
 * ignore file could change before the source is read. Errors: path-holds-keys.
 */
export async function refuseSecretSources(
  dataDirectory: string,
  path: string,
  order: { readonly sources?: readonly string[]; readonly exclude?: readonly string[] },
): Promise<void> {
  const { sources, exclude = [] } = order
  for (const source of pathsOf(path, sources && { sources })) {
    await refuseSecrets(dataDirectory, source, async (below) => {
      const { Selection } = await import('../../../outputs/selection.ts')
      return new Selection(exclude.map(anchored)).excludes(sources === undefined ? below : join(basename(source), below), true)
    })
  }
}

/** Refuses a path that is, contains or lies within this node's secrets. `isExcluded` gets the way down to them. Errors: path-holds-keys. */
export async function refuseSecrets(dataDirectory: string, path: string, isExcluded?: (below: string) => Promise<boolean>): Promise<void> {
  // A missing path is reported by the code that reads it.
  const [data, wanted] = await Promise.all([dataDirectory, path].map((one) => realPath(one).catch(() => one)))
  const way = relative(data!, wanted!)
  const isAround = /^\.\.(?:\/\.\.)*$/.test(way) && (await isExcluded?.(relative(wanted!, data!))) !== true
  if (way === '' || isAround || SECRETS.test(way)) throw fail('path-holds-keys', { path })
}
