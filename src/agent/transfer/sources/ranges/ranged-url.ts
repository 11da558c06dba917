/**
 * Decides whether a URL is read in ranges, and describes it for that.
 *
 * The first request for an unknown URL is a plain one. Its answer is dropped only after a second request, for one byte, has shown that the
 * source gives ranges of that version on a second connection. So a URL that works only once, and a server that takes only one connection,
 * are read by the first request.
 */
import { isDeepStrictEqual } from 'node:util'
import { awakeClock } from '../../../../system/time/clock.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import { hasStrongEtag, hasStrongValidator, parseValidator, whatLengthChanged } from '../http-identity.ts'
import { get } from '../http-request.ts'
import { clientFor, type HttpSourceOptions } from '../http-source.ts'
import type { SourceStream, Validator, VersionedSource } from '../source.ts'
import type { ObjectStream } from './download-plan.ts'
import { bodyBytesOf, rangeHeaders, type RangeVersion } from './range-version.ts'

/** The longest wait for the second answer. The first one is not read meanwhile, and servers commonly drop it after 20 s or more. */
const PROBE_MS = 5000

/** The version of a validator, if ranges of exactly that version can be asked for. */
export function rangeVersionOf(validator: Validator | undefined): RangeVersion | undefined {
  const identity = parseValidator(validator ?? '')
  if (identity?.totalBytes === undefined || !hasStrongValidator(identity)) return undefined
  const { totalBytes, etag, lastModified } = identity
  return hasStrongEtag(identity) ? { totalBytes, etag } : { totalBytes, lastModified }
}

/** Whether a source gives a range now, while its first answer is still open. Never rejects. */
export async function givesRanges(url: string, version: RangeVersion, options: HttpSourceOptions, signal: AbortSignal): Promise<boolean> {
  const over = new AbortController()
  const ask = async (): Promise<boolean> => {
    const answer = await get(clientFor(new URL(url), options, AbortSignal.any([signal, over.signal])), rangeHeaders(version, 0, 1))
    return bodyBytesOf(answer, version, 0, 1) !== undefined
  }
  // After any failure the first answer is read, which needs no explanation.
  const asked = ask().catch(() => false)
  const isGiven = await within(awakeClock, PROBE_MS, asked)
  over.abort()
  return isGiven === true
}

/** Whether a request without a range may succeed where one with a range has failed. Some servers give small ranges and forbid long ones. */
export function mayGiveWhole(error: unknown): boolean {
  return isPolycastError(error, 'source-range-unsupported') || isPolycastError(error, 'source-forbidden')
}

/**
 * The rest of a version as one stream. The stream begins at 0 instead if the source refuses the range. It also does if the source has
 * another validator by now, because a mirror may have the same bytes under another ETag. `onOtherVersion` then gets that stream.
 */
export async function streamOfVersion(
  source: VersionedSource,
  options: { readonly validator: Validator; readonly offset: number; readonly signal: AbortSignal },
  onOtherVersion: (whole: SourceStream) => void,
): Promise<ObjectStream> {
  try {
    return { offset: options.offset, chunks: (await source.open(options)).chunks }
  } catch (error) {
    if (!isPolycastError(error, 'source-changed') && !mayGiveWhole(error)) throw error
  }
  const whole = await source.open({ signal: options.signal })
  const before = parseValidator(options.validator)!
  const reason = whatLengthChanged(before, { ...before, totalBytes: whole.totalBytes })
  if (reason !== undefined) throw fail('source-changed', { url: source.location, reason })
  if (!isDeepStrictEqual(rangeVersionOf(whole.validator), rangeVersionOf(options.validator))) onOtherVersion(whole)
  return { offset: 0, isUnproved: true, chunks: whole.chunks }
}
