/** The chunker's scan in WebAssembly (`kernel/scan.as.ts`), which takes a third of the CPU that JavaScript needs. */
import { fromHex } from '../lib/bytes.ts'
import { instantiateHere, type Instantiate } from '../lib/runtime/web-assembly.ts'
import { GEAR, plainScan, type Scan } from './chunker.ts'
import { KERNEL_HEX } from './kernel/scan-kernel-bytes.ts'

/** Memory, and a scan that reads it in place. Bytes that lie elsewhere are copied into it first, piece by piece. */
export interface ScanArea {
  readonly bytes: Uint8Array
  readonly scan: Scan
}

interface KernelExports {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number }
  readonly scan: (start: number, end: number, hash: number, below: number) => number
}

const PAGE_BYTES = 65_536
/** The size of a copied piece. It is short, because the bytes after a boundary were copied in vain. */
const PIECE_BYTES = 8192
/** The memory holds the gear table, the room for a piece, and then the area. */
const PIECE_AT = GEAR.byteLength
const AREA_AT = PIECE_AT + PIECE_BYTES

let kernelBytes: Uint8Array | undefined

/** Makes an area of `areaBytes`. Where WebAssembly is missing or gets no memory, the area is a plain array with the JavaScript scan. */
export function scanArea(areaBytes: number, instantiate: Instantiate = instantiateHere): ScanArea {
  let kernel: KernelExports
  try {
    kernel = instantiate((kernelBytes ??= fromHex(KERNEL_HEX) as Uint8Array)) as KernelExports
    kernel.memory.grow(Math.ceil((AREA_AT + areaBytes) / PAGE_BYTES))
  } catch {
    return { bytes: new Uint8Array(areaBytes), scan: plainScan }
  }
  const { buffer } = kernel.memory
  const memory = new Uint8Array(buffer)
  const table = new DataView(buffer)
  GEAR.forEach((word, index) => table.setInt32(4 * index, word, true))

  /** Scans memory in which position 0 of the caller's bytes has the address `base`. */
  const scanAt = (base: number, start: number, end: number, hash: number, below: number): number => {
    const found = kernel.scan(base + start, base + end, hash, below)
    return found < 0 ? found + base : found
  }
  const scan: Scan = (bytes, start, end, hash, below) => {
    if (bytes.buffer === buffer) return scanAt(bytes.byteOffset, start, end, hash, below)
    let found = hash
    for (let at = start; at < end && found >= 0; at += PIECE_BYTES) {
      const length = Math.min(PIECE_BYTES, end - at)
      memory.set(new Uint8Array(bytes.buffer, bytes.byteOffset + at, length), PIECE_AT)
      found = scanAt(PIECE_AT - at, at, at + length, found, below)
    }
    return found
  }
  return { bytes: memory.subarray(AREA_AT, AREA_AT + areaBytes), scan }
}
