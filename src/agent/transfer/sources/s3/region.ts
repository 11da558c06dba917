/** Finds the region of a bucket after its store has refused a request for another one, as botocore's `S3RegionRedirectorv2` does. */
import { asPolycastError } from '../../../../system/errors.ts'
import { get } from '../http-request.ts'
import { clientFor, type HttpSourceOptions } from '../http-source.ts'
import { isRegion } from './bucket.ts'
import { isAboutRegion, rightRegionIn } from './refusal.ts'

/** The region that the error names, else that in the answer to a HEAD of the bucket. Undefined for other errors. Never rejects. */
export async function rightRegion(
  error: unknown,
  bucketUrl: string,
  http: HttpSourceOptions,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { message } = asPolycastError(error)
  const named = rightRegionIn(message)
  if (named !== undefined || !isAboutRegion(message)) return named
  const client = clientFor(new URL(bucketUrl), http, signal)
  try {
    // S3 names the region even where it refuses the request, so this one needs no signature.
    const region = (await get(client, {}, 'HEAD')).headers['x-amz-bucket-region']
    return typeof region === 'string' && isRegion(region) ? region : undefined
  } catch {
    return undefined // Only the seed may have a way to the store. The first refusal explains the failure.
  } finally {
    client.close()
  }
}
