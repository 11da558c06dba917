/** Gives the type of a zod schema's values, so that a shape is declared only once. */
import type { z } from 'zod'

/** Like `z.output`, but read-only at every depth. A schema that is declared as `z.ZodType<T>` gives `T` unchanged. */
export type Inferred<Schema extends z.ZodType> =
  z.ZodType<z.output<Schema>> extends Schema ? z.output<Schema> : DeepReadonly<z.output<Schema>>

/** For plain data, such as JSON. */
export type DeepReadonly<T> = T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> } : T
