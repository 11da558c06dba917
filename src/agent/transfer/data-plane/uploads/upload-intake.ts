/**
 * Takes uploaded contents into the store, in the data plane's thread (docs/specs/19-uploads.md).
 *
 * An upload is a partial content like any other, so the store reserves its room and keeps its chunks through restarts. This class adds the
 * account of the chunks that the client has shown, by their bytes or by a proof. That account is in memory: a client begins it anew.
 */
import { randomBytes } from 'node:crypto'
import { HASH_BYTES, isWireError, toHex } from '../../../../core/content/index.ts'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import { fail } from '../../../../system/errors.ts'
import { Queues } from '../../../../system/queues.ts'
import type { StoredContent } from '../../store/contract.ts'
import { readEntryCount } from '../entry-count.ts'
import { decompress } from '../compression/compressed-bytes.ts'
import { isWhole } from '../sessions/swarm-sessions.ts'
import { keyOf, ownChunksOf } from './own-chunks.ts'
import { decodeManifest, proofOf, runsWithin } from './upload-format.ts'
import { MAX_WINDOW_BYTES, type ChunkRun, type OwnBytes, type UploadPlan } from './upload-plan.ts'
import type { NodeParts } from '../node-parts.ts'

interface Account {
  readonly nonce: Uint8Array
  readonly missing: Bitfield
  readonly held: Bitfield
  /** The chunks that need nothing more from the client. */
  readonly settled: Bitfield
  /** Maps each chunk that repeats an earlier chunk to that earlier chunk. */
  readonly originals: Map<number, number>
}

interface OpenUpload {
  readonly stored: StoredContent
  readonly release: () => void
  account?: Account
}

export class UploadIntake {
  readonly #host: NodeParts
  readonly #open: Map<string, OpenUpload> = new Map()
  /** Compressed windows take turns, because the limit on bodies in memory counts only their compressed length. */
  readonly #decompressing: Queues = new Queues()

  constructor(host: NodeParts) {
    this.#host = host
  }

  /** Whether any upload is open. */
  get isBusy(): boolean {
    return this.#open.size > 0
  }

  /** Makes room for the content of a manifest, and holds it until `close`. Errors: bad-request, quota-exceeded, no-space. */
  async open(id: string, encoded: Uint8Array, name: string, totalBytes: number): Promise<{ contentId: string; isComplete: boolean }> {
    const manifest = decodeManifest(encoded)
    if (isWireError(manifest)) throw fail('bad-request', { reason: `its manifest is invalid: ${manifest.message}` })
    if (manifest.knownBytes !== totalBytes) throw fail('bad-request', { reason: 'its manifest does not have the announced size' })
    const stored = await this.#host.store().create(manifest, { name })
    this.close(id)
    this.#open.set(id, { stored, release: stored.hold('an upload') })
    const isComplete = await isWhole(stored)
    if (!isComplete) {
      await stored.location.reclaim()
      await stored.manifestGrew()
    }
    return { contentId: toHex(manifest.swarmId), isComplete }
  }

  /** Copies chunks from the other contents of this node. Returns the bytes that are still missing. */
  async reuse(id: string): Promise<number> {
    const { stored } = this.#get(id)
    if (!stored.isComplete) await stored.reuse(0)
    return stored.manifest.knownBytes - stored.info().haveBytes
  }

  /** Decides which chunks the client sends, and which it proves. With `own` it proves only chunks that it has brought before. */
  plan(id: string, own?: OwnBytes): UploadPlan {
    const upload = this.#get(id)
    const { manifest, have } = upload.stored
    const provable = own && ownChunksOf(this.#host.store(), upload.stored, own)
    const none = (): Bitfield => new Bitfield(manifest.knownChunks)
    const account: Account = { nonce: randomBytes(HASH_BYTES), missing: none(), held: none(), settled: none(), originals: new Map() }
    const firsts = new Map<string, number>()
    for (let chunk = 0; chunk < manifest.knownChunks; chunk++) {
      const key = keyOf(manifest, chunk)
      const original = firsts.get(key)
      if (original === undefined) firsts.set(key, chunk)
      else account.originals.set(chunk, original)
      account[original !== undefined ? 'settled' : have.has(chunk) && provable?.has(chunk) !== false ? 'held' : 'missing'].set(chunk)
    }
    upload.account = account
    const runs = { missing: account.missing.ranges(), held: account.held.ranges() }
    return { nonce: toHex(account.nonce), ...runs, codec: this.#host.options.isCompressing ? 'zstd' : undefined }
  }

  /** Verifies and writes a window. It may be repeated. Errors: bad-request, upload-mismatch, content-incomplete, no-space. */
  async take(id: string, window: ChunkRun, body: Uint8Array): Promise<void> {
    const { stored, account } = this.#planned(id)
    const { manifest } = stored
    const [first, count] = window
    if (first + count > manifest.knownChunks || manifest.rangeBytes(first, count) > MAX_WINDOW_BYTES)
      throw fail('bad-request', { reason: `its chunks lie beyond the end, or cover more than ${MAX_WINDOW_BYTES} bytes` })
    const bytes = runsWithin(account.missing, window).reduce((sum, run) => sum + manifest.rangeBytes(...run), 0)
    const [missing, proof] = [body.subarray(0, -HASH_BYTES), body.subarray(-HASH_BYTES)]
    if (body.length === bytes + HASH_BYTES) return this.#write(id, window, missing, proof)
    return this.#decompressing.run('window', () => {
      const plain = Buffer.allocUnsafe(bytes)
      if (decompress(missing, plain)) return this.#write(id, window, plain, proof)
      throw fail('bad-request', { reason: `its body has ${body.length} bytes, not ${bytes + HASH_BYTES}, and does not decompress to that` })
    })
  }

  async #write(id: string, window: ChunkRun, missing: Uint8Array, proof: Uint8Array): Promise<void> {
    const { stored, account } = this.#planned(id)
    const { manifest } = stored
    const [first, count] = window
    let at = 0
    const sent = runsWithin(account.missing, window).map((run) => ({
      run,
      bytes: missing.subarray(at, (at += manifest.rangeBytes(...run))),
    }))
    const mismatch = (): Error => fail('upload-mismatch', { first, last: first + count - 1 })
    if (sent.some(({ run, bytes }) => manifest.firstWrong(...run, bytes) >= 0)) throw mismatch()
    const held = runsWithin(account.held, window)
    if (!equalBytes(proofOf(account.nonce, await Promise.all(held.map((run) => stored.read(...run)))), proof)) {
      // The fault may be this disk's. A checked read then drops the bad chunks, and the client's next plan has them as missing.
      for (const run of held) await stored.readBytes(manifest.chunkOffset(run[0]), manifest.rangeBytes(...run), true)
      throw mismatch()
    }
    for (const { run, bytes } of sent) await stored.write(...run, [bytes])
    account.settled.setRange(first, count)
  }

  /** Makes the content durable, once the client has shown all of it. Errors: bad-request, too-many-files, content-incomplete, no-space. */
  async finish(id: string): Promise<void> {
    const { stored, account } = this.#planned(id)
    const { have } = stored
    if (!account.settled.isFull())
      throw fail('bad-request', { reason: `chunk ${account.settled.nextClear(0)} was neither sent nor proved` })
    for (const [chunk, original] of account.originals) if (!have.has(chunk)) await stored.write(chunk, 1, [await stored.read(original, 1)])
    const maxFiles = this.#host.options.maxDirectoryFiles
    // The limit counts files and directories separately.
    if ((await readEntryCount(stored)) > 2 * maxFiles) throw fail('too-many-files', { path: stored.info().name, limit: maxFiles })
    await stored.finish()
    stored.touch()
  }

  /** Lets the store evict the content again. Its chunks stay. */
  close(id: string): void {
    this.#open.get(id)?.release()
    this.#open.delete(id)
  }

  #get(id: string): OpenUpload {
    const upload = this.#open.get(id)
    if (upload === undefined) throw fail('upload-not-found', { id })
    return upload
  }

  #planned(id: string): { stored: StoredContent; account: Account } {
    const { stored, account } = this.#get(id)
    if (account === undefined) throw fail('bad-request', { reason: 'the upload has no plan yet' })
    return { stored, account }
  }
}
