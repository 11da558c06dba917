/** Prepares a node of a secured cluster before it starts, while nothing else uses its files. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lets a seed that was off for long renew its own certificate. Returns the gossip addresses of the seeds. Errors:
 * trust-damaged, trust-unreadable, data-dir-unusable, no-space.
 */
export async function prepareTrust(dataDirectory: string): Promise<string[]> {
  if (!existsSync(join(dataDirectory, 'trust', 'node.pem'))) return []
  const [{ Issuer }, { seedGossipAddresses }, { checkTrustFiles }] = await Promise.all([
    import('./issuer.ts'),
    import('./seed-places.ts'),
    import('./check-trust-files.ts'),
  ])
  await checkTrustFiles(dataDirectory, { isAgent: true })
  const issuer = new Issuer(dataDirectory)
  if (await issuer.isSeed()) await issuer.renewOwn()
  return seedGossipAddresses(issuer.files)
}
