/** Prepares a node of a secured cluster before it starts, while nothing else uses its files. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lets a seed that was off for long renew its own certificate. Returns the gossip addresses of the seeds. Errors:
 * trust-damaged, trust-unreadable, data-dir-unusable, no-space.
 */
export async function prepareTrust(dataDirectory: string, gossipKeyFile?: string): Promise<string[]> {
  if (!hasSecrets(dataDirectory)) return []
  const [{ Issuer }, { seedGossipAddresses }, { checkTrustFiles }] = await Promise.all([
    import('./issuer.ts'),
    import('./seed-places.ts'),
    import('./check-trust-files.ts'),
  ])
  await checkTrustFiles(dataDirectory, { isAgent: true, needsKeys: gossipKeyFile === join(dataDirectory, 'trust', 'gossip-keys') })
  const issuer = new Issuer(dataDirectory)
  if (await issuer.isSeed()) await issuer.renewOwn()
  return seedGossipAddresses(issuer.files)
}

/** Whether the directory is that of a secured cluster's member. One that has lost a file must not become open to everybody. */
export function hasSecrets(dataDirectory: string): boolean {
  return ['node.pem', 'node.key', 'authorities.pem'].some((name) => existsSync(join(dataDirectory, 'trust', name)))
}
