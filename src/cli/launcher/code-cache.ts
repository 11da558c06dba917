/**
 * Keeps V8's compiled code of each chunk on disk, so that later starts need not parse it. The first thread that loads a chunk saves it
 * a few seconds later, when the functions of a start have been compiled. An eager cache has all functions, so that the first transfer
 * need not compile any. The cache is never needed: after any failure, the source is used.
 *
 * Any other cache has only the functions that had run when it was saved. A process that needs a new chunk does a new kind of work, which
 * calls further functions of the cached chunks too. So its main thread saves all of its chunks again when it exits.
 *
 * V8 runs cached code unchecked. So each file has a checksum, which also covers the build and the version of Node. And the cache is only
 * in a folder that belongs to this user alone.
 */
import { accessSync, constants, lstatSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8'
import { Script, type ScriptOptions } from 'node:vm'
import { isMainThread, threadId } from 'node:worker_threads'
import { crc32 } from 'node:zlib'

const SAVED_AFTER_MS = 2000
const SUM_BYTES = 4

interface Compiled {
  readonly file: string
  readonly tag: number
  readonly script: Script
}

export class CodeCache {
  readonly #folder: string | undefined
  readonly #firstSum: number
  readonly #isEager: boolean
  readonly #unsaved: Compiled[] = []
  /** All chunks, where they may be saved again. A worker is ended without an event, so it keeps none. */
  readonly #loaded: Compiled[] | undefined
  #hasMissed = false

  /** The cache is in the first of the folders that is fit for it, or off. `build` tells this code from all other. */
  constructor(folders: readonly string[], build: string, isEager = false) {
    this.#isEager = isEager
    this.#loaded = isMainThread && !isEager ? [] : undefined
    this.#folder = folders.find((folder) => make(folder) && isPrivate(folder))
    this.#firstSum = crc32(`${build} ${process.version} ${process.arch}`)
  }

  /** Compiles a chunk, from the cache if that has it. */
  compile(name: string, source: string, options: ScriptOptions): Script {
    if (this.#folder === undefined) return new Script(source, options)
    // A cache fits one version of V8 with one set of flags, and an agent has other flags than a command.
    const tag = cachedDataVersionTag()
    const file = path.join(this.#folder, `${name}.${tag}${this.#isEager ? '.eager' : ''}`)
    const cachedData = this.#read(file)
    const cached = cachedData && new Script(source, { ...options, cachedData })
    const isHit = cached !== undefined && cached.cachedDataRejected !== true
    const script = this.#isEager && !isHit ? compileEagerly(source, options) : (cached ?? new Script(source, options))
    this.#loaded?.push({ file, tag, script })
    if (isHit) return script
    this.#hasMissed = true
    const delayMs = this.#isEager ? 0 : SAVED_AFTER_MS
    if (this.#unsaved.push({ file, tag, script }) === 1) setTimeout(() => this.#write(this.#unsaved.splice(0)), delayMs).unref()
    return script
  }

  /** Call this when the thread exits. It writes nothing if all chunks came from the cache. */
  save(): void {
    if (this.#hasMissed) this.#write(this.#loaded ?? this.#unsaved)
  }

  #read(file: string): Buffer | undefined {
    try {
      // A cleaner of temporary files may have removed the folder, and anybody can make a new one.
      if (!isPrivate(this.#folder!)) return undefined
      const bytes = readFileSync(file)
      const code = bytes.subarray(SUM_BYTES)
      return bytes.readUInt32BE() === crc32(code, this.#firstSum) ? code : undefined
    } catch {
      return undefined // The file is missing or cut short.
    }
  }

  #write(chunks: readonly Compiled[]): void {
    for (const { file, tag, script } of chunks) if (tag === cachedDataVersionTag()) this.#writeFile(file, script)
  }

  #writeFile(file: string, script: Script): void {
    if (!isPrivate(this.#folder!)) return
    const staged = `${file}-${process.pid}-${threadId}`
    const code = script.createCachedData()
    const sum = Buffer.alloc(SUM_BYTES)
    sum.writeUInt32BE(crc32(code, this.#firstSum))
    try {
      try {
        writeFileSync(staged, Buffer.concat([sum, code]), { mode: 0o600 })
        renameSync(staged, file)
      } finally {
        rmSync(staged, { force: true })
      }
    } catch {
      // The disk may be full. The next start compiles the chunk again.
    }
  }
}

/** V8 compiles a function at its first call, and only a flag changes that. With the flag restored, the result fits the usual cache tag. */
function compileEagerly(source: string, options: ScriptOptions): Script {
  setFlagsFromString('--no-lazy')
  try {
    return new Script(source, options)
  } finally {
    setFlagsFromString('--lazy')
  }
}

/** Makes the folder if it is missing, and returns whether it can be written. */
function make(folder: string): boolean {
  try {
    if (lstatSync(folder, { throwIfNoEntry: false }) === undefined) mkdirSync(folder, { mode: 0o700 })
    accessSync(folder, constants.W_OK)
    return true
  } catch {
    return false // The installation is read-only, or belongs to another user.
  }
}

/** Whether it is a real folder of this user that nobody else can enter. */
function isPrivate(folder: string): boolean {
  const stats = lstatSync(folder, { throwIfNoEntry: false })
  return stats !== undefined && stats.isDirectory() && stats.uid === process.geteuid?.() && (stats.mode & 0o077) === 0
}
