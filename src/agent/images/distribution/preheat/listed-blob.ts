/** Opens a blob that a manifest lists, at its registry or wherever else engines find it. */
import type { ArrivingBlob, BlobSupply, Preload } from '../../../deliveries/contents/blobs/blob-supply.ts'
import { inlineBytes, type Descriptor } from '../oci-manifest.ts'
import type { Repository } from '../reference.ts'
import type { Credential } from '../registry/credential.ts'
import type { BlobOrders } from '../resolving/blob-orders.ts'
import { unlessRefused, type ImageAccess } from '../resolving/image-access.ts'

export interface ListedBlobParts {
  readonly access: ImageAccess
  readonly orders: BlobOrders
  readonly supply: BlobSupply
}

export interface ListedBlob {
  readonly repository: Repository
  readonly blob: Descriptor
  readonly credential: Credential
  readonly preload: Preload
}

/** Whether a blob exists only inside its manifest. If the registry has it too, it is fetched, because some engines ask for it. */
export async function isOnlyInline(parts: ListedBlobParts, listed: ListedBlob): Promise<boolean> {
  return inlineBytes(listed.blob) !== undefined && (await statusOf(parts, listed)) === 404
}

/** A foreign layer that the registry lacks comes from its URLs, without any credential. Errors: as `BlobOrders.open`, `unlessRefused`. */
export async function openListed(parts: ListedBlobParts, listed: ListedBlob, signal: AbortSignal): Promise<ArrivingBlob> {
  const { repository, blob, credential, preload } = listed
  const { digest, size, urls } = blob
  if (urls === undefined || (await statusOf(parts, listed)) === 200)
    return unlessRefused({ ...repository, digest }, await parts.orders.open({ repository, digest, size, credential, preload }, signal))
  let failure: unknown
  for (const url of urls) {
    try {
      return await parts.supply.open({ digest, size, source: { url, headers: {} }, isPublic: true, preload }, signal)
    } catch (error) {
      failure = error
    }
  }
  throw failure
}

async function statusOf({ access }: ListedBlobParts, { repository, blob, credential }: ListedBlob): Promise<number> {
  return (await access.registryOnBlob(repository, blob.digest, credential)).status
}
