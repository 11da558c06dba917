/**
 * Recognises the dates that reproducible builds give to every version of a file. Many servers tell versions apart only by date and length
 * (Last-Modified, the ETags of nginx and Apache, FTP's MDTM), so with such a date a new build of the same length looks unchanged.
 *
 * A real date that is taken for a fixed one costs a download, and nothing else.
 */
import { parseJson } from '../../../core/lib/unknown-values.ts'
import type { Validator } from './source.ts'

/** Nix and ko use 1970, zip and Gradle 1980, npm 1985, and Bazel 2000 and 2010. */
const FIRST_REAL_MS = Date.UTC(2011, 0)
const HOUR_MS = 3_600_000
/** People also choose round values for SOURCE_DATE_EPOCH, such as 1700000000. */
const ROUND_MS = 100_000_000

/** `ms` counts from 1970. A full hour is midnight in some time zone. False for NaN. */
export function isFixedDate(ms: number): boolean {
  return ms < FIRST_REAL_MS || ms % HOUR_MS === 0 || ms % ROUND_MS === 0
}

/** Marks a version so that its date is believed even if it is fixed. That is for orders that may share a reading with one another. */
export function withDateBelieved(version: Validator): Validator {
  const value = parseJson(version)
  return typeof value === 'object' ? JSON.stringify({ ...value, isDateBelieved: true }) : version
}
