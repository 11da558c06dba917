/**
 * Exhaustive tests take a sample of their cases, usually a tenth, so that CI is quick. The release tier's part `whole-tests` finds these
 * tests by their titles, and repeats them with all cases. `TEST_WHOLE=1` does that by hand.
 */
import { Random } from '../random.ts'

/** Core has no Node types, but its tests run on Node. */
declare const process: { readonly env: Readonly<Record<string, string | undefined>> }

export const WHOLE_VARIABLE = 'TEST_WHOLE'

/** The end of a sampled test's title. */
export const SAMPLED_MARK = ' #sampled'

const SHARE = process.env[WHOLE_VARIABLE] === undefined ? 0.1 : 1

/** The title of a test that uses a function below. The test must be at the top level of its file, and have no subtests. */
export function sampled(title: string): string {
  return title + SAMPLED_MARK
}

/** How many of `count` cases this run takes. A sample has at least `least`. */
export function casesOf(count: number, least: number = 1): number {
  return Math.max(least, Math.ceil(SHARE * count))
}

/** The step from one case to the next, where their number is not known beforehand. A whole run takes every case. */
export function strideOf(inSample: number): number {
  return SHARE === 1 ? 1 : inSample
}

/** The cases that this run takes, in their order. */
export function sampleOf<T>(cases: readonly T[]): T[] {
  const random = new Random('sample')
  let wanted = casesOf(cases.length)
  // Selection sampling: Knuth, TAOCP 3.4.2, algorithm S.
  return cases.filter((_, index) => random.below(cases.length - index) < wanted && wanted-- > 0)
}
