/**
 * A listed prefix of S3 as a source: its encoded tree, then the bytes of its objects in the tree's order. A prefix of large objects becomes
 * the plan of a download in ranges. Any other is one stream, whose small objects are read ahead and side by side, because each costs a
 * round trip.
 *
 * An object that has not changed since the last version comes from this node's store, and so do the bytes of a reading that broke off. An
 * object that is not the one that was listed ends the reading: the tree has told its length already.
 *
 * A commit of a hub is read in the same way. Its files are told by their digests, because its CDN has ETags of its own.
 */
import { setMaxListeners } from 'node:events'
import { onAbort } from '../../../base/waiting.ts'
import { fail, isPolycastError } from '../../../base/errors.ts'
import { affordable } from '../../../base/process-limits.ts'
import { throwIfCancelled } from '../../sources/cancel.ts'
import { parseValidator } from '../../sources/http-identity.ts'
import { createHttpSource, openConnections, type HttpSourceOptions } from '../../sources/http-source.ts'
import { readHubFile } from '../../sources/hub/hub-file.ts'
import type { Gap, ObjectStream, RemoteObject } from '../../sources/ranges/download-plan.ts'
import { bareEtag } from '../../sources/s3/listing.ts'
import { isArchived, reasonOf } from '../../sources/s3/refusal.ts'
import type { SourceStream } from '../../sources/source.ts'
import { readUpTo } from '../../sources/read-up-to.ts'
import { joinParts } from './part-batches.ts'
import type { Stretch } from './digest-check.ts'
import type { FormerFiles } from './former-prefixes.ts'
import { heldOrMissing, type HeldPart } from './held-parts.ts'
import { ObjectUrls, type SignObjects, type ListedPrefix } from './object-urls.ts'

export interface PrefixReading {
  readonly http: HttpSourceOptions
  readonly former: FormerFiles | undefined
  readonly signAgain?: SignObjects | undefined
  /** Counts the bytes from the network, and limits their rate. */
  readonly metered: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>
  readonly signal: AbortSignal
}

/** Objects that are read ahead at the same time, their bytes together, and the bytes of one. A longer one is passed on as it comes. */
const MAX_AHEAD_OBJECTS = 32
const MAX_AHEAD_BYTES = affordable(32 * 1024 * 1024)
const MAX_SMALL_BYTES = MAX_AHEAD_BYTES / 4

/** The length of the content. */
export function lengthOf({ tree, files }: ListedPrefix): number {
  return files.reduce((sum, file) => sum + file.bytes, tree.length)
}

/** The digests of a hub's files; undefined for S3. */
export function digestsOf(listed: ListedPrefix): Stretch[] | undefined {
  if (listed.hub === undefined) return undefined
  const files = listed.files.map(({ key, bytes, etag }) => ({ name: locationOf(listed, key), bytes, digest: etag }))
  return [{ name: listed.name, bytes: listed.tree.length, digest: undefined }, ...files]
}

/** The content in order: the bytes that are here, and the gaps that objects have to fill. The parts are of this very version. */
export async function* planPrefix(
  listed: ListedPrefix,
  { http, former, signAgain }: Pick<PrefixReading, 'http' | 'former' | 'signAgain'>,
  parts: readonly HeldPart[],
): AsyncGenerator<Uint8Array | Gap, void> {
  const { tree, files } = listed
  const urls = new ObjectUrls(listed, signAgain)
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
      if (object?.position !== begin) object = remoteObject(listed, urls, index, begin, http)
      yield { object, position, end }
      position = end
    }
  }
}

/** The stream of a prefix. Errors: source-…, object-…, cancelled. */
export function readPrefix(listed: ListedPrefix, reading: PrefixReading): AsyncIterable<Uint8Array> {
  return joinParts(new PrefixReader(listed, reading).parts())
}

class PrefixReader {
  readonly #listed: ListedPrefix
  readonly #reading: PrefixReading
  readonly #urls: ObjectUrls
  readonly #ended = new AbortController()
  readonly #signal: AbortSignal
  /** By the index of the file. */
  readonly #ahead = new Map<number, Promise<Uint8Array>>()
  #aheadBytes = 0
  /** The first file that was not looked at for reading ahead. */
  #next = 0

  constructor(listed: ListedPrefix, reading: PrefixReading) {
    this.#listed = listed
    this.#reading = reading
    this.#urls = new ObjectUrls(listed, reading.signAgain)
    this.#signal = AbortSignal.any([reading.signal, this.#ended.signal])
    setMaxListeners(0, this.#signal)
  }

  async *parts(): AsyncGenerator<Uint8Array, void> {
    const { tree, files } = this.#listed
    const { former } = this.#reading
    const connections = openConnections(this.#reading.http)
    const http = { ...this.#reading.http, connections }
    onAbort(this.#signal, () => connections.close())
    try {
      yield tree
      for (const [index, file] of files.entries()) {
        throwIfCancelled(this.#signal)
        this.#readAhead(http)
        const ahead = this.#ahead.get(index)
        if (ahead !== undefined) {
          yield await ahead
          this.#ahead.delete(index)
          this.#aheadBytes -= file.bytes
          continue
        }
        let offset = 0
        for await (const part of former?.read(file) ?? []) {
          offset += part.length
          yield part
        }
        if (offset < file.bytes) yield* this.#fetch(index, offset, http)
      }
    } finally {
      this.#ended.abort()
    }
  }

  #readAhead(http: HttpSourceOptions): void {
    const { files } = this.#listed
    for (; this.#next < files.length && this.#ahead.size < MAX_AHEAD_OBJECTS; this.#next++) {
      const file = files[this.#next]!
      if (file.bytes === 0 || file.bytes > MAX_SMALL_BYTES || this.#reading.former?.has(file) === true) continue
      if (this.#aheadBytes + file.bytes > MAX_AHEAD_BYTES) return
      const parts = readUpTo(this.#fetch(this.#next, 0, http))
      // Its failure is thrown when its turn comes.
      parts.catch(() => undefined)
      this.#ahead.set(this.#next, parts)
      this.#aheadBytes += file.bytes
    }
  }

  /** The bytes of an object from an offset on. */
  async *#fetch(index: number, offset: number, http: HttpSourceOptions): AsyncGenerator<Uint8Array, void> {
    const stream = streamOf(this.#listed, this.#urls, index, offset, http, this.#signal)
    let at = stream.offset
    for await (const part of this.#reading.metered(stream.chunks)) {
      if (at + part.length > offset) yield part.subarray(Math.max(0, offset - at))
      at += part.length
    }
  }
}

function remoteObject(listed: ListedPrefix, urls: ObjectUrls, index: number, position: number, http: HttpSourceOptions): RemoteObject {
  const { key, bytes, etag } = listed.files[index]!
  const byEtag = etag === '' ? undefined : { totalBytes: bytes, etag: `"${etag}"` }
  return {
    get url() {
      return urls.urlOf(index)
    },
    renewUrl: () => urls.renew(index),
    headers: http.headers ?? {},
    location: locationOf(listed, key),
    version: listed.hub === undefined ? byEtag : { totalBytes: bytes },
    position,
    bytes,
    // Each object needs a request of its own, so long ranges would not outlast the signatures.
    lastRequestAt: Infinity,
    stream: (offset, signal) => Promise.resolve(streamOf(listed, urls, index, offset, http, signal)),
  }
}

function locationOf({ hub, bucket }: ListedPrefix, key: string): string {
  return `${hub?.location ?? `s3://${bucket}`}/${key}`
}

/** An object from `offset` on, or from its beginning. */
function streamOf(
  listed: ListedPrefix,
  urls: ObjectUrls,
  index: number,
  offset: number,
  http: HttpSourceOptions,
  signal: AbortSignal,
): ObjectStream {
  if (listed.hub === undefined) return { offset: 0, chunks: readObject(listed, urls, index, http, signal) }
  const { key, bytes } = listed.files[index]!
  return { offset, chunks: readHubFile({ url: urls.urlOf(index), location: locationOf(listed, key), bytes }, offset, http, signal) }
}

/** All bytes of the object that was listed. */
async function* readObject(
  listed: ListedPrefix,
  urls: ObjectUrls,
  index: number,
  http: HttpSourceOptions,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const file = listed.files[index]!
  const url = locationOf(listed, file.key)
  const changed = (reason: string): Error => fail('source-changed', { url, reason })
  const check = ({ totalBytes = file.bytes, validator = '' }: SourceStream): void => {
    const etag = bareEtag(parseValidator(validator)?.etag ?? '')
    if (etag !== '' && file.etag !== '' && etag !== file.etag) throw changed(`its ETag was ${file.etag} in the listing, and is ${etag} now`)
    if (totalBytes !== file.bytes) throw changed(`it had ${file.bytes} bytes in the listing, and has ${totalBytes} now`)
  }
  const source = createHttpSource(new URL(urls.urlOf(index)), { ...http, renewUrl: () => urls.renew(index) })
  const stream = await source.open({ signal }).catch((error: unknown) => {
    if (isPolycastError(error, 'source-not-found')) throw changed('it was deleted after the listing')
    if (isArchived(error)) throw fail('object-archived', { url }, error)
    if (!isPolycastError(error, 'source-forbidden')) throw error
    const keys = listed.signatures.length === 0 ? 'no keys' : 'the keys that listed the prefix'
    throw fail('object-refused', { url, reason: reasonOf(error), store: listed.at, keys }, error)
  })
  check(stream)
  let at = 0
  for await (const part of stream.chunks) {
    // A transfer that broke off may have gone on with another version.
    check(stream)
    at += part.length
    if (at > file.bytes) throw changed(`it had ${file.bytes} bytes in the listing, and has more now`)
    yield part
  }
  check({ ...stream, totalBytes: at })
}
