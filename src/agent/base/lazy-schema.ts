/**
 * A zod schema that is built when the first value is checked. Loading zod takes 80 ms and 13 MB in each thread, and most nodes never need
 * these schemas.
 */
import { createRequire } from 'node:module'
import type { z as Zod } from 'zod'

export interface LazySchema<T> {
  /** Returns the parsed value, or undefined if it does not match the schema. */
  accept(value: unknown): T | undefined
  /** Like `accept`, for JSON in UTF-8. Returns undefined also for malformed JSON. */
  acceptJson(bytes: Uint8Array): T | undefined
}

export function lazySchema<T>(make: (z: typeof Zod) => Zod.ZodType<T>): LazySchema<T> {
  let schema: Zod.ZodType<T> | undefined
  const accept = (value: unknown): T | undefined => {
    schema ??= make((createRequire(import.meta.url)('zod') as { readonly z: typeof Zod }).z)
    return schema.safeParse(value).data
  }
  return {
    accept,
    acceptJson(bytes) {
      let value: unknown
      try {
        value = JSON.parse(Buffer.from(bytes).toString('utf8'))
      } catch {
        // The bytes are not JSON, so they are not a message of this kind.
        return undefined
      }
      return accept(value)
    },
  }
}
