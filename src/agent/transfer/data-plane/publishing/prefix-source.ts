/**
 * The content of a listing: its encoded tree, then the bytes of its objects in the tree's order. An object that has not changed since an
 * earlier version comes from this node's store, and so do the bytes of a reading that broke off.
 *
 * The plan of the content is downloaded in ranges, or read as one stream. A stream reads its small objects ahead and side by side, because
 * each costs a round trip.
 */
import { setMaxListeners } from 'node:events'
import { onAbort } from '../../../../system/waiting.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import { openConnections, type HttpSourceOptions } from '../../sources/http-source.ts'
import type { Listing, OpenObjects, SignObjects } from '../../sources/kinds/listed-source.ts'
import type { Gap, RemoteObject } from '../../sources/ranges/download-plan.ts'
import { readUpTo } from '../../sources/read-up-to.ts'
import { joinParts } from './part-batches.ts'
import type { Stretch } from './digest-check.ts'
import type { FormerFiles } from './former-prefixes.ts'
import { heldOrMissing, type HeldPart } from './held-parts.ts'

export interface PrefixReading {
  readonly openObjects: OpenObjects
  readonly http: HttpSourceOptions
  readonly former: FormerFiles | undefined
  readonly signAgain?: SignObjects
}

interface StreamReading extends PrefixReading {
  /** Counts the bytes from the network, and limits their rate. */
  readonly metered: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>
  readonly signal: AbortSignal
}

/** Objects that are read ahead at the same time, the bytes that wait, and the bytes of one. A longer one is passed on as it comes. */
const MAX_AHEAD_OBJECTS = 32
const MAX_AHEAD_BYTES = affordable(32 * 1024 * 1024)
const MAX_SMALL_BYTES = MAX_AHEAD_BYTES / 4

/** The length of the content. */
export function lengthOf({ tree, files }: Listing): number {
  return files.reduce((sum, file) => sum + file.bytes, tree.length)
}

/** The digests of the files, if the listing has them. */
export function digestsOf({ hasDigests, name, location, tree, files }: Listing): Stretch[] | undefined {
  if (hasDigests !== true) return undefined
  const stretches = files.map(({ key, bytes, etag }) => ({ name: `${location}/${key}`, bytes, digest: etag }))
  return [{ name, bytes: tree.length, digest: undefined }, ...stretches]
}

/** The content in order: the bytes that are here, and the gaps that objects have to fill. The parts are of this very version. */
export async function* planPrefix(
  listed: Listing,
  { openObjects, http, former, signAgain }: PrefixReading,
  parts: readonly HeldPart[],
): AsyncGenerator<Uint8Array | Gap, void> {
  const { tree, files } = listed
  const readerOf = openObjects(listed, http, signAgain)
  let index = 0
  let begin = tree.length
  let object: RemoteObject | undefined
  for await (const step of heldOrMissing(parts, lengthOf(listed))) {
    if (step instanceof Uint8Array) {
      yield step
      continue
    }
    if (step.position < tree.length) yield tree.subarray(step.position, step.end)
    for (let position = Math.max(step.position, tree.length); position < step.end;) {
      while (position >= begin + files[index]!.bytes) begin += files[index++]!.bytes
      const end = Math.min(step.end, begin + files[index]!.bytes)
      for await (const part of former?.read(files[index]!, position - begin, end - begin) ?? []) {
        position += part.length
        yield part
      }
      if (position === end) continue
      const { key, bytes } = files[index]!
      // Each object needs a request of its own, so long ranges would not outlast the signatures.
      const place = { location: `${listed.location}/${key}`, position: begin, bytes, lastRequestAt: Infinity }
      if (object?.position !== begin) object = { ...readerOf(index), ...place, headers: http.headers ?? {} }
      yield { object, position, end }
      position = end
    }
  }
}

/** The content as one stream. Errors: source-…, object-…, hub-refused, cancelled. */
export async function* readPrefix(listed: Listing, reading: StreamReading): AsyncGenerator<Uint8Array, void> {
  const ended = new AbortController()
  const signal = AbortSignal.any([reading.signal, ended.signal])
  setMaxListeners(0, signal)
  const connections = openConnections(reading.http)
  onAbort(signal, () => connections.close())
  async function* read({ object, position }: Gap): AsyncGenerator<Uint8Array, void> {
    const offset = position - object.position
    const stream = await object.stream(offset, signal)
    let at = stream.offset
    for await (const part of reading.metered(stream.chunks)) {
      if (at + part.length > offset) yield part.subarray(Math.max(0, offset - at))
      at += part.length
    }
  }
  try {
    yield* joinParts(readAhead(planPrefix(listed, { ...reading, http: { ...reading.http, connections } }, []), read, signal))
  } finally {
    ended.abort()
  }
}

/** The bytes of a plan in order. Its small gaps are read side by side. */
async function* readAhead(
  plan: AsyncIterable<Uint8Array | Gap>,
  read: (gap: Gap) => AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const queue: (Uint8Array | Promise<Uint8Array>)[] = []
  let [requests, queuedBytes] = [0, 0]
  for await (const step of plan) {
    throwIfCancelled(signal)
    const isHere = step instanceof Uint8Array
    const bytes = isHere ? step.length : step.end - step.position
    const isLong = bytes > MAX_SMALL_BYTES
    while (queue.length > 0 && (isLong || requests === 0 || requests === MAX_AHEAD_OBJECTS || queuedBytes + bytes > MAX_AHEAD_BYTES)) {
      if (queue[0] instanceof Promise) requests--
      const part = await queue.shift()!
      queuedBytes -= part.length
      yield part
    }
    if (isHere && queue.length === 0) yield step
    else if (!isHere && isLong) yield* read(step)
    else {
      const part = isHere ? Buffer.from(step) : readUpTo(read(step))
      // Its failure is thrown when its turn comes.
      if (part instanceof Promise) part.catch(() => undefined)
      queue.push(part)
      requests += Number(!isHere)
      queuedBytes += bytes
    }
  }
  yield* queue
}
