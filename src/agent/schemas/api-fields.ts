/** The fields that many schemas of the HTTP API share. */
import { z } from 'zod'

export const text = z.string()
export const time = z.number().describe('milliseconds since 1970')
export const milliseconds = z.number().min(0).describe('milliseconds')
export const optional = z.optional
/** A key that the type always has, but that JSON omits when it is undefined. */
export const maybe = <T>(schema: z.ZodType<T>): z.ZodType<T | undefined> => optional(schema)
