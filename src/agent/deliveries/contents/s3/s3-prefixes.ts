/**
 * The owner's side of a prefix of S3: it lists the objects, and gets a signature for each from the node that has the keys. The data plane
 * then reads them (data-plane/publishing/prefix-source.ts), and needs that node again only if the store refuses a signature.
 *
 * The version of a prefix is a hash of its listing. So an unchanged prefix costs its listing, and no object is read.
 */
import { createHash } from 'node:crypto'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { objectsOfVersion } from '../../../transfer/data-plane/publishing/former-prefixes.ts'
import { createHttpSource, type HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import type { Listed } from '../../../transfer/sources/kinds/listed-source.ts'
import { ArchivedObjects, type ArchiveCheck } from '../../../transfer/sources/s3/archived.ts'
import { Bucket, nameOf, signedBy } from '../../../transfer/sources/s3/bucket.ts'
import { listObjects } from '../../../transfer/sources/s3/bucket-listing.ts'
import { markOf, treeOf, type PrefixTree } from '../../../transfer/sources/s3/prefix-tree.ts'
import { isArchived } from '../../../transfer/sources/s3/refusal.ts'
import { MAX_SIGNED_KEYS, type Signatures } from '../../../transfer/sources/s3/signature.ts'
import { checked } from '../../../cluster/calls/call-fields.ts'
import { holderOf, parsePrefixUrl, type PrefixUrl } from './prefix-url.ts'
import type { S3Parts, SignParams } from './s3-settings.ts'
import { unsignedUrl } from '../source-key.ts'
import { S3_SIGN } from './s3-messages.ts'

const SIGN_TIMEOUT_MS = 30_000

export class S3Prefixes {
  readonly #parts: S3Parts
  readonly #signHere: (params: SignParams) => Promise<unknown>

  constructor(parts: S3Parts, signHere: (params: SignParams) => Promise<unknown>) {
    this.#parts = parts
    this.#signHere = signHere
  }

  /** Errors: source-…. */
  async list(url: string, held: string | undefined, memberSources?: string): Promise<Listed> {
    const source = parsePrefixUrl(url)
    const { bucket, prefix, at } = source
    const listed = await this.#treeOf(source, held, { ...this.#parts.settings?.http, memberSources })
    const { tree, files, warnings, rules } = listed
    const version = versionOf(unsignedUrl(url), listed)
    if (version === held) return { warnings, rules }
    let query = {}
    const signatures: string[] = []
    for (let first = 0; first < files.length; first += MAX_SIGNED_KEYS) {
      const signed = await this.#sign(source, { keys: files.slice(first, first + MAX_SIGNED_KEYS).map((file) => file.key) })
      query = signed.query
      signatures.push(...signed.signatures)
    }
    const listing = { name: nameOf({ bucket, key: prefix }), location: `s3://${bucket}`, at, tree, files, version }
    const input = { url: locationOf(source), listing }
    if (source.grant === undefined) return { warnings, rules, input }
    const signAgain = (keys: string[]): Promise<Signatures> => this.#sign(source, { keys, isRenewal: true })
    return { warnings, rules, input: { ...input, listing: { ...listing, signed: { query, signatures } }, signAgain } }
  }

  async #treeOf(source: PrefixUrl, held: string | undefined, http: HttpSourceOptions): Promise<PrefixTree> {
    const pageUrl = async (token: string | undefined): Promise<string> => {
      const { query, signatures } = await this.#sign(source, token === undefined ? {} : { token })
      return new Bucket(source.at).pageUrl(source.prefix, token, signedBy(query, signatures[0]))
    }
    const signal = this.#parts.closing
    const archived = new ArchivedObjects({ ...source, ...this.#archiveCheck(source, held), http, signal })
    const objects = archived.without(listObjects({ location: locationOf(source), pageUrl, http, signal }))
    const listed = await treeOf(objects, source, (key) => this.#read(source, key, http))
    const { warnings, rules } = archived.report([...listed.rules, ...(source.choice?.rules ?? [])])
    return { ...listed, warnings: [...warnings, ...listed.warnings], rules: [...listed.rules, ...rules] }
  }

  async #read(source: PrefixUrl, key: string, http: HttpSourceOptions): Promise<AsyncIterable<Uint8Array>> {
    const [url] = await this.#urlsOf(source, [key])
    try {
      return (await createHttpSource(new URL(url!), http).open({ signal: this.#parts.closing })).chunks
    } catch (error) {
      throw isArchived(error) ? fail('object-archived', { url: `s3://${source.bucket}/${key}` }, error) : error
    }
  }

  /**
   * An object that was archived after the version `held` was read stays in the tree, because a release needs it. Its bytes come from the
   * store.
   */
  #archiveCheck(source: PrefixUrl, held: string | undefined): Pick<ArchiveCheck, 'isKept' | 'urlsOf'> {
    let former: ReturnType<typeof objectsOfVersion> | undefined
    return {
      isKept: async (object) => (await (former ??= objectsOfVersion(this.#parts.settings?.dataDirectory ?? '', held ?? '')))(object),
      urlsOf: (keys) => this.#urlsOf(source, keys),
    }
  }

  async #urlsOf(source: PrefixUrl, keys: string[]): Promise<string[]> {
    const { query, signatures } = await this.#sign(source, { keys })
    return keys.map((key, index) => new Bucket(source.at).objectUrl(key, signedBy(query, signatures[index])))
  }

  async #sign(source: PrefixUrl, wanted: Omit<SignParams, 'grant'>): Promise<Signatures> {
    const { grant, holder } = source
    if (grant === undefined) return { query: {}, signatures: [] }
    const { calls, closing } = this.#parts
    const params = { ...wanted, grant: grant.id }
    try {
      const signed =
        grant.signer === calls.selfName
          ? checked(S3_SIGN.result, await this.#signHere(params))
          : await calls.call({ name: grant.signer }, S3_SIGN, params, { timeoutMs: SIGN_TIMEOUT_MS, signal: closing })
      const accessKeyId = (signed.query['X-Amz-Credential'] ?? '').split('/').slice(0, -4).join('/')
      // The listing has proved that the signer has the holder's keys. Renewed keys have another id.
      const isOfHolder = holder === undefined || holder === holderOf(accessKeyId) || wanted.isRenewal === true
      if (signed.signatures.length === (wanted.keys?.length ?? 1) && isOfHolder) return signed
      throw fail('bad-request', { reason: 'its signatures are not those that were asked for' })
    } catch (error) {
      if (closing.aborted) throw fail('shutting-down', {})
      // Raised as a refusal, so that other orders that wait for this listing go on with their own keys.
      const reason = asPolycastError(error).message.replace(/\.$/, '')
      const cause = `: ${grant.signer} has not signed for ${calls.selfName}, which reads it: ${reason}`
      throw fail('source-forbidden', { url: locationOf(source), status: 403, cause }, error)
    }
  }
}

function locationOf({ bucket, prefix }: PrefixUrl): string {
  return `s3://${bucket}/${prefix}`
}

/** The source's key is part of the hash, so that a listing of another store or holder cannot pass for this one. */
function versionOf(key: string, { tree, files }: PrefixTree): string {
  const hash = createHash('sha256').update(`${key}\n`).update(tree)
  for (const file of files) hash.update(markOf(file))
  return hash.digest('hex')
}
