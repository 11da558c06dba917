/**
 * Sends only the changed blocks of a large file of which the host has an older version (docs/specs/23-ssh.md §8). Neither end keeps
 * anything between two updates. A gzip file is compared unpacked if the host's gzip can make it again.
 */
import { hash } from 'node:crypto'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type { NoDifference } from '../../../../core/lib/difference-terms.ts'
import type { Step } from '../../../../outputs/job.ts'
import type { DirectSource } from '../direct-source.ts'
import type { DirectStage } from '../direct-stage.ts'
import type { Answer, HostShell } from '../host-shell.ts'
import { END_OF_TAR, tarEntry } from '../tar-entries.ts'
import { BlockMatcher, type Run, type Signature } from './block-matcher.ts'
import { BLOCK_TOOLS, blockName, HostBlocks, LIST } from './host-blocks.ts'
import { bytesOf, NewerFile, type GzipFacts } from './newer-file.ts'

export interface UpdateParts {
  readonly shell: HostShell
  readonly stage: DirectStage
  readonly source: DirectSource
  readonly algorithm: string
  /** Feeds a body to a script that writes so many bytes. Resolves with its answer, and the time that it has taken. */
  readonly feed: (script: string, body: Buffer, writtenBytes: number) => Promise<{ answer: Answer; ms: number }>
  readonly gzipLevel: () => number
}

/** A batch of an update. `bytes` of the file have arrived with it, of which `newBytes` were sent. */
export interface UpdateBatch {
  readonly bytes: number
  readonly newBytes: number
  readonly wireBytes: number
  readonly ms: number
}

/** `kept`: the bytes that had arrived before are still there. `lost`: they were removed, with a wrong or partial result. */
export type UpdateEnd = { readonly is: 'done' } | { readonly is: 'kept' | 'lost'; readonly reason: NoDifference }

const KIB = 1024
/** This much of a gzip file is sent as it is, so that the host can try to make it again. A quarter of it is compared. */
export const PROBE_BYTES: number = 128 * KIB
const MIN_BLOCK_BYTES = KIB
/** A smaller block takes as much room on most disks. */
const PAGE_BYTES = 4 * KIB
/** Each block is a file on the host, and has a row in this machine's memory. */
const MAX_BLOCKS = 16_384
/** Of an older file, at most this many times the newer one's length is compared. */
const MAX_OLDER_SHARE = 2
const SAMPLE = { blocks: 16, unpackedBytes: 1024 * KIB }
/** An update that would send more than this share of the bytes is not worth its work. */
const MAX_NEW_SHARE = 0.9
const BATCH = { minBytes: 64 * KIB, maxBytes: 16 * KIB * KIB, maxWrittenBytes: 256 * KIB * KIB, ms: 1000 }

/** Hosts with the same older version share one comparison, by the hash of its signature. */
const comparisons = new WeakMap<DirectSource, Map<string, Promise<BlockMatcher>>>()

export class BlockUpdate {
  readonly #parts: UpdateParts
  readonly #file: Step
  readonly #host: HostBlocks
  /** Set if the file is compared unpacked. */
  #packing: (GzipFacts & { readonly level: number }) | undefined

  constructor(parts: UpdateParts, file: Step) {
    this.#parts = parts
    this.#file = file
    this.#host = new HostBlocks(parts.shell, parts.stage, file, parts.algorithm)
  }

  /** The length of the compared bytes. */
  get #bytes(): number {
    return this.#packing?.plainBytes ?? this.#file.entry.bytes
  }

  /**
   * Sends the file from the offset `from` on. A gzip file needs its `facts`, and `PROBE_BYTES` on the host. The search for a sample of
   * the older file reads about `sampledBytes` of the newer one. Rejects with an `OutputFailure`. Errors: ssh-lost, those of the source.
   */
  async *send(from: number, facts: GzipFacts | undefined, sampledBytes: number): AsyncGenerator<UpdateBatch, UpdateEnd> {
    const { shell, stage, source, algorithm } = this.#parts
    const file = this.#file
    if (!BLOCK_TOOLS.every((tool) => shell.tools.has(tool))) return { is: 'kept', reason: 'no-tools' }
    const deflated = facts && (await bytesOf(source, file, facts.headerBytes, facts.headerBytes + PROBE_BYTES / 4))
    const level = deflated && (await this.#host.findLevel(facts, deflated))
    this.#packing = level === undefined ? undefined : { ...facts!, level }
    const olderBytes = this.#olderBytes()
    const spareBytes = (await stage.freeBytesIn(file.home)) - (this.#packing?.plainBytes ?? 0) - (file.entry.bytes - from)
    if (spareBytes < olderBytes) return { is: 'kept', reason: 'no-room' }
    const blockBytes = blockBytesFor(Math.max(olderBytes, this.#bytes), (PAGE_BYTES * olderBytes) / spareBytes)
    const found = await this.#compare(blockBytes, olderBytes, sampledBytes)
    if (typeof found === 'string') return this.#host.remove(olderBytes, false).then(() => ({ is: 'kept', reason: found }))
    const runs = this.#packing === undefined ? runsFrom(found.runs, from, blockBytes) : found.runs
    const isJoined = yield* this.#sendRuns(runs, blockBytes, file.entry.bytes - from)
    if (!isJoined) return this.#host.remove(olderBytes, true).then(() => ({ is: 'lost', reason: 'no-room' }))
    const digest = (await source.digestsOf([file], algorithm)).get(file.index)!
    return (await this.#host.finish(digest.hash, this.#bytes, this.#packing)) ? { is: 'done' } : { is: 'lost', reason: 'not-reproduced' }
  }

  /** The most bytes that the host cuts into blocks. Those that a gzip file unpacks to are estimated. */
  #olderBytes(): number {
    const [{ stage }, file] = [this.#parts, this.#file]
    const share = ((this.#packing === undefined ? 1 : 1.25) * stage.olderOf(file)!.bytes) / file.entry.bytes
    return Math.ceil(Math.min(MAX_OLDER_SHARE, share) * this.#bytes) + ((this.#packing && stage.unpackedOf(file)?.bytes) ?? 0)
  }

  async #compare(blockBytes: number, olderBytes: number, sampledBytes: number): Promise<BlockMatcher | NoDifference> {
    const { source } = this.#parts
    if (!(await this.#isAlike(sampledBytes))) return 'unlike'
    const signature = await this.#host.sign(blockBytes, olderBytes, this.#packing !== undefined)
    if (signature === undefined) return 'no-room'
    const shared = comparisons.get(source) ?? new Map<string, Promise<BlockMatcher>>()
    const key = hash('sha256', JSON.stringify([this.#file.index, this.#bytes, signature]))
    // One more byte is asked for, which shows whether a gzip file unpacks to more than its trailer says.
    const matching = shared.get(key) ?? this.#match(signature, [[0, this.#bytes + Number(this.#packing !== undefined)]])
    comparisons.set(source, shared.set(key, matching))
    const matcher = await matching
    return matcher.runs.at(-1)?.to === this.#bytes && matcher.matchedBytes > (1 - MAX_NEW_SHARE) * this.#bytes ? matcher : 'unlike'
  }

  /** Whether any of a few blocks of the older file is in the newer one. Each is looked for around its own offset, from both ends. */
  async #isAlike(sampledBytes: number): Promise<boolean> {
    const [olderBytes, bytes] = [this.#parts.stage.olderOf(this.#file)!.bytes, this.#bytes]
    if (this.#packing !== undefined) {
      const { unpackedBytes } = SAMPLE
      const isFound = async (signature: Signature | undefined, from: number): Promise<boolean> =>
        signature !== undefined && (await this.#match(signature, [[from, from + 2 * unpackedBytes]], true)).matchedBytes > 0
      // The end costs the unpacking of both files, so it comes second.
      if (await isFound(await this.#host.sign(PAGE_BYTES, unpackedBytes, true), 0)) return true
      return isFound(await this.#host.signEnd(PAGE_BYTES, unpackedBytes, bytes), Math.max(0, bytes - 2 * unpackedBytes))
    }
    const indexes = Array.from({ length: SAMPLE.blocks }, (_, at) => Math.floor(((at + 0.5) * olderBytes) / SAMPLE.blocks / PAGE_BYTES))
    const signature = await this.#host.signSome(PAGE_BYTES, indexes)
    const reach = Math.ceil(Math.max(2 * PAGE_BYTES, Math.min(bytes, sampledBytes / SAMPLE.blocks / 4)))
    const offsets = indexes.flatMap((index) => [index * PAGE_BYTES, index * PAGE_BYTES + bytes - olderBytes])
    const windows: [number, number][] = []
    for (const offset of offsets.toSorted((a, b) => a - b)) {
      const [from, to, last] = [Math.max(0, offset - reach), Math.min(bytes, offset + reach), windows.at(-1)]
      if (last !== undefined && from <= last[1]) last[1] = to
      else if (from < to) windows.push([from, to])
    }
    return signature !== undefined && (await this.#match(signature, windows, true)).matchedBytes > 0
  }

  async #match(signature: Signature, ranges: readonly (readonly [number, number])[], isOneEnough = false): Promise<BlockMatcher> {
    const [matcher, newer] = [new BlockMatcher(signature), new NewerFile(this.#parts.source, this.#file, this.#packing !== undefined)]
    try {
      for (const [from, to] of ranges) {
        for await (const piece of newer.read(from, to)) {
          matcher.push(piece)
          if (isOneEnough && matcher.matchedBytes > 0) return matcher
        }
        matcher.end()
      }
      return matcher
    } finally {
      await newer.close()
    }
  }

  /**
   * Each batch is a tar with the new bytes as files, and a list of these and of older blocks. The runs stand for `leftBytes`. Returns false
   * if the host could not write one.
   */
  async *#sendRuns(runs: readonly Run[], blockBytes: number, leftBytes: number): AsyncGenerator<UpdateBatch, boolean> {
    const { source, feed, gzipLevel } = this.#parts
    const isUnpacked = this.#packing !== undefined
    const newer = new NewerFile(source, this.#file, isUnpacked)
    const [first = this.#bytes] = runs.map(({ from }) => from)
    const scaled = (at: number): number => Math.round((leftBytes * (at - first)) / (this.#bytes - first))
    try {
      for (let [row, at, wanted] = [0, first, BATCH.minBytes]; row < runs.length;) {
        const [begin, names, entries] = [at, [] as string[], [] as Uint8Array[]]
        let newBytes = 0
        while (row < runs.length && newBytes < wanted && at - begin < BATCH.maxWrittenBytes) {
          const { from, to, block } = runs[row]!
          const end = Math.min(to, at + (block === undefined ? wanted - newBytes : blockBytes))
          names.push(block === undefined ? `n${names.length}` : blockName(block + (at - from) / blockBytes))
          if (block === undefined) {
            const body: Buffer[] = []
            for await (const piece of newer.read(at, end)) body.push(piece)
            entries.push(...tarEntry(names.at(-1)!, body))
            newBytes += end - at
          }
          if ((at = end) === to) row++
        }
        const tar = Buffer.concat([...entries, ...tarEntry(LIST, [Buffer.from(`${names.join('\n')}\n`)]), END_OF_TAR])
        // Unpacked bytes are compressed in any case, or they would be more than those of the file.
        const isCompressed = isUnpacked || gzipLevel() > 0
        const body = isCompressed ? await promisify(gzip)(tar) : tar
        const { answer, ms } = await feed(this.#host.joining(body.length, isCompressed, isUnpacked), body, at - begin)
        if (answer.one('unjoined') === 'yes') return false
        const bytes = scaled(at) - scaled(begin)
        yield { bytes, newBytes: Math.min(bytes, isUnpacked ? body.length : newBytes), wireBytes: body.length, ms }
        wanted = Math.ceil(Math.max(BATCH.minBytes, Math.min(BATCH.maxBytes, 8 * wanted, (wanted * BATCH.ms) / ms)))
      }
      return true
    } finally {
      await newer.close()
    }
  }
}

/**
 * The square root of the length balances the signature against the bytes around each change. Only a huge file needs more than a page.
 * Blocks below `fittingBytes` would fill the disk.
 */
function blockBytesFor(bytes: number, fittingBytes: number): number {
  const balanced = Math.min(PAGE_BYTES, 2 ** Math.floor(Math.log2(bytes) / 2))
  return Math.max(MIN_BLOCK_BYTES, balanced, 2 ** Math.ceil(Math.log2(Math.max(fittingBytes, bytes / MAX_BLOCKS))))
}

/** The runs from an offset on. The rest of a block that the offset cuts has to be sent. */
function runsFrom(runs: readonly Run[], offset: number, blockBytes: number): Run[] {
  return runs.flatMap(({ from, to, block }): Run[] => {
    if (from >= offset || to <= offset) return to <= offset ? [] : [{ from, to, block }]
    if (block === undefined) return [{ from: offset, to }]
    const skipped = Math.ceil((offset - from) / blockBytes)
    const whole = from + skipped * blockBytes
    return [
      { from: offset, to: whole },
      { from: whole, to, block: block + skipped },
    ].filter((run) => run.from < run.to)
  })
}
