/**
 * Keeps V8's compiled code of each chunk on disk, so that later starts need not parse it. The first thread that loads a chunk saves it
 * a few seconds later, when the functions of a start have been compiled. An eager cache has all functions, so that the first transfer
 * need not compile any. The cache is never needed: after any failure, the source is used.
 *
 * V8 runs cached code unchecked. So each file has a checksum, which also covers the build and the version of Node. And the cache is only
 * in a folder that belongs to this user alone.
 */
import { accessSync, constants, lstatSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8'
import { Script, type ScriptOptions } from 'node:vm'
import { threadId } from 'node:worker_threads'
import { crc32 } from 'node:zlib'

const SAVED_AFTER_MS = 2000
const SUM_BYTES = 4

export class CodeCache {
  readonly #folder: string | undefined
  readonly #firstSum: number
  readonly #isEager: boolean
  readonly #unsaved: { readonly file: string; readonly tag: number; readonly script: Script }[] = []

  /** The cache is in the first of the folders that is fit for it, or off. `build` tells this code from all other. */
  constructor(folders: readonly string[], build: string, isEager = false) {
    this.#isEager = isEager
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
    if (cached !== undefined && cached.cachedDataRejected !== true) return cached
    const script = this.#isEager ? compileEagerly(source, options) : (cached ?? new Script(source, options))
    const delayMs = this.#isEager ? 0 : SAVED_AFTER_MS
    if (this.#unsaved.push({ file, tag, script }) === 1) setTimeout(() => this.save(), delayMs).unref()
    return script
  }

  /** Saves the chunks that were compiled from their source. */
  save(): void {
    for (const { file, tag, script } of this.#unsaved.splice(0)) if (tag === cachedDataVersionTag()) this.#write(file, script)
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

  #write(file: string, script: Script): void {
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
