/** Looks at values of unknown type: parsed documents, and caught errors. */

/** True for an object that is not an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** The value if it is an object, otherwise an empty one. */
export function asRecord(value: unknown): Record<string, unknown> {
  return isRecord(value) ? value : {}
}

/** The items of an array as strings; none for any other value. */
export function asStrings(value: unknown): string[] {
  return Array.isArray(value) ? value.map(String) : []
}

/** An error's own `code`, such as `ENOENT`. Its causes are not searched. */
export function errorCode(thrown: unknown): string | undefined {
  const error = firstFailure(thrown)
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

/** When a block with `using` fails and the closing fails too, as on a bad disk, both errors come wrapped in one. Returns the block's. */
export function firstFailure(error: unknown): unknown {
  return error instanceof SuppressedError ? firstFailure(error.suppressed) : error
}

/** Parses JSON. Undefined if the text is malformed. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
