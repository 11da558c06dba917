/**
 * The side of an `s3://` order that has the keys. The keys never leave this node: the owner of the source gets signatures that expire.
 *
 * An object becomes a presigned URL, and is from then on a source like any other. A prefix needs a signature for each page of its listing
 * and for each object, so its owner gets a grant. With it the owner may ask for signatures below that prefix, until it has read the
 * prefix or the order has ended.
 */
import { randomBytes } from 'node:crypto'
import { defined } from '../../../../core/lib/json/optional-fields.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import type { ListedOrder } from '../../../transfer/sources/kinds/listed-source.ts'
import { AS_STORED } from '../../../transfer/sources/location.ts'
import type { S3Access, S3Credentials } from '../../../transfer/sources/s3/access.ts'
import {
  Bucket,
  bucketUrl,
  DEFAULT_REGION,
  endpointUrl,
  nameOf,
  parseS3Url,
  signedBy,
  type S3Location,
} from '../../../transfer/sources/s3/bucket.ts'
import { findAccess } from '../../../transfer/sources/s3/find-access.ts'
import { isArchived, reasonOf } from '../../../transfer/sources/s3/refusal.ts'
import { rightRegion } from '../../../transfer/sources/s3/region.ts'
import { Signer, type Signatures } from '../../../transfer/sources/s3/signature.ts'
import { kindOf } from '../../../transfer/sources/kinds/source-kinds.ts'
import { formatPrefixUrl, holderOf } from './prefix-url.ts'
import type { S3Parts, SignParams } from './s3-settings.ts'
import type { UrlSource } from '../source-name.ts'

/** One try to open a source. */
interface Attempt<Opened> {
  readonly source: UrlSource
  readonly location: S3Location
  readonly access: S3Access
  readonly order: ListedOrder<Opened>
}

interface Grant {
  readonly bucket: Bucket
  readonly prefix: string
  readonly access: S3Access
  /** The keys that the order has brought; undefined where it uses the agent's. */
  readonly given: S3Credentials | undefined
  readonly signal: AbortSignal
}

const DEFAULT_LIFETIME_MS = 3_600_000
/** Signatures hold at least this long whatever the end of their keys, since clocks differ. */
const MIN_LIFETIME_MS = 60_000
/** The longest wait for a service or program that gives keys. */
const KEYS_TIMEOUT_MS = 60_000
/** Buckets whose region is remembered. */
const MAX_REGIONS = 1024
/** Orders whose renewed keys are remembered. */
const MAX_RENEWED = 1024

export class S3Locator {
  readonly #parts: S3Parts
  readonly #grants = new Map<string, Grant>()
  /** The regions that stores have named, by endpoint and bucket. */
  readonly #regions = new Map<string, string>()
  /** The newest keys that clients have given, by their `renewalId`. */
  readonly #renewed = new Map<string, S3Credentials>()

  constructor(parts: S3Parts) {
    this.#parts = parts
  }

  /** Errors: object-…, aws-settings-unusable, source-…, usage, cancelled. */
  async open<Opened>(source: UrlSource, order: ListedOrder<Opened>): Promise<Opened> {
    const location = parseS3Url(source.url)
    const given = await this.#completed(source.s3 ?? {})
    const place = `${given.endpoint} ${location.bucket}`
    for (let isFirst = true; ; isFirst = false) {
      const access = { ...given, region: given.region ?? this.#regions.get(place) ?? given.defaultRegion ?? DEFAULT_REGION }
      const at = bucketUrl(location.bucket, access)
      const attempt = { source, location, access, order }
      try {
        return await (kindOf(source.url).isTree(source.url) === true ? this.#openPrefix(attempt) : this.#openObject(attempt))
      } catch (error) {
        const mayMove = isFirst && given.region === undefined
        const region = mayMove ? await rightRegion(error, at, this.#parts.settings?.http ?? {}, order.signal) : undefined
        if (region === undefined) throw worded(error, attempt)
        remember(this.#regions, place, region, MAX_REGIONS)
      }
    }
  }

  /** Errors: cancelled if the grant has ended, bad-request for a key that it does not cover, aws-settings-unusable. */
  async sign({ grant: id, keys, token, isRenewal }: SignParams): Promise<Signatures> {
    const grant = this.#grants.get(id)
    if (grant === undefined || grant.signal.aborted) throw fail('cancelled', { reason: 'the order that the keys belong to has ended' })
    const { bucket, prefix, access, given } = grant
    if (keys?.some((key) => !key.startsWith(prefix) || key === '' || /\p{Surrogate}/u.test(key)) === true)
      throw fail('bad-request', { reason: 'a key to be signed is not below the prefix of the order' })
    const renewed = isRenewal === true ? await this.#newestKeys(given) : undefined
    const signer = this.#signerOf(renewed === undefined ? access : { ...access, credentials: renewed })!
    return {
      query: signer.query,
      signatures: keys?.map((key) => bucket.signObject(signer, key)) ?? [bucket.signPage(signer, prefix, token)],
    }
  }

  renewKeys(renewalId: string, credentials: S3Credentials): void {
    remember(this.#renewed, renewalId, credentials, MAX_RENEWED)
  }

  /** Fills in the settings that an order leaves out. The agent's own settings and keys are used only for its own store. */
  async #completed(order: S3Access): Promise<S3Access> {
    const { settings } = this.#parts
    const hasOwnKeys = order.anonymous === true || order.credentials !== undefined
    const hasRegion = order.region !== undefined || order.defaultRegion !== undefined
    const isComplete = settings === undefined || (hasOwnKeys && order.endpoint !== undefined && hasRegion)
    const own = isComplete ? {} : await findAccess({ ...settings.chosen, anonymous: true }, settings.environment)
    const isOwnStore = order.endpoint === undefined || (own.endpoint !== undefined && isSameEndpoint(order.endpoint, own.endpoint))
    const { region: _region, ...ownBesideRegion } = own
    const {
      anonymous: _anonymous,
      credentials,
      ...place
    } = { ...(isOwnStore ? (hasRegion ? ownBesideRegion : own) : {}), ...defined(order) }
    const found = order.anonymous !== true && (isOwnStore || hasOwnKeys) ? await this.#newestKeys(credentials) : undefined
    if (found === undefined) return place
    return { ...place, credentials: found, ...(found.dayKey === undefined ? {} : { region: found.dayKey.region }) }
  }

  /** The newest keys of an order that has brought some, else the agent's own. */
  async #newestKeys(given: S3Credentials | undefined): Promise<S3Credentials | undefined> {
    if (given !== undefined) return (given.renewalId === undefined ? undefined : this.#renewed.get(given.renewalId)) ?? given
    if (this.#parts.settings === undefined) return undefined
    const { chosen, environment, mayAskInstanceMetadata, http } = this.#parts.settings
    return (await findAccess(chosen, environment, { mayAskInstanceMetadata, http, timeoutMs: KEYS_TIMEOUT_MS })).credentials
  }

  #openObject<Opened>({ source: { key }, location, access, order }: Attempt<Opened>): Promise<Opened> {
    const bucket = new Bucket(bucketUrl(location.bucket, access))
    const signer = this.#signerOf(access)
    const signed = signer === undefined ? {} : signedBy(signer.query, bucket.signObject(signer, location.key))
    const source: UrlSource = { kind: 'url', url: bucket.objectUrl(location.key, signed) + AS_STORED, headers: {}, key }
    return order.openAtOwner(source, nameOf(location))
  }

  async #openPrefix<Opened>({ source: { key, s3 }, location, access, order }: Attempt<Opened>): Promise<Opened> {
    const { calls, isSecured } = this.#parts
    const at = bucketUrl(location.bucket, access)
    const isSigned = access.credentials !== undefined
    const id = randomBytes(16).toString('hex')
    const url = formatPrefixUrl({
      bucket: location.bucket,
      prefix: location.key,
      at,
      hasTimes: order.hasTimes,
      choice: order.choice,
      holder: isSecured && access.credentials !== undefined ? holderOf(access.credentials.accessKeyId) : undefined,
      grant: isSigned ? { signer: calls.selfName, id } : undefined,
    })
    // Orders with one key share a reading, which must not give one of them the objects that it excludes.
    const source: UrlSource = { kind: 'url', url, headers: {}, key: order.choice === undefined ? key : undefined }
    const { signal } = order
    if (isSigned) this.#grants.set(id, { bucket: new Bucket(at), prefix: location.key, access, given: s3?.credentials, signal })
    const end = (): boolean => this.#grants.delete(id)
    try {
      const opened = await order.openAtOwner(source, nameOf(location))
      if (isSigned) order.ended(opened).then(end, end)
      return opened
    } catch (error) {
      end()
      throw error
    }
  }

  #signerOf({ credentials, region = DEFAULT_REGION }: S3Access): Signer | undefined {
    if (credentials === undefined) return undefined
    const now = Date.now()
    // The reader of a large object sees from its URL when it has to begin its last requests.
    const leftMs = Math.max(MIN_LIFETIME_MS, (credentials.expiresAt ?? Infinity) - now)
    return new Signer(credentials, { region, now, lifetimeMs: Math.min(leftMs, this.#parts.settings?.lifetimeMs ?? DEFAULT_LIFETIME_MS) })
  }
}

function isSameEndpoint(a: string, b: string): boolean {
  const [first, second] = [a, b].map((endpoint) => endpointUrl(endpoint).href.replace(/\/$/, ''))
  return first === second
}

/** Rewords a store's refusal in the terms of the order: its `s3://` URL, and the store and keys that were used. */
function worded<Opened>(error: unknown, { source: { url }, location, access }: Attempt<Opened>): unknown {
  if (isArchived(error)) return fail('object-archived', { url }, error)
  if (isPolycastError(error, 'source-failed') && error.message.includes('--ca-file')) {
    const reason = `${error.params['reason']}. AWS_CA_BUNDLE counts only in the environment of that agent, and ca_bundle does not`
    return fail('source-failed', { url, reason }, error)
  }
  if (!isPolycastError(error, 'source-forbidden') && !isPolycastError(error, 'source-not-found')) return error
  const reason = reasonOf(error)
  const store = `${bucketUrl(location.bucket, access)} in the region ${access.region}`
  if (error.code === 'source-not-found') return fail('object-not-found', { url, reason, store }, error)
  const keys = access.credentials === undefined ? 'no keys' : `the keys of ${access.credentials.origin ?? 'the order'}`
  return fail('object-refused', { url, reason, store, keys }, error)
}
