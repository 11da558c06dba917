/** The questions that are put to registries, with each answer reduced to a `RegistryResponse`. An unreachable registry gives status 0. */
import type { IncomingHttpHeaders } from 'node:http'
import { asRecord, parseJson } from '../../../../core/lib/unknown-values.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import { rangeOf } from '../../../transfer/sources/http-identity.ts'
import { mediaTypeFrom } from '../../../transfer/sources/location.ts'
import { isTlsOrProxyFault } from '../../../transfer/sources/network-failure.ts'
import { MAX_SHARED_CHARACTERS, type RegistryResponse } from './registry-response.ts'
import { digestOf, hasDigest, MANIFEST_TYPES } from '../oci-manifest.ts'
import { isDigest, type Repository } from '../reference.ts'
import type { RegistryAnswer, RegistryQuestion } from './registry-client.ts'
import type { Registries } from './routed-registries.ts'
import type { Credential } from './credential.ts'

/** The most characters of a registry's error message that are passed on. */
const MAX_REASON = 500
/** A registry that takes longer for a HEAD counts as slow, ms. */
const SLOW_MS = 3000

export class RegistryQueries {
  readonly #registry: Registries

  constructor(registry: Registries) {
    this.#registry = registry
  }

  /** See `RegistryClient`. */
  isDown(repository: Repository): boolean {
    return this.#registry.isDown(repository)
  }

  /**
   * Resolves a tag or a digest by HEAD, which is free at registries that count pulls. `isNew` says that the manifest will be needed next. A
   * slow registry is then asked for it at the same time, so that its delay counts once.
   */
  async head(repository: Repository, reference: string, credential: Credential, isNew: boolean): Promise<RegistryResponse> {
    const heading = this.#head(repository, reference, credential)
    const early = await (isNew ? within(systemClock, SLOW_MS, heading) : heading)
    if (early !== undefined) return early
    const getting = this.manifest(repository, reference, credential)
    getting.catch(() => undefined) // It is awaited only if the HEAD succeeds.
    const head = await heading
    if (head.status !== 200) return head
    const got = await getting
    const isUsable = got.digest === head.digest && (got.manifest?.length ?? Infinity) <= MAX_SHARED_CHARACTERS
    return isUsable ? got : head
  }

  async #head(repository: Repository, reference: string, credential: Credential): Promise<RegistryResponse> {
    const question = { method: 'HEAD', repository, path: `manifests/${reference}`, headers: { accept: MANIFEST_TYPES } } as const
    const answer = await this.#ask(question, credential)
    if ('reason' in answer) return answer
    const digest = answer.headers['docker-content-digest'] ?? (isDigest(reference) ? reference : '')
    const size = lengthOf(answer.headers)
    const isTold = answer.status === 200 && typeof digest === 'string' && isDigest(digest) && size !== undefined
    if (isTold) return { status: 200, digest, mediaType: mediaTypeFrom(answer.headers['content-type']), size }
    if (answer.status !== 200 && answer.status !== 405 && answer.status !== 501) return responseOf(answer)
    // Some registries do not support HEAD, or omit the digest or the length. Use GET then.
    const { manifest = '', ...response } = await this.manifest(repository, reference, credential)
    return manifest === '' || manifest.length > MAX_SHARED_CHARACTERS ? response : { ...response, manifest }
  }

  /** Fetches a manifest and verifies its bytes against the digest. */
  async manifest(repository: Repository, reference: string, credential: Credential): Promise<RegistryResponse> {
    const question = { method: 'GET', repository, path: `manifests/${reference}`, headers: { accept: MANIFEST_TYPES } } as const
    const answer = await this.#ask(question, credential)
    if ('reason' in answer) return answer
    if (answer.status !== 200) return responseOf(answer)
    const { body } = answer
    const digest = isDigest(reference) ? reference : digestOf(body)
    if (!hasDigest(body, digest)) {
      return { status: 0, reason: `the registry ${repository.host} gives a manifest with the digest ${digestOf(body)} for ${digest}` }
    }
    const mediaType = mediaTypeFrom(answer.headers['content-type'])
    return { status: 200, digest, mediaType, size: body.length, manifest: body.toString('base64') }
  }

  /** Finds whether a blob exists and how long it is. It asks for the first byte, because targets of redirects often do not support HEAD. */
  async blob(repository: Repository, digest: string, credential: Credential): Promise<RegistryResponse> {
    const question = { method: 'GET', repository, path: `blobs/${digest}`, headers: { range: 'bytes=0-0' }, maxBytes: 0 } as const
    const answer = await this.#ask(question, credential)
    if ('reason' in answer) return answer
    // An empty blob has no first byte, and gives 416.
    const size = answer.status === 206 ? rangeOf(answer.headers)?.total : answer.status === 416 ? 0 : lengthOf(answer.headers)
    if (![200, 206, 416].includes(answer.status)) return responseOf(answer)
    return { status: 200, digest, size }
  }

  async #ask(
    question: RegistryQuestion,
    credential: Credential,
  ): Promise<RegistryAnswer | (RegistryResponse & { readonly reason: string })> {
    try {
      return await this.#registry.ask(question, credential)
    } catch (error) {
      if (isPolycastError(error, 'source-refused')) return { status: 403, reason: error.message }
      if (isPolycastError(error, 'registry-failed')) return { status: 0, reason: error.message, isOwnFault: isTlsOrProxyFault(error) }
      throw error
    }
  }
}

/** Whether the failure is temporary, so that the same question may succeed a little later. */
export function isPassing({ status }: RegistryResponse): boolean {
  return status === 0 || status === 429 || status >= 500
}

/** Whether the registry is silent, busy or broken, so that its earlier answers may stand in. */
export function isOutage(response: RegistryResponse): boolean {
  return isPassing(response) && response.isOwnFault !== true
}

function responseOf({ status, headers, body }: RegistryAnswer): RegistryResponse {
  return { status, challenge: headers['www-authenticate'], retryAfter: headers['retry-after'], reason: reasonIn(body) }
}

/** The message of an answer such as `{"errors":[{"code":"…","message":"…"}]}`. */
function reasonIn(body: Buffer): string | undefined {
  const { errors } = asRecord(parseJson(body.toString()))
  const { message } = asRecord(Array.isArray(errors) ? errors[0] : undefined)
  return typeof message === 'string' ? message.replaceAll(/\p{Cc}/gu, ' ').slice(0, MAX_REASON) : undefined
}

function lengthOf(headers: IncomingHttpHeaders): number | undefined {
  const length = headers['content-length']
  return length !== undefined && /^\d{1,15}$/.test(length) ? Number(length) : undefined
}
