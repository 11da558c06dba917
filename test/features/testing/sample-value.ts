/** Makes a small value that a schema accepts, so that a request is refused for its sender and not for its form. */
import type { z } from 'zod'

/** Values by the name of their field. The first one that the field's schema accepts is taken, also for an optional field. */
export type Hints = Readonly<Record<string, readonly unknown[]>>

const TEXTS = ['a', ...[8, 16, 32, 64, 128].map((length) => 'a'.repeat(length)), `sha256:${'a'.repeat(64)}`, '127.0.0.1:9', '/a', '']

export function sampleOf(schema: z.ZodType, hints: Hints, key: string = ''): unknown {
  return [...(hints[key] ?? []), ...candidatesOf(schema, hints, key)].find((value) => schema.safeParse(value).success)
}

function candidatesOf(schema: z.ZodType, hints: Hints, key: string): unknown[] {
  const { def } = (schema as unknown as z.core.$ZodTypes)._zod
  const inner = (one: z.core.$ZodType, name = key): unknown => sampleOf(one as z.ZodType, hints, name)
  switch (def.type) {
    case 'object': {
      const fields = Object.entries(def.shape).flatMap(([name, field]) => {
        const value = field._zod.optin !== undefined && !(name in hints) ? undefined : inner(field, name)
        return value === undefined ? [] : [[name, value] as const]
      })
      const required = fields.filter(([name]) => def.shape[name]!._zod.optin === undefined)
      return [fields, ...fields.map((field) => [...required, field]), required].map((some) => Object.fromEntries(some))
    }
    case 'array':
      return [[inner(def.element)], []]
    case 'tuple':
      return [def.items.map((item) => inner(item))]
    case 'union':
      return def.options.map((option) => inner(option))
    case 'enum':
      return Object.values(def.entries)
    case 'literal':
      return def.values
    case 'pipe':
      return [inner(def.in), inner(def.out)]
    case 'string':
      return TEXTS
    default:
      return 'innerType' in def ? [inner(def.innerType)] : [1, 1000, 0, false, {}, null]
  }
}
