/**
 * Sets V8's flags for an agent. They also apply to its threads.
 *
 * They are set only after the start, and lifted while a thread starts. With any flag changed, V8 refuses the compiled code that Node brings
 * for its own modules, and each of them is parsed anew. That would add a third to the CPU of the agent's start, and double
 * that of a thread's.
 */
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8'

/** Each flag as it is set, and as it is by default. */
const FLAGS: readonly (readonly [tuned: string, usual: string])[] = [
  // Young generations stay small instead of growing to 16 MiB, since delivered bytes bypass the heaps. Deliveries cost the same CPU.
  ['--semi-space-growth-factor=1', '--semi-space-growth-factor=2'],
  // Each thread collects once when it rests (rest-collector.ts), so V8 need not do that three times more.
  ['--no-memory-reducer', '--memory-reducer'],
  // A heap is collected when it has doubled. By default it may grow fourfold, so a burst of deliveries left 100 MB of garbage behind.
  ['--heap-growing-percent=100', '--heap-growing-percent=0'],
  // Code that has not run for minutes stays compiled, so a delivery after a quiet hour needs no parsing (8 % of the CPU of 64 agents).
  ['--no-flush-bytecode', '--flush-bytecode'],
]

/** By then each thread has saved the compiled code of its start, which fits only the flags that it was made with. */
const TUNED_AFTER_MS = 3000

/** Sets the flags a few seconds from now. */
export function tuneEngineSoon(): void {
  setTimeout(tuneEngine, TUNED_AFTER_MS).unref()
}

export function tuneEngine(): void {
  for (const [tuned] of FLAGS) setFlagsFromString(tuned)
}

/** Lifts the flags for a few seconds, if they are set. `usualTag` is V8's `cachedDataVersionTag` without them. */
export function liftTuning(usualTag: number): void {
  if (cachedDataVersionTag() === usualTag) return
  for (const [, usual] of FLAGS) setFlagsFromString(usual)
  tuneEngineSoon()
}
