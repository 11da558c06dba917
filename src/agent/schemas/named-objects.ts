/** Declares the named objects of the HTTP API. If the constant that takes one has a written type, the object is held to that type. */
import { z } from 'zod'
import type { Inferred } from './inferred.ts'

/** The named schemas: each is `#/components/schemas/ID` in the document. */
export const API_SCHEMAS = z.registry<{ id: string; description: string }>()

type KeysOf<T> = T extends unknown ? keyof T : never
type SameKeys<T, S> = [KeysOf<T>] extends [KeysOf<S>] ? unknown : { missing: Exclude<KeysOf<T>, KeysOf<S>> }

/** Names a schema and holds it to a type: the schema gives nothing else, and has every key. */
export function named<T>(): <S extends z.ZodType<T>>(
  id: string,
  description: string,
  schema: S & SameKeys<T, z.output<S>>,
) => z.ZodType<T> {
  return register
}

/** Accepts a shape only if its object is a `T`, and has every key of `T`. */
type Held<T, Shape extends z.ZodRawShape> = Shape &
  (z.output<z.ZodObject<Shape>> extends T ? Record<keyof T, unknown> : { readonly doesNotMatch: T })

/** An object in an answer. It may gain keys. */
export function answer<Shape extends z.ZodRawShape, T = Inferred<z.ZodObject<Shape>>>(
  id: string,
  description: string,
  shape: Held<NoInfer<T>, Shape>,
): z.ZodType<T> {
  return register(id, description, z.object(shape))
}

/** The body of a request. It is strict, so a misspelt key is an error. */
export function request<Shape extends z.ZodRawShape, T = Inferred<z.ZodObject<Shape>>>(
  id: string,
  description: string,
  shape: Held<NoInfer<T>, Shape>,
): z.ZodType<T> {
  return register(id, description, z.strictObject(shape))
}

/** Names a schema of any kind, such as a union. */
export function register<Schema extends z.ZodType, T = Inferred<Schema>>(id: string, description: string, schema: Schema): z.ZodType<T> {
  API_SCHEMAS.add(schema, { id, description })
  return schema as z.ZodType as z.ZodType<T>
}
