/** Columns of numbers that grow. Lists of millions of files are kept in them. */

type Column = Float64Array | Uint32Array | Int32Array

/** Smaller buffers are left to the garbage collector. */
const MIN_FREED_BYTES = 1024 * 1024

/** The column if it has this length, and else a copy of at least twice its length. The old one must not be used any more. */
export function withLength<T extends Column>(column: T, length: number): T {
  if (length <= column.length) return column
  const longer = new (column.constructor as new (length: number) => T)(Math.max(length, 2 * column.length))
  longer.set(column)
  freeColumn(column)
  return longer
}

/** Frees a large column at once, because the collector takes its time with old buffers. All views of it are empty afterwards. */
export function freeColumn({ buffer }: ArrayBufferView): void {
  if (buffer.byteLength >= MIN_FREED_BYTES) structuredClone(undefined, { transfer: [buffer as ArrayBuffer] })
}
