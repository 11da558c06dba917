/**
 * The side file `manifest` holds as much of a content's manifest as the node knows. It uses the encodings of core/content, so hashes and
 * signatures are checked again when it is read. It also holds the content's name, which no hash covers.
 *
 *   record  kind u8 · body
 *   kind    1 root · 2 growing header · 3 segment · 4 page · 5 seal · 6 JSON {"name", "createdAt"}
 *
 * The first record is of kind 1 or 2 and hashes to the name of the content's directory. When a growing content is complete, pages replace
 * its segments, which leaves fewer signatures to check.
 */
import { Manifest } from '../../../../core/content/manifest.ts'
import { CHUNKS_PER_PAGE } from '../../../../core/content/limits.ts'
import type { HashFunction, VerifySignature } from '../../../../core/content/primitives.ts'
import { decodePage } from '../../../../core/content/root.ts'
import { assert } from '../../../../core/lib/assert.ts'
import { toHex } from '../../../../core/lib/bytes.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import { isRecord, parseJson } from '../../../../core/lib/unknown-values.ts'
import { readSideFile, SideFile } from './side-file.ts'

const ROOT = 1
const HEADER = 2
const SEGMENT = 3
const PAGE = 4
const SEAL = 5
const INFO = 6

/** Entries that may wait are batched for this long. After a crash they are fetched again, with their chunks. */
const GATHERED_MS = 100

/** The facts about a content that its manifest does not prove. */
export interface ContentLabel {
  readonly name: string
  /** Milliseconds since 1970. */
  readonly createdAt: number
}

/** The functions that manifests are checked with. */
export interface ManifestChecks {
  readonly hash: HashFunction
  readonly verify: VerifySignature
}

/** Reads the valid part of the manifest of content `id`. Undefined if no part is valid. Throws errno errors. */
export function readManifest(
  path: string,
  id: string,
  checks: ManifestChecks,
): { manifest: Manifest; label: ContentLabel | undefined; validBytes: number } | undefined {
  const { bodies, validBytes } = readSideFile(path)
  const found = decodeManifest(bodies, id, checks)
  return found && { ...found, validBytes }
}

/** As `readManifest`, from the bodies of the file's records. */
export function decodeManifest(
  bodies: readonly Uint8Array[],
  id: string,
  checks: ManifestChecks,
): { manifest: Manifest; label: ContentLabel | undefined } | undefined {
  const [first, ...rest] = bodies
  const manifest = first === undefined ? undefined : begin(first, checks)
  if (manifest === undefined || toHex(manifest.swarmId) !== id) return undefined
  let label: ContentLabel | undefined
  for (const body of rest) {
    if (body[0] === INFO) label = parseLabel(body.subarray(1))
    else add(manifest, body)
  }
  return { manifest, label }
}

/** The writing side of a `manifest` file: saves new parts of its manifest. */
export class ManifestFile {
  readonly #file: SideFile
  readonly #manifest: Manifest
  #savedChunks = 0
  #isSealSaved = false

  /** `validBytes` is 0 if the file is still to be created. Otherwise the file must hold all that the manifest knows now. */
  constructor(path: string, manifest: Manifest, validBytes: number) {
    this.#file = new SideFile(path, validBytes)
    this.#manifest = manifest
    if (validBytes === 0) return
    this.#savedChunks = manifest.knownChunks
    this.#isSealSaved = manifest.sealBytes() !== undefined
  }

  /** Makes the file, with all that is known. */
  async create(label: ContentLabel): Promise<void> {
    await this.#file.append([this.#beginning(), encodeLabel(label), ...this.#news()])
  }

  /** Appends the parts that are new since the last call, at once or with `mayWait` soon. After a failure the next call appends them. */
  async save(mayWait: boolean = false): Promise<void> {
    const savedChunks = this.#savedChunks
    const isSealSaved = this.#isSealSaved
    try {
      await this.#file.append(this.#news(), mayWait ? GATHERED_MS : 0)
    } catch (error) {
      this.#savedChunks = Math.min(this.#savedChunks, savedChunks)
      this.#isSealSaved &&= isSealSaved
      throw error
    }
  }

  /** Brings a complete manifest into its shortest form. */
  async finish(label: ContentLabel, isDurable: boolean = true): Promise<void> {
    const manifest = this.#manifest
    assert(manifest.isComplete, 'a manifest that is complete')
    if (manifest.header === undefined) {
      await this.save()
      return isDurable ? this.#file.sync() : undefined
    }
    const pages: Uint8Array[] = []
    for (let first = 0; first < manifest.knownChunks; first += CHUNKS_PER_PAGE)
      pages.push(tagged(PAGE, manifest.page(first / CHUNKS_PER_PAGE) as Uint8Array))
    await this.#file.replace([this.#beginning(), encodeLabel(label), tagged(SEAL, manifest.sealBytes() as Uint8Array), ...pages], isDurable)
  }

  /** Syncs the saved parts to the disk. */
  sync(): Promise<void> {
    return this.#file.sync()
  }

  /** Stops all further writing to the file. */
  shut(): Promise<void> {
    return this.#file.shut()
  }

  #beginning(): Uint8Array {
    const { headerBytes } = this.#manifest
    return headerBytes === undefined ? tagged(ROOT, this.#manifest.rootBytes() as Uint8Array) : tagged(HEADER, headerBytes)
  }

  /** The records of the unsaved parts: segments, then the seal, then pages, which only a sealed manifest takes. */
  #news(): Uint8Array[] {
    const manifest = this.#manifest
    const records: Uint8Array[] = []
    if (this.#savedChunks < manifest.knownChunks) {
      for (const { bytes, end } of manifest.signedFrom(this.#savedChunks)) {
        records.push(tagged(SEGMENT, bytes))
        this.#savedChunks = end
      }
    }
    const seal = manifest.sealBytes()
    if (!this.#isSealSaved && seal !== undefined) {
      records.push(tagged(SEAL, seal))
      this.#isSealSaved = true
    }
    while (this.#savedChunks < manifest.knownChunks) {
      const index = Math.floor(this.#savedChunks / CHUNKS_PER_PAGE)
      records.push(tagged(PAGE, manifest.page(index) as Uint8Array))
      this.#savedChunks = Math.min((index + 1) * CHUNKS_PER_PAGE, manifest.knownChunks)
    }
    return records
  }
}

function begin(body: Uint8Array, checks: ManifestChecks): Manifest | undefined {
  const bytes = body.subarray(1)
  if (body[0] !== ROOT && body[0] !== HEADER) return undefined
  const manifest = body[0] === ROOT ? Manifest.sealed(bytes, checks.hash) : Manifest.growing(bytes, checks.hash, checks.verify)
  return isWireError(manifest) ? undefined : manifest
}

/** Gives a record to the manifest. A record that does not fit is refused, and its part stays unknown. */
function add(manifest: Manifest, body: Uint8Array): void {
  const bytes = body.subarray(1)
  switch (body[0]) {
    case SEGMENT:
      manifest.addSegment(bytes)
      break
    case SEAL:
      manifest.seal(bytes)
      break
    case PAGE: {
      const page = decodePage(bytes)
      if (!isWireError(page)) manifest.addPage(page.firstChunk / CHUNKS_PER_PAGE, bytes)
      break
    }
    default: // a record of a later version
  }
}

function tagged(kind: number, bytes: Uint8Array): Uint8Array {
  return Buffer.concat([Uint8Array.of(kind), bytes])
}

function encodeLabel(label: ContentLabel): Uint8Array {
  return tagged(INFO, Buffer.from(JSON.stringify({ name: label.name, createdAt: label.createdAt })))
}

function parseLabel(bytes: Uint8Array): ContentLabel | undefined {
  const value = parseJson(Buffer.from(bytes).toString('utf8'))
  const { name, createdAt } = isRecord(value) ? value : {}
  return typeof name === 'string' && typeof createdAt === 'number' ? { name, createdAt } : undefined
}
