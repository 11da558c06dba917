/** A layer's streams, wherever they are kept: the whole of each, from the first section to the last. */
import { STREAMS } from './kernel/layout.ts'

export interface SplitLayer {
  /** How many bytes each stream had at the end of each section, from the first one on. */
  readonly ends: readonly (readonly number[])[]
  /** How many bytes each stream has; as far as they are known yet, where the layer is still being taken apart. */
  readonly lengths: readonly number[]
  /** Fills `target` with a stream's bytes from `at` on, which are all there. */
  read(stream: number, at: number, target: Uint8Array): void
}

export function eachStream(): number[] {
  return Array.from({ length: STREAMS }, (_, stream) => stream)
}
