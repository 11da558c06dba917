/**
 * Helps with objects whose optional fields may be missing or `undefined`. Both mean the same here, and JSON keeps only the first form.
 * But a spread, a count of keys and a strict comparison tell them apart, so those go through this file.
 */

/** A copy without the undefined fields. Use it to lay values over others: `{ ...DEFAULTS, ...defined(options) }`. */
export function defined<T extends object | undefined>(fields: T): T {
  return (fields && Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))) as T
}

/** The defined fields, or undefined if there is none. */
export function unlessEmpty<T extends object>(fields: T): T | undefined {
  const kept = defined(fields)
  return Object.keys(kept).length === 0 ? undefined : kept
}

/** Whether two values of JSON's kinds are equal at every depth. The order of keys does not count. */
export function isSameData(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b
  if (Array.isArray(a) !== Array.isArray(b) || (Array.isArray(a) && a.length !== (b as unknown[]).length)) return false
  const [own, other] = [new Map(Object.entries(defined(a))), new Map(Object.entries(defined(b)))]
  return own.size === other.size && own.entries().every(([key, value]) => isSameData(value, other.get(key)))
}
