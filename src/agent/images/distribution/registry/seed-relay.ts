/** A member's side of `via: seeds`: a seed asks the registry in its place. No credential is passed to the seed. */
import { fail } from '../../../../system/errors.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import type { NodeCall } from '../../../cluster/calls/node-call.ts'
import { ofProxy } from '../../../transfer/sources/network-failure.ts'
import { askSeeds } from '../../../deliveries/contents/read-once/coordinators.ts'
import { formatImage, type Repository } from '../reference.ts'
import type { Route } from '../settings/registry-route.ts'
import type { RegistryAnswer, RegistryQuestion } from './registry-client.ts'
import { IMAGES_FETCH, IMAGES_RELAY, type FetchParams, type RoutedParams } from './relay-messages.ts'

/** A seed waits for a slow registry as long as engines do, ms. A seed that dies ends the call sooner. */
const TIMEOUT_MS = 360_000

export class SeedRelay {
  readonly #calls: Calls
  readonly #isSecured: boolean

  constructor(calls: Calls, isSecured: boolean) {
    this.#isSecured = isSecured
    this.#calls = calls
  }

  isNeeded({ isViaSeeds }: Route): boolean {
    return isViaSeeds && !this.#calls.self.isSeed
  }

  /** Errors: registry-failed, and the seed's. */
  async ask({ repository, method, path }: RegistryQuestion, route: Route): Promise<RegistryAnswer> {
    const params = { ...routedOf(repository, route), method, path }
    const { status, headers, base64, reason = '', isOwnFault } = await this.#call(IMAGES_RELAY, params, formatImage(repository))
    if (status !== 0) return { status, headers, body: Buffer.from(base64, 'base64') }
    const error = fail('registry-failed', { host: repository.host, reason })
    throw isOwnFault === true ? ofProxy(error) : error
  }

  /** Has a seed read a blob, and resolves once the cluster can give it. With `isForKey` it gives the blob's key. Errors: as `ask`. */
  async fetch(blob: Omit<FetchParams, 'places'>, route: Route, signal: AbortSignal): Promise<string | undefined> {
    const { repository, digest, size, isForKey, priority } = blob
    return (await this.#call(IMAGES_FETCH, { ...routedOf(repository, route), digest, size, isForKey, priority }, digest, signal)).key
  }

  /** Tries the seeds in the order that the key gives. */
  #call<P extends RoutedParams, R>(call: NodeCall<P, R>, params: P, key: string, signal?: AbortSignal): Promise<R> {
    // The answer chooses the image behind a tag, and a member can call itself a seed in gossip.
    const options = { timeoutMs: TIMEOUT_MS, needsSeedRole: this.#isSecured, signal }
    const ask = (name: string): Promise<R> => this.#calls.call({ name }, call, params, options)
    return askSeeds(this.#calls, key, ask, (reason) => fail('registry-failed', { host: params.repository.host, reason }))
  }
}

function routedOf({ host, name }: Repository, { placesId, isForGuest }: Route): RoutedParams {
  return { repository: { host, name }, places: placesId, isForGuest: isForGuest || undefined }
}
