/** Recognises the errors that agents without a protocol number tell apart only by their text. */
import type { PolycastError } from '../../../base/errors.ts'

/** Every version begins the refusal of a scheme with these words. */
export const SEED_FETCHES = 'a seed fetches'

/** Whether a seed's `source-unsupported` is about the scheme of a URL, and not about the URL itself. */
export function refusesScheme({ params }: PolycastError): boolean {
  return String(params['reason']).startsWith(SEED_FETCHES)
}
