/** Access to the whole streams of a layer, from the first section to the last, wherever they are stored. */
import { STREAMS } from './kernel/layout.ts'

export interface SplitBlob {
  /** How many bytes each stream had at the end of each section, from the first one on. */
  readonly ends: readonly (readonly number[])[]
  /** The length of each stream. While the layer is being taken apart, the length so far. */
  readonly lengths: readonly number[]
  /** Fills `target` with a stream's bytes from `at` on. All of them must be available. */
  read(stream: number, at: number, target: Uint8Array): void
}

export function eachStream(): number[] {
  return Array.from({ length: STREAMS }, (_, stream) => stream)
}
