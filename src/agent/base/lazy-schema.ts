/**
 * A schema of zod that is made when the first value is checked. To load zod takes 80 ms and 13 MB in each thread, and most nodes never check what these
 * schemas are for.
 */
import { createRequire } from 'node:module'
import type { z as Zod } from 'zod'

export interface LazySchema<T> {
  /** The value as the schema understands it; undefined where it is none. */
  accept(value: unknown): T | undefined
  /** The same for JSON in UTF-8; undefined also for what is no JSON. */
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
        // Who sent it speaks of something else.
        return undefined
      }
      return accept(value)
    },
  }
}
