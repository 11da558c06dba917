/**
 * The zstd codec. Node has its own from 22.15 on, and older versions use libzstd as WebAssembly. Each thread loads it on first use.
 *
 * The package's own functions load asynchronously and allocate by the size that a frame claims. So its Emscripten module is used directly,
 * and its version is pinned.
 */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import zlib from 'node:zlib'
import type { LogFunction } from '../../../base/coded-log.ts'

export interface Codec {
  /** Compresses the bytes into one frame that states its content size. */
  compress(bytes: Uint8Array, level: number): Uint8Array
  /** Returns whether the frame has filled the target exactly. It never writes or allocates more. */
  decompress(frame: Uint8Array, target: Uint8Array): boolean
}

/** The part of `node:zlib` that Node 20 lacks. */
interface NodeZstd {
  zstdCompressSync(bytes: Uint8Array, options: object): Uint8Array
  zstdDecompressSync(frame: Uint8Array, options: object): Uint8Array
  readonly constants: { readonly ZSTD_c_compressionLevel: number }
}

/** Pointers are offsets in `HEAPU8`, and errors are negative results. */
interface WasmZstd {
  readonly HEAPU8: Uint8Array
  instantiateWasm(imports: object, receive: (instance: object) => void): void
  init(): void
  _malloc(bytes: number): number
  _free(pointer: number): void
  _ZSTD_compressBound(bytes: number): number
  _ZSTD_compress(target: number, targetBytes: number, source: number, sourceBytes: number, level: number): number
  _ZSTD_decompress(target: number, targetBytes: number, source: number, sourceBytes: number): number
}

declare const WebAssembly: { Module: new (bytes: Uint8Array) => object; Instance: new (module: object, imports: object) => object }

let loaded: Codec | Error | undefined
let isMissingLogged = false

/** The thread's codec, or the reason why there is none. */
export function codec(): Codec | Error {
  try {
    return (loaded ??= 'zstdCompressSync' in zlib ? nodeCodec(zlib as unknown as NodeZstd) : wasmCodec())
  } catch (error) {
    return (loaded = error instanceof Error ? error : new Error(String(error)))
  }
}

/** The thread's codec. If it cannot be loaded, that is logged once. */
export function loggedCodec(log: LogFunction): Codec | undefined {
  const found = codec()
  if (!(found instanceof Error)) return found
  const reason = found.message.split('\n')[0]
  if (!isMissingLogged) log('warn', `zstd cannot be loaded: ${reason}`, { logCode: 'compression-unavailable', reason })
  isMissingLogged = true
  return undefined
}

/** Whether the codec has failed to load. It loads nothing. */
export function isCodecMissing(): boolean {
  return loaded instanceof Error
}

function nodeCodec(node: NodeZstd): Codec {
  return {
    compress: (bytes, level) =>
      node.zstdCompressSync(bytes, { params: { [node.constants.ZSTD_c_compressionLevel]: level }, pledgedSrcSize: bytes.length }),
    decompress(frame, target) {
      try {
        const bytes = node.zstdDecompressSync(frame, {
          maxOutputLength: target.length,
          chunkSize: target.length + zlib.constants.Z_MIN_CHUNK,
        })
        target.set(bytes)
        return bytes.length === target.length
      } catch {
        // The frame is malformed, or longer than the target.
        return false
      }
    },
  }
}

/** Throws if the package is not installed, or WebAssembly cannot run. */
function wasmCodec(): Codec {
  const require = createRequire(import.meta.url)
  const folder = dirname(require.resolve('@bokuweb/zstd-wasm'))
  const wasm = (require(join(folder, 'zstd.js')) as { Module: WasmZstd }).Module
  const compiled = new WebAssembly.Module(readFileSync(join(folder, 'zstd.wasm')))
  let failure: unknown
  wasm.instantiateWasm = (imports, receive) => {
    try {
      receive(new WebAssembly.Instance(compiled, imports))
    } catch (error) {
      failure = error // The module would only print it.
    }
  }
  wasm.init()
  if (failure !== undefined) throw failure as Error

  /** Copies the source in, lets `work` write at most `mostBytes` behind it, and shows the result to `use`. An error gives no bytes. */
  function run<T>(source: Uint8Array, mostBytes: number, work: (to: number, from: number) => number, use: (result: Uint8Array) => T): T {
    const from = wasm._malloc(source.length + mostBytes)
    if (from === 0) throw new RangeError('zstd is out of memory')
    try {
      wasm.HEAPU8.set(source, from)
      const to = from + source.length
      const bytes = Math.max(0, work(to, from))
      return use(wasm.HEAPU8.subarray(to, to + bytes))
    } finally {
      wasm._free(from)
    }
  }
  return {
    compress(bytes, level) {
      const most = wasm._ZSTD_compressBound(bytes.length)
      const work = (to: number, from: number): number => wasm._ZSTD_compress(to, most, from, bytes.length, level)
      return run(bytes, most, work, (frame) => frame.slice())
    },
    decompress(frame, target) {
      const work = (to: number, from: number): number => wasm._ZSTD_decompress(to, target.length, from, frame.length)
      return run(frame, target.length, work, (bytes) => {
        target.set(bytes)
        return bytes.length === target.length
      })
    },
  }
}
