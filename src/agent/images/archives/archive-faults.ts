/** The errors with which an archive is refused. */
import { fail, type ErrorParams, type PolycastError } from '../../../system/errors.ts'

const MAX_SHOWN_CHARACTERS = 200

export function invalid(reason: string, variant?: ErrorParams<'image-archive-invalid'>['variant'], cause?: unknown): PolycastError {
  return fail('image-archive-invalid', { reason, variant }, cause)
}

/** A name that the archive has supplied, fit for a message. */
export function shown(name: string): string {
  return JSON.stringify(name.slice(0, MAX_SHOWN_CHARACTERS))
}
