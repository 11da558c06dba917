/**
 * Exhaustive tests take a tenth of their cases so that CI is quick. The release tier's part `whole-pure` finds these
 * tests by their titles, and repeats them with all cases. `TEST_WHOLE=1` does that by hand.
 */
import { Random } from '../random.ts'

/** Core has no Node types, but its tests run on Node. */
declare const process: { readonly env: Readonly<Record<string, string | undefined>> }

export const WHOLE_VARIABLE = 'TEST_WHOLE'

/** The end of a sampled test's title. */
export const SAMPLED_MARK = ' #sampled'

const SHARE = process.env[WHOLE_VARIABLE] === undefined ? 0.1 : 1

/** The title of a test that uses `casesOf` or `sampleOf`. The test must be at the top level of its file, and have no subtests. */
export function sampled(title: string): string {
  return title + SAMPLED_MARK
}

/** How many of `count` cases this run takes. A sample has at least `least`. */
export function casesOf(count: number, least: number = 1): number {
  return Math.max(least, Math.ceil(SHARE * count))
}

/** The cases that this run takes, in their order. */
export function sampleOf<T>(cases: readonly T[]): T[] {
  const random = new Random('sample')
  let wanted = casesOf(cases.length)
  // Selection sampling: Knuth, TAOCP 3.4.2, algorithm S.
  return cases.filter((_, index) => random.below(cases.length - index) < wanted && wanted-- > 0)
}
