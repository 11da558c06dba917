import { Chunker } from '../../../../core/content/index.ts'
import { scanArea, type ScanArea } from '../../../../core/content/scan-kernel.ts'

let kernel: ScanArea | undefined

/** A chunker for bytes that lie anywhere in memory. All of this thread share one scan kernel. */
export function streamChunker(averageBytes: number): Chunker {
  return new Chunker(averageBytes, (kernel ??= scanArea(0)).scan)
}
