/**
 * Sends a client's request to its upstream, and tells large files from answers that are passed on (docs/specs/20-cache.md §2).
 *
 * The cache's own requests can fail where the client's would not: a server may break on ranges, or the file may change between two of
 * them. So after any such failure before the first byte, the client's own request is sent.
 */
import { asPolycastError } from '../../../system/errors.ts'
import { parseRanges } from '../../../system/serving/range-header.ts'
import { forbidsStoring, forFirstBytes, isWholeRange, without, type RequestHeaders } from './cache-headers.ts'
import type { Reading } from './exchange.ts'
import { MAX_SMALL_BYTES, type FileNaming } from './file-naming.ts'
import type { HubAnswers } from './hub-answers.ts'
import { forIndex, isIndex, wantsIndex } from './indexes.ts'
import { sourceHeaders, type LargeFile, type LargeFiles } from './large-files.ts'
import type { StandIns } from './outages/stand-ins.ts'
import { headFor } from './passed-answer.ts'
import { withAnswer, type Question, type UpstreamAnswer, type UpstreamClient } from './upstream-client.ts'

interface Parts extends Pick<UpstreamClient, 'ask'> {
  readonly hub: HubAnswers
  readonly naming: FileNaming
  readonly files: LargeFiles
  readonly standIns: StandIns
}

/** Takes the result of a request. After a failure it may be given another result, unless it has begun to use the first. */
export interface Taker {
  file(file: LargeFile): Promise<void>
  /** It must read or discard the body. */
  answer(got: UpstreamAnswer): Promise<void>
  hasBegun(): boolean
}

/**
 * Ranges up to this length are passed on to the upstream. Clients use them to read the header of a model or the index of a wheel, and do
 * not want the rest of the file.
 */
const MAX_PASSED_RANGE_BYTES = 1024 * 1024
/** The statuses by which servers answer a range, or refuse it. */
const OF_RANGES = [206, 400, 416, 501]

/** Whether the cluster may bring the bytes for a request. */
export function mayShare({ request, headers }: Reading): boolean {
  return request.method !== 'POST' && !forbidsStoring(headers) && !isShortRange(headers['range'])
}

export class RequestRelay {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Errors: those of `UpstreamClient.ask` and of the taker. */
  async send(exchange: Reading, asked: Pick<Question, 'body' | 'mayGiveUp'>, taker: Taker): Promise<void> {
    const { hub, naming, files, standIns } = this.#parts
    const { request, target, headers, left } = exchange
    const method = request.method as Question['method']
    const [isShared, isIndexWanted] = [mayShare(exchange), wantsIndex(exchange)]
    const isProbe = isShared && method === 'GET' && !isIndexWanted
    const own = isIndexWanted ? forIndex(headers) : headers
    let isSilent = false
    const mayGiveUp = (): Promise<boolean> => {
      isSilent = true
      return asked.mayGiveUp()
    }
    const question = { ...asked, method, mayGiveUp, endsAtHubFile: isShared && target.index === undefined }
    const ask = (sent: RequestHeaders): Promise<UpstreamAnswer> => this.#parts.ask(target, { ...question, headers: sent }, left)
    const takeFile = (got: UpstreamAnswer, file: LargeFile): Promise<void> =>
      standIns.keepFile(exchange, got, file).then(() => taker.file(file))
    // A large file of the hub is never passed on, because its digest would go unchecked.
    const hubFileIn = (got: UpstreamAnswer): LargeFile | undefined => (isShared ? hub.fileOf(exchange, got) : undefined)
    const askAgain = async (sent: RequestHeaders): Promise<void> => {
      const got = await ask(sent)
      const file = hubFileIn(got)
      return file === undefined ? taker.answer(got) : takeFile(got, file)
    }

    const got = await ask(isProbe ? forFirstBytes(headers, MAX_SMALL_BYTES) : own).catch((error: unknown) => {
      // A server that is silent altogether would only make the client wait twice.
      if (!isProbe || isSilent || left.aborted) throw error
    })
    if (got === undefined) return askAgain(own)
    const hubFile = hubFileIn(got)
    if (hubFile !== undefined) return takeFile(got, hubFile)
    const { answer } = got
    const gotIndex = isIndex(exchange, answer)
    // A partial answer is passed on only if the client has asked for that range, and never for an index, whose links are replaced.
    const isPart = answer.status === 206 && (isProbe || gotIndex)
    let isOfUse = !(isPart || (isProbe && OF_RANGES.includes(answer.status)))
    let named
    try {
      named = isShared && method === 'GET' && !gotIndex ? await naming.name(target.url, sourceHeaders(exchange), answer) : undefined
      if (named !== undefined) {
        answer.discard()
        return await takeFile(got, { ...named, headers: headFor(target, got).headers })
      }
      if (isPart && isWholeRange(answer.headers) && headers['range'] === undefined) return await taker.answer(asWhole(got))
    } catch (error) {
      if (taker.hasBegun() || left.aborted) throw error
      if (named !== undefined) files.notePassed(exchange, asPolycastError(error))
      isOfUse = false
    }
    if (isOfUse) return taker.answer(got)
    answer.discard()
    return askAgain(gotIndex ? forIndex(without(headers, ['range', 'if-range'])) : own)
  }
}

/** When the cache asked for a range on its own and got the whole file, this turns the 206 into the 200 that the client expects. */
function asWhole(got: UpstreamAnswer): UpstreamAnswer {
  return withAnswer(got, { status: 200, headers: without(got.answer.headers, ['content-range']) })
}

function isShortRange(header: string | undefined): boolean {
  const ranges = parseRanges(header, Number.MAX_SAFE_INTEGER)
  return ranges !== undefined && ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0) <= MAX_PASSED_RANGE_BYTES
}
