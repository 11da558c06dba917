/**
 * Counts the starts of an upgraded program that end badly, so that one that keeps crashing is given up (docs/specs/26-upgrades.md §3).
 * `handOver` counts every start beforehand, and the program takes the count back. So the count does not depend on how it crashes.
 *
 * No function here rejects: the worst result of a lost note is one start too many, and the store reports a disk that cannot be written.
 */
import { dirname } from 'node:path'
import { readSystemFile } from '../../../system/memory/process-limits.ts'
import { isRunning, ProgramFolder, type ProgramState } from './program-folder.ts'

type Unproven = NonNullable<ProgramState['unproven']>

/** A program that has run for this long has started well. */
export const STABLE_MS = 30 * 60_000

/** The agent is ready. If the machine has booted since the last time, that run may have ended by a power cut, and does not count. */
export async function noteReady(folder: ProgramFolder): Promise<void> {
  const bootId = readSystemFile('/proc/sys/kernel/random/boot_id').trim()
  await change(folder, (before) => ({ ...before, starts: (before.bootId ?? bootId) === bootId ? before.starts : 1, bootId }))
}

/** The agent has run for `STABLE_MS`, or was stopped on purpose. */
export async function noteGoodRun(folder: ProgramFolder): Promise<void> {
  await change(folder, (before) => ({ ...before, starts: 0 }))
}

/** The start has failed for a cause such as a faulty configuration. That counts only if the program has never been ready. */
export async function noteHinderedStart(): Promise<void> {
  // The configuration may be unreadable, but an upgraded program knows its data directory by its own path.
  const folder = new ProgramFolder(dirname(dirname(process.execPath)))
  await change(folder, (before) => (before.bootId === undefined ? before : { ...before, starts: Math.max(0, before.starts - 1) }))
}

async function change(folder: ProgramFolder, changed: (before: Unproven) => Unproven): Promise<void> {
  const state = folder.read()
  if (state.current === undefined || !isRunning(folder, state.current)) return
  await folder.write({ ...state, unproven: changed(state.unproven ?? { starts: 1 }) }).catch(() => undefined)
}
