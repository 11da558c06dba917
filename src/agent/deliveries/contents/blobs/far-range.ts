/**
 * Ranges far into a blob. The cluster reads a blob from its beginning, so such a range would wait for all bytes before it. Lazy
 * snapshotters and podman's partial pulls begin with the table at the end of a layer, and download tools resume in the middle of a file.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import { readUpTo } from '../../../transfer/sources/read-up-to.ts'
import type { ArrivingBlob } from './blob-supply.ts'

/** A range is far if it skips more bytes than this. */
export const MAX_NEAR_BYTES: number = 512 * 1024
/** The cluster has this long to bring the first byte of a far range, ms. The hub's client gives up after 10 s. */
export const FAR_RANGE_MS = 1000

type Readable = Pick<ArrivingBlob, 'read' | 'release'> & { readonly readPart?: ArrivingBlob['read'] }

/** A range that comes from the source. */
interface PassingRange<Blob> {
  readonly blob: Blob
  readonly pieces: AsyncIterable<Uint8Array>
}

interface FarRange<Blob> {
  readonly first: number
  readonly end: number
  readonly clock: Clock
  readonly openSource: () => Promise<Blob>
}

/**
 * Asks the source for a range whose first byte is late. Returns undefined if the cluster answers first, with the byte or with an error. It
 * also does so if the source fails, since a node that cannot reach the source has to wait for the cluster. Never rejects.
 */
export async function passIfLate<Blob extends Readable>(
  arriving: Blob,
  range: FarRange<Blob>,
  signal: AbortSignal,
): Promise<PassingRange<Blob> | undefined> {
  const [arrived, passed] = [new AbortController(), new AbortController()]
  const [waiting, passing] = [AbortSignal.any([signal, passed.signal]), AbortSignal.any([signal, arrived.signal])]
  // The caller meets the same error when it reads the range.
  const arrival = readUpTo(arriving.read(range.first, range.first + 1, waiting)).then(ignore, ignore)
  const attempt = pause(range.clock, FAR_RANGE_MS, passing).then(() => (passing.aborted ? undefined : begin(range, passing)))
  const winner = await Promise.race([arrival, attempt.catch(() => arrival)])
  if (winner !== undefined) passed.abort()
  else {
    arrived.abort()
    attempt.then((late) => late?.blob.release(), ignore)
  }
  return winner
}

/** Resolves once the source has given the first piece. */
async function begin<Blob extends Readable>({ first, end, openSource }: FarRange<Blob>, signal: AbortSignal): Promise<PassingRange<Blob>> {
  const blob = await openSource()
  const rest = (blob.readPart?.(first, end, signal) ?? blob.read(first, end, signal))[Symbol.asyncIterator]()
  const head = await rest.next().catch((error: unknown) => {
    blob.release()
    throw error
  })
  async function* pieces(): AsyncGenerator<Uint8Array, void> {
    try {
      for (let next = head; next.done !== true; next = await rest.next()) yield next.value
    } finally {
      await rest.return?.()
    }
  }
  return { blob, pieces: pieces() }
}

function ignore(): undefined {
  return undefined
}
