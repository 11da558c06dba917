/**
 * A zod schema that is built when the first value is checked. Most nodes never need these schemas, and zod takes memory in each thread
 * that loads it.
 */
import { createRequire } from 'node:module'
import type { ZodType } from 'zod'
import type * as Parts from './schema-parts.ts'
import { parseJson } from '../../core/lib/unknown-values.ts'
import type { DeepReadonly } from './inferred.ts'

export type SchemaParts = typeof Parts

export interface LazySchema<T> {
  /** Returns the parsed value, or undefined if it does not match the schema. */
  accept(value: unknown): T | undefined
  /** Like `accept`, for JSON in UTF-8. Returns undefined also for malformed JSON. */
  acceptJson(bytes: Uint8Array): T | undefined
}

/** The type of a lazy schema's values. */
export type Accepted<Schema> = Schema extends LazySchema<infer T> ? DeepReadonly<T> : never

export function lazySchema<T>(make: (z: SchemaParts) => ZodType<T>): LazySchema<T> {
  let schema: ZodType<T> | undefined
  const accept = (value: unknown): T | undefined => {
    schema ??= make(createRequire(import.meta.url)('zod') as SchemaParts)
    return schema.safeParse(value).data
  }
  const acceptJson = (bytes: Uint8Array): T | undefined => {
    const value = parseJson(Buffer.from(bytes).toString('utf8'))
    return value === undefined ? undefined : accept(value)
  }
  return { accept, acceptJson }
}
