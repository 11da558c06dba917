/**
 * Keeps CI short in two ways. An exhaustive test takes a sample of its cases, usually a tenth, and a variation is left out. The runner
 * knows both by their titles, and the release tier runs them whole. `TEST_WHOLE=1` does that by hand.
 */
import { Random } from '../random.ts'

/** Core has no Node types, but its tests run on Node. */
declare const process: { readonly env: Readonly<Record<string, string | undefined>> }

export const WHOLE_VARIABLE = 'TEST_WHOLE'

/** The end of a sampled test's title. */
export const SAMPLED_MARK = ' #sampled'

/** The end of a variation's title. */
export const VARIATION_MARK = ' #variation'

/** Whether this run takes all cases and all variations. */
export const IS_WHOLE: boolean = process.env[WHOLE_VARIABLE] !== undefined

const SHARE = IS_WHOLE ? 1 : 0.1

/**
 * The title of a test or subtest that only varies what CI checks: another size, engine or way. No test of CI may depend on its effects.
 * Call it in the test file itself, because the release tier searches those for the call.
 */
export function variation(title: string): string {
  return title + VARIATION_MARK
}

/** The same for the tests of a loop, some of which stay in CI. */
export function variationIf(isVariation: boolean, title: string): string {
  return isVariation ? variation(title) : title
}

/** The title of a test that uses `IS_WHOLE` or a function below. The test must be at the top level of its file. */
export function sampled(title: string): string {
  return title + SAMPLED_MARK
}

/** How many of `count` cases this run takes. A sample has at least `least`. */
export function casesOf(count: number, least: number = 1): number {
  return Math.max(least, Math.ceil(SHARE * count))
}

/** The step from one case to the next, where their number is not known beforehand. A whole run takes every case. */
export function strideOf(inSample: number): number {
  return IS_WHOLE ? 1 : inSample
}

/** The cases that this run takes, in their order. */
export function sampleOf<T>(cases: readonly T[]): T[] {
  const random = new Random('sample')
  let wanted = casesOf(cases.length)
  // Selection sampling: Knuth, TAOCP 3.4.2, algorithm S.
  return cases.filter((_, index) => random.below(cases.length - index) < wanted && wanted-- > 0)
}
