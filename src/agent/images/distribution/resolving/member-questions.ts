/**
 * Turns a member's question about a tag or a blob back into a request to the registry. In a secured cluster a seed believes no member's
 * answer, so it asks in the member's place (docs/specs/12-images.md §3).
 */
import { isDigest, isRepositoryName, isTag, registryHost } from '../reference.ts'
import type { RegistryQueries } from '../registry/registry-queries.ts'
import type { RegistryResponse } from '../registry/registry-response.ts'
import type { Routes } from '../settings/route-choice.ts'
import type { Item, OwnCredentials } from './own-credentials.ts'

interface Parts {
  readonly queries: RegistryQueries
  readonly routes: Routes
  readonly own: OwnCredentials
}

const QUESTION = /^(head|blob) ([^/ ]+)\/([^~ ]+)(?:~(\w+))? (\S+)$/

/** Undefined if this node has no route that gives the answers of the member's, or knows that the registry is down. */
export async function askerOf({ queries, routes, own }: Parts, key: string): Promise<(() => Promise<RegistryResponse>) | undefined> {
  const [, word, host = '', name = '', id = '', reference = ''] = QUESTION.exec(key) ?? []
  const item: Item = { kind: word === 'head' ? 'manifest' : 'blob', reference }
  const isValid = isDigest(reference) || (item.kind === 'manifest' && isTag(reference))
  if (!isValid || registryHost(host) !== host || !isRepositoryName(name)) return undefined
  const routed = routes.all({ host, name }).flatMap((one) => [one, one.forGuest()])
  const route = routed.find((one) => one.id === id)
  if (route === undefined) return undefined
  const repository = await own.forMember({ host, name }, route, item)
  if ((!route.isViaSeeds && repository.route?.id !== id) || queries.isDown(repository)) return undefined
  return async () => {
    const response = await (item.kind === 'blob'
      ? queries.blob(repository, reference, undefined)
      : queries.head(repository, reference, undefined, false))
    // No credential of the member's client would reach a registry that is only for seeds.
    return route.isViaSeeds ? { ...response, challenge: undefined } : response
  }
}
