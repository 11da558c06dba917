/** The interface of a part of the checks, and its result. */
import type { Priority } from './child.ts'
import type { Programs } from './programs.ts'
import type { FileTime } from './times.ts'

/** Where the checks run, and their options. */
export interface Context {
  /** The project's folder, absolute. */
  readonly root: string
  /** Only test files whose path contains this text. */
  readonly filter: string | undefined
  /** When the whole run must be over, in milliseconds of performance.now(). */
  readonly deadline: number
  /** How long a test file will probably take, in milliseconds. */
  readonly expectedMs: (file: string) => number
  /** The priority of the part's programs, if it is not the usual one. */
  readonly priority?: Priority
  /** Only the files that CI leaves out or shortens are run, and they are run whole. */
  readonly isWhole?: boolean
}

/** Counts of one part. A part that did not run says why, and its tests count as skipped. */
export interface PartResult {
  readonly passed: number
  readonly failed: number
  readonly skipped: number
  /** Why the part, or some of it, did not run. */
  readonly notRun?: string
  /** The place and name of each test that failed. */
  readonly failures?: readonly string[]
  readonly files?: readonly FileTime[]
}

/**
 * Stages run one after the other, and the parts of a stage side by side. Later stages do not wait for the background, whose parts only
 * compute. They run at the lowest priority, in the time in which other tests wait. The storm needs the cores for itself.
 * All other tests of CI share one stage, so that no core idles until the last of them.
 */
export const STAGES = ['quick', 'background', 'storm', 'shared', 'whole', 'release'] as const

export type Stage = (typeof STAGES)[number]

export interface Part {
  /** One word, as given to `npm test -- PART`. */
  readonly name: string
  readonly title: string
  readonly stage: Stage
  /** The other programs that its tests need. */
  readonly programs?: Programs
  /** It reads the declarations that the check of types writes, so choosing it chooses that check too. */
  readonly needsTypes?: boolean
  /** The summary names each test file that takes more CPU time than this, and gives the advice. */
  readonly fileLimit?: { readonly cpuSecs: number; readonly advice: string }
  readonly run: (context: Context) => Promise<PartResult>
}

/** The result of a check that either holds or not. */
export function verdict(holds: boolean): PartResult {
  return { passed: holds ? 1 : 0, failed: holds ? 0 : 1, skipped: 0 }
}

/** The result of a part that cannot run here. */
export function notRun(reason: string): PartResult {
  return { passed: 0, failed: 0, skipped: 1, notRun: reason }
}

export function addResults(results: readonly PartResult[]): PartResult {
  const reasons = results.flatMap((result) => result.notRun ?? [])
  return {
    passed: results.reduce((sum, result) => sum + result.passed, 0),
    failed: results.reduce((sum, result) => sum + result.failed, 0),
    skipped: results.reduce((sum, result) => sum + result.skipped, 0),
    ...(reasons.length > 0 ? { notRun: reasons.join('; ') } : {}),
    failures: results.flatMap((result) => result.failures ?? []),
    files: results.flatMap((result) => result.files ?? []),
  }
}
