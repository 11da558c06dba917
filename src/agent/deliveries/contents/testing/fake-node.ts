/** One node of the fake cluster of the tests: see fake-cluster.ts. */
import { createHash, randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { readFile, rename, stat, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { Priority } from '../../../../core/lib/priority.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { checkFixedTags } from '../../../transfer/data-plane/links/call-checks.ts'
import type {
  Caller,
  CallOptions,
  ContentSupply,
  DataPlane,
  FetchOptions,
  PublishedContent,
  PublishInput,
  PublishOptions,
  SwarmPeerProgress,
  SwarmUnderWay,
  Ticket,
  Transfer,
} from '../../../transfer/data-plane/data-plane.ts'
import type { TransferFacts } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import type { ContentInfo } from '../../../transfer/store/content-info.ts'
import type { OutputRequest, OutputResult } from '../../../transfer/data-plane/output-request.ts'
import { deserialiseError, fail, serialiseError } from '../../../../system/errors.ts'
import { fromErrno } from '../../../../system/errno.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import type { FakeCluster, FakeMembership } from './fake-cluster.ts'
import { idOf, PIECE_BYTES, pieceAt, pieceCount } from './fake-content.ts'
import type { Content, FakeDisk } from './fake-content.ts'
import { FakeTransfer } from './fake-transfer.ts'
import { alive, turn } from './fake-turns.ts'

const MIN_PREFIX_DIGITS = 8

/** A node: its data plane and its membership. */
export class FakeNode implements DataPlane {
  readonly swarmPort: number
  readonly name: string
  readonly address: string
  readonly membership: FakeMembership
  readonly disk: FakeDisk
  readonly transfers: Set<FakeTransfer> = new Set()
  /** Swarms that are published from here at the moment. */
  readonly publishing: Set<string> = new Set()
  readonly handlers: Map<string, (params: unknown, from: Caller) => Promise<unknown>> = new Map()
  readonly watchers: Map<string, Set<(progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void>> = new Map()
  /** The upload limits of the deliveries under way. */
  readonly uploadLimits: Set<{ readonly swarmId: string; readonly bytesPerSec: number }> = new Set()
  /** The priorities that running deliveries and fetches have named. */
  readonly priorities: Set<{ readonly swarmId: string; readonly priority: Priority }> = new Set()
  defaultPriority: Priority = 'normal'
  readonly sent: Map<string, number> = new Map()
  readonly peers: Map<string, Map<string, SwarmPeerProgress>> = new Map()
  readonly cluster: FakeCluster
  isAlive = true
  crash: () => void = () => undefined
  readonly crashed: Promise<void> = new Promise((resolve) => {
    this.crash = resolve
  })
  /** Called with the ticket of each fetch. */
  fetched: (ticket: Ticket) => void = () => undefined
  publishes = 0
  /** Bytes that were made here instead of coming from others. */
  suppliedBytes = 0
  outputs = 0

  constructor(cluster: FakeCluster, member: Member, membership: FakeMembership, disk: FakeDisk) {
    this.cluster = cluster
    this.name = member.name
    this.swarmPort = member.swarmPort
    this.address = `${member.address}:${member.swarmPort}`
    this.membership = membership
    this.disk = disk
  }

  find(id: string): Content | undefined {
    if (id.length < MIN_PREFIX_DIGITS) return undefined
    for (const content of this.disk.contents.values()) {
      if (content.id.startsWith(id) || content.aliases.some((alias) => alias.startsWith(id))) return content
    }
    return undefined
  }

  async publish(input: PublishInput, options: PublishOptions): Promise<PublishedContent> {
    this.publishes++
    const source = 'url' in input ? this.cluster.sources.get(input.url) : undefined
    if ('url' in input && source === undefined) throw fail('source-not-found', { url: input.url, status: 404 })
    await source?.answers
    if (source?.failure !== undefined) throw source.failure
    const refusal = 'url' in input ? source?.refuses?.(input.headers) : undefined
    if (refusal !== undefined) throw refusal
    if (source !== undefined && 'url' in input) {
      source.fetches++
      source.headers = input.headers
    }
    const bytes =
      'path' in input
        ? await readFile(input.path).catch((error: unknown) => {
            throw fromErrno(error, { doing: 'read-path', path: input.path })
          })
        : (source?.bytes ?? Buffer.alloc(0))
    const version = source === undefined || source.isNameless === true ? {} : { version: idOf(bytes) }
    const swarmId = randomBytes(32).toString('hex')
    const name = options.name ?? basename('path' in input ? input.path : new URL(input.url).pathname)
    const growing: Content = {
      id: swarmId,
      aliases: [],
      name,
      bytes,
      have: new Set(),
      isSealed: false,
      pinned: false,
      isForImages: options.isForImages === true,
    }
    this.disk.contents.set(swarmId, growing)
    const parts = 'url' in input ? (input.parts ?? []).flatMap((id) => this.find(id) ?? []) : []
    if (source !== undefined)
      for (let piece = 0; piece < pieceCount(bytes); piece++)
        if (!parts.some(({ have }) => have.has(piece))) source.sentBytes = (source.sentBytes ?? 0) + pieceAt(bytes, piece).length
    const digest = 'url' in input ? input.digest : undefined
    this.publishing.add(swarmId)
    // Half of it can be fetched before the source has ended.
    for (let piece = 0; piece < pieceCount(bytes) / 2 - 1; piece++) growing.have.add(piece)
    const sealed = (async () => {
      await alive(this, source?.gate ?? ('path' in input ? this.cluster.readGate : undefined) ?? Promise.resolve())
      for (let piece = 0; piece < pieceCount(bytes); piece++) growing.have.add(piece)
      checkDigest(bytes, digest)
      this.seal(growing)
      this.publishing.delete(swarmId)
      return { contentId: growing.id, totalBytes: bytes.length, ...version }
    })()
    sealed.catch((error: unknown) => {
      this.cluster.failures.set(swarmId, error as Error)
      this.publishing.delete(swarmId)
      // To a peer it looks as if no node of the swarm will ever have the rest.
      this.disk.contents.delete(swarmId)
    })
    return { ticket: this.withPass({ swarmId, trackers: [this.address], name }), ...version, sealed }
  }

  async publishIfChanged(input: PublishInput, held: string, options: PublishOptions = {}): Promise<PublishedContent | undefined> {
    const source = 'url' in input ? this.cluster.sources.get(input.url) : undefined
    if (source === undefined || source.failure !== undefined || idOf(source.bytes) !== held) return this.publish(input, options)
    await source.answers
    source.unchanged++
    return undefined
  }

  async publishMade(pieces: AsyncIterable<Uint8Array>, options: { name?: string }): Promise<PublishedContent> {
    const parts: Uint8Array[] = []
    for await (const piece of pieces) parts.push(Uint8Array.from(piece))
    const bytes = Buffer.concat(parts)
    const have = new Set(Array.from({ length: pieceCount(bytes) }, (_, piece) => piece))
    const content: Content = {
      id: randomBytes(32).toString('hex'),
      aliases: [],
      name: options.name ?? 'stream',
      bytes,
      have,
      isSealed: false,
      pinned: false,
    }
    this.seal(content)
    const { id } = content
    return {
      ticket: { swarmId: id, trackers: [this.address], name: content.name },
      sealed: Promise.resolve({ contentId: id, totalBytes: bytes.length }),
    }
  }

  /** Accepts whole pieces whose bytes are right. */
  supply(swarmId: string): ContentSupply {
    let rest = Buffer.alloc(0)
    let from = 0
    return {
      add: async (offset, bytes) => {
        if (offset !== from + rest.length) [rest, from] = [Buffer.alloc(0), offset]
        rest = Buffer.concat([rest, bytes])
        while (this.find(swarmId) === undefined) await turn()
        const content = this.find(swarmId)!
        while (rest.length >= Math.min(PIECE_BYTES, content.bytes.length - from) && from < content.bytes.length) {
          const piece = Math.floor(from / PIECE_BYTES)
          const wanted = pieceAt(content.bytes, piece)
          if (from % PIECE_BYTES === 0 && wanted.equals(rest.subarray(0, wanted.length)) && !content.have.has(piece)) {
            content.have.add(piece)
            this.suppliedBytes += wanted.length
          }
          rest = rest.subarray(wanted.length)
          from += wanted.length
        }
        return content.have.size < pieceCount(content.bytes)
      },
      end: () => undefined,
    }
  }

  seal(content: Content): void {
    content.isSealed = true
    const contentId = idOf(content.bytes)
    if (content.id !== contentId) content.aliases.push(content.id)
    this.disk.contents.delete(content.id)
    const before = this.disk.contents.get(contentId)
    if (before !== undefined) content.aliases.push(...before.aliases)
    content.id = contentId
    this.disk.contents.set(contentId, content)
  }

  withPass(ticket: Ticket): Ticket {
    return this.cluster.hasPasses ? { ...ticket, pass: `pass of ${this.name}` } : ticket
  }

  fetch(ticket: Ticket, options: FetchOptions = {}): Transfer {
    this.fetched(ticket)
    return new FakeTransfer(this, ticket, options.isForImages === true)
  }

  watchSwarm(swarmId: string, listener: (progress: { sentBytes: number; peers: SwarmPeerProgress[] }) => void): () => void {
    const watchers = this.watchers.get(swarmId) ?? new Set()
    this.watchers.set(swarmId, watchers.add(listener))
    return () => watchers.delete(listener)
  }

  beginDelivery(swarmId: string, bytesPerSec: number, _isUncompressed?: boolean, priority?: Priority): () => void {
    const limit = { swarmId, bytesPerSec }
    this.uploadLimits.add(limit)
    const end = priority && this.prioritise(swarmId, priority)
    return () => {
      this.uploadLimits.delete(limit)
      end?.()
    }
  }

  /** The priorities that running work has named, each once. */
  get namedPriorities(): string {
    return [...new Set(Array.from(this.priorities, ({ priority }) => priority))].join()
  }

  prioritise(swarmId: string, priority: Priority): () => void {
    const user = { swarmId, priority }
    this.priorities.add(user)
    return () => this.priorities.delete(user)
  }

  checkRoom(): Promise<void> {
    return Promise.resolve()
  }

  checkQuota(): Promise<void> {
    return Promise.resolve()
  }

  checkGrowth(): Promise<void> {
    return Promise.resolve()
  }

  checkMemory(): Promise<void> {
    return Promise.resolve()
  }

  lookAhead(): Promise<void> {
    return Promise.resolve()
  }

  stageEarly(): Promise<void> {
    return Promise.resolve()
  }

  async output(contentId: string, dest: string, options: OutputRequest): Promise<OutputResult> {
    const content = this.find(contentId)
    if (content === undefined) throw fail('content-not-found', { id: contentId, where: 'here' })
    await alive(this, this.cluster.outputGate?.(this.name, dest) ?? Promise.resolve())
    this.outputs++
    const there = await stat(dest).catch(() => undefined)
    if (there?.isDirectory() === true) throw fail('dest-exists-as-directory', { path: dest })
    if (there !== undefined && options.overwrite !== true) throw fail('dest-exists', { path: dest })
    try {
      const aside = `${dest}.${randomBytes(4).toString('hex')}`
      await writeFile(aside, content.bytes)
      await rename(aside, dest)
    } catch (error) {
      throw fromErrno(error, { doing: 'write-dest', path: dest })
    }
    return alive(this, Promise.resolve({ method: 'copy' }))
  }

  /** The fake keeps its contents in memory, so it has no file to offer. */
  async offerCopy(contentId: string): Promise<undefined> {
    this.#must(contentId)
  }

  async endOffer(contentId: string): Promise<void> {
    this.#must(contentId)
  }

  /** The fake has no chunks, so all pieces cost the same. */
  async pieceEnds(): Promise<number[]> {
    return []
  }

  async read(contentId: string, offset: number, length: number, arriving?: AbortSignal): Promise<Uint8Array> {
    if (arriving === undefined) return this.#must(contentId).bytes.subarray(offset, offset + length)
    for (;;) {
      if (arriving.aborted) throw fail('cancelled', { reason: 'it is not wanted any more' })
      if (!this.isAlive) await this.cluster.never()
      const isComing = this.publishing.has(contentId) || [...this.transfers].some(({ swarmId }) => swarmId === contentId)
      const content = this.find(contentId)
      if (content === undefined && !isComing) throw fail('content-not-found', { id: contentId, where: 'here' })
      const piece = content === undefined ? undefined : wholePieces(content, offset, length)
      if (piece !== undefined) return piece
      if (!isComing) throw fail('content-incomplete', { id: contentId, have: 'some', total: 'all' })
      await turn()
    }
  }

  /** The swarms that `underWay` reports; set by the test. */
  swarms: SwarmUnderWay[] = []

  transferFacts(): Promise<TransferFacts[]> {
    return Promise.resolve([])
  }

  swarmDetail(): Promise<undefined> {
    return Promise.resolve(undefined)
  }

  /** The answer of `waitOf`; set by the test. */
  waitsFor: string | undefined

  waitOf(): Promise<string | undefined> {
    return Promise.resolve(this.waitsFor)
  }

  underWay(): Promise<SwarmUnderWay[]> {
    return Promise.resolve(this.swarms)
  }

  async contents(): Promise<ContentInfo[]> {
    return Promise.all([...this.disk.contents.values()].map((content) => this.#info(content)))
  }

  async content(id: string): Promise<ContentInfo | undefined> {
    const content = this.find(id)
    return content === undefined ? undefined : this.#info(content)
  }

  /** Every fake node gives the pieces that it has. */
  async track(swarmId: string): Promise<void> {
    this.#must(swarmId)
  }

  async pin(id: string): Promise<void> {
    this.#must(id).pinned = true
  }

  async unpin(id: string): Promise<void> {
    this.#must(id).pinned = false
  }

  setImageBase(): Promise<void> {
    return Promise.resolve()
  }

  async remove(id: string, options: { force?: boolean } = {}): Promise<void> {
    const content = this.#must(id)
    if (content.pinned && options.force !== true) throw fail('content-pinned', { id: content.id })
    this.disk.contents.delete(content.id)
  }

  async gc(needed: readonly string[] = []): Promise<{ removed: number; bytes: number }> {
    const watched = [...this.watchers].flatMap(([id, { size }]) => (size > 0 ? id : []))
    const delivered = [...this.uploadLimits].map(({ swarmId }) => swarmId)
    const kept = new Set([...needed, ...watched, ...delivered].map((id) => this.find(id)))
    const gone = [...this.disk.contents.values()].filter((content) => !content.pinned && !kept.has(content))
    for (const content of gone) this.disk.contents.delete(content.id)
    return { removed: gone.length, bytes: gone.reduce((sum, content) => sum + content.bytes.length, 0) }
  }

  async verify(id: string): Promise<{ chunks: number; bad: number[] }> {
    return { chunks: pieceCount(this.#must(id).bytes), bad: [] }
  }

  async call(address: string, method: string, params: unknown, options: CallOptions): Promise<unknown> {
    const unreachable = (reason: string): Error => fail('member-unreachable', { address, reason })
    const sentParams: unknown = JSON.parse(JSON.stringify(params))
    await alive(this, turn())
    const callee = this.cluster.nodes.get(address)
    if (callee === undefined || !this.cluster.reaches(this.address, address))
      throw fail('member-unreachable', { address, reason: 'connection refused', errno: 'ECONNREFUSED' })
    if (options.member !== undefined && options.member !== callee.name) throw unreachable(`it calls itself ${callee.name}`)
    if (options.needsSeedRole === true && !this.cluster.seedRoles.has(callee.name)) throw fail('not-a-seed', { name: callee.name })
    checkFixedTags(callee.name, this.cluster.fixedTags.get(callee.name), options.allowedTags)
    this.cluster.calls.push(`${this.name}>${callee.name} ${method}`)
    const handler = callee.handlers.get(method)
    if (handler === undefined) throw fail('bad-request', { reason: `no method ${method}`, unknownCall: method })
    const role = this.cluster.seedRoles.has(this.name) ? { hasSeedRole: true } : {}
    const fixedTags = this.cluster.fixedTags.get(this.name)
    const answered = handler(sentParams, { name: this.name, address: this.address, ...role, fixedTags }).then(
      (result) => ({ result: JSON.parse(JSON.stringify(result ?? null)) as unknown }),
      (error: unknown) => ({ error: JSON.parse(JSON.stringify(serialiseError(error))) as unknown }),
    )
    const reset = callee.crashed.then(() => {
      throw unreachable('the connection was reset')
    })
    const givenUp = (): Error => fail('cancelled', { reason: 'it is not wanted any more' })
    const answer = await alive(this, unlessAborted(Promise.race([alive(callee, answered), reset]), options.signal, givenUp))
    await alive(this, turn())
    if (!callee.isAlive || !this.cluster.reaches(this.address, address)) throw unreachable('the connection was lost')
    if ('error' in answer) throw deserialiseError(answer.error)
    return answer.result
  }

  /** A fake node has no thread to start. */
  expectCalls(): void {}

  async awake(): Promise<void> {}

  onCall(method: string, handler: (params: unknown, from: Caller) => Promise<unknown>): void {
    this.handlers.set(method, handler)
  }

  stats(): Promise<Record<string, number>> {
    return Promise.resolve({ contents: this.disk.contents.size })
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  #must(id: string): Content {
    const content = this.find(id)
    if (content === undefined) throw fail('content-not-found', { id, where: 'here' })
    return content
  }

  async #info(content: Content): Promise<ContentInfo> {
    const isComplete = content.isSealed && content.have.size === pieceCount(content.bytes)
    const path = join(this.disk.directory, `content-${content.id}`)
    // An asynchronous write could still be under way when the test removes its directory.
    if (isComplete && !this.cluster.isOver) writeFileSync(path, content.bytes)
    return {
      id: content.id,
      state: isComplete ? 'complete' : 'partial',
      name: content.name,
      mediaType: 'application/octet-stream',
      totalBytes: content.isSealed ? content.bytes.length : undefined,
      haveBytes: isComplete ? content.bytes.length : Math.min(content.have.size * PIECE_BYTES, content.bytes.length),
      chunkCount: pieceCount(content.bytes),
      pinned: content.pinned,
      createdAt: 1_700_000_000_000,
      usedAt: 1_700_000_000_000,
      path,
      isForImages: content.isForImages || undefined,
    }
  }
}

/** Bytes whose pieces are all here; fewer at the end of a content that is sealed. */
function wholePieces({ bytes, have, isSealed }: Content, offset: number, length: number): Uint8Array | undefined {
  const end = isSealed ? Math.min(offset + length, bytes.length) : offset + length
  if (end > bytes.length) return undefined
  for (let piece = Math.floor(offset / PIECE_BYTES); piece * PIECE_BYTES < end; piece++) if (!have.has(piece)) return undefined
  return bytes.subarray(offset, end)
}

function checkDigest(bytes: Buffer, expected: string | undefined): void {
  const [algorithm, hex] = expected?.split(':') ?? []
  if (algorithm === undefined || hex === undefined) return
  const actual = createHash(algorithm).update(bytes).digest('hex')
  if (actual !== hex) throw fail('digest-mismatch', { name: 'the source', actual: `${algorithm}:${actual}`, expected: expected ?? '' })
}
