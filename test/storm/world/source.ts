/** A file, a directory or a URL that is sent, and the ways in which it changes. */
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { KIB, sampleBytes } from '../../testing/cluster.ts'
import type { SourceFacts } from '../history.ts'
import type { Recorder } from '../recorder.ts'
import type { Upstreams } from './upstreams.ts'
import { bytesIn, versionOf, type Version } from './versions.ts'

export type SourceKind = 'file' | 'tree' | 'url'

/** `patched`: one page is written in place. `overwritten`: emptied and slowly filled, as by `cp`. `replaced`: by a rename. */
export const SPOILINGS = ['patched', 'overwritten', 'replaced', 'deleted'] as const
export type Spoiling = (typeof SPOILINGS)[number]

export interface SourceParts {
  readonly recorder: Recorder
  readonly upstreams: Upstreams
  readonly sourceFolder: string
}

const PAGE_BYTES = 4 * KIB
/** A slow writer pauses before each of its pieces. */
const SLOW_WRITE = { pieces: 4, pauseMs: 600 }

export class Source {
  readonly kind: SourceKind
  readonly name: string
  /** Its path or URL. */
  location: string
  version: Version
  /** Orders share this entry of the history until the next version. */
  facts: SourceFacts
  readonly #parts: SourceParts
  #writing: Promise<void> = Promise.resolve()

  constructor(parts: SourceParts, kind: SourceKind, name: string, version: Version) {
    this.#parts = parts
    this.kind = kind
    this.name = name
    this.location = path.join(parts.sourceFolder, name)
    this.version = version
    this.facts = factsOf(kind, version)
    for (const [file, bytes] of Object.entries(version.files)) this.#replace(file, bytes, version)
  }

  /** Puts the next version in its place, file by file. Its `facts` change before its files do. */
  async advance(version: Version, how: 'replaced' | 'overwritten' = 'replaced'): Promise<void> {
    const writing = this.#writing
    const former = this.facts.spoiled === undefined ? this.version.files : undefined
    this.version = version
    this.facts = factsOf(this.kind, version)
    await writing
    if (former === undefined) fs.rmSync(path.join(this.#parts.sourceFolder, this.name), { recursive: true, force: true })
    for (const file of Object.keys(former ?? {})) if (!(file in version.files)) fs.rmSync(path.join(this.location, file))
    for (const [file, bytes] of Object.entries(version.files).filter(([name, bytes]) => former?.[name] !== bytes)) {
      if (how === 'replaced') this.#replace(file, bytes, version)
      else await writeSlowly(path.join(this.location, file), bytes)
    }
  }

  /** Changes it behind the backs of its orders, once for each version. A URL can only be replaced or deleted. */
  async spoil(how: Spoiling): Promise<void> {
    const { facts } = this
    if (facts.spoiled !== undefined) return
    const spoiled: NonNullable<SourceFacts['spoiled']> = { from: this.#parts.recorder.now() }
    facts.spoiled = spoiled
    if (how === 'deleted')
      return this.kind === 'url' ? this.#parts.upstreams.removeFile(this.name) : fs.rmSync(this.location, { recursive: true })
    const file = this.kind === 'tree' ? 'a' : ''
    const name = `${this.version.name}-${how}`
    const bytes = Buffer.from(this.version.files[file]!)
    const offset = how === 'overwritten' ? 0 : bytes.length - PAGE_BYTES
    sampleBytes(name, bytes.length - offset).copy(bytes, offset)
    const successor = versionOf(name, { ...this.version.files, [file]: bytes })
    facts.versions.push({ name, hashes: successor.hashes })
    const target = path.join(this.location, file)
    if (how === 'replaced' || this.kind === 'url') this.#replace(file, bytes, successor)
    else if (how === 'patched') writeInPlace(target, bytes.subarray(offset), offset)
    else await (this.#writing = writeSlowly(target, bytes))
    spoiled.to = this.#parts.recorder.now()
  }

  #replace(file: string, bytes: Buffer, { name }: Version): void {
    if (this.kind === 'url') {
      this.location = this.#parts.upstreams.putFile(this.name, bytes, name)
      return
    }
    const [target, temporary] = [path.join(this.location, file), path.join(this.#parts.sourceFolder, 'next')]
    fs.mkdirSync(path.dirname(target), { recursive: true })
    fs.writeFileSync(temporary, bytes)
    fs.renameSync(temporary, target)
  }
}

/** One write of at most a page, so that no reader sees half of it. It is synced, so that a power cut does not undo it. */
export function writeInPlace(file: string, bytes: Buffer, offset: number): void {
  const descriptor = fs.openSync(file, 'r+')
  fs.writeSync(descriptor, bytes, 0, bytes.length, offset)
  fs.fsyncSync(descriptor)
  fs.closeSync(descriptor)
}

async function writeSlowly(file: string, bytes: Buffer): Promise<void> {
  const descriptor = fs.openSync(file, 'w')
  const pieceBytes = Math.ceil(bytes.length / SLOW_WRITE.pieces)
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    await sleep(SLOW_WRITE.pauseMs)
    fs.writeSync(descriptor, bytes.subarray(at, at + pieceBytes))
  }
  fs.closeSync(descriptor)
}

function factsOf(kind: SourceKind, version: Version): SourceFacts {
  return { kind, bytes: bytesIn(version), versions: [{ name: version.name, hashes: version.hashes }] }
}
