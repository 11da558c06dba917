/** A set of symbols of one block, in the form that a NACK carries: symbol i is bit i mod 8 of byte i div 8. Omitted bytes count as 0. */

/** Limit for a block's symbols, source and parity together. An index is one byte. */
export const MAX_SYMBOLS = 256

/** Bytes that hold every symbol of a block. */
export const SYMBOL_SET_BYTES: number = MAX_SYMBOLS / 8

export function hasSymbol(set: Uint8Array, index: number): boolean {
  return (((set[index >>> 3] ?? 0) >>> (index & 7)) & 1) === 1
}

export function addSymbol(set: Uint8Array, index: number): void {
  set[index >>> 3] = (set[index >>> 3] as number) | (1 << (index & 7))
}

export function removeSymbol(set: Uint8Array, index: number): void {
  set[index >>> 3] = (set[index >>> 3] as number) & ~(1 << (index & 7))
}

/** A copy of the set without its trailing zero bytes. */
export function trimSet(set: Uint8Array): Uint8Array {
  let length = set.length
  while (length > 0 && set[length - 1] === 0) length--
  return new Uint8Array(set.subarray(0, length))
}

/** The union of two sets. */
export function uniteSets(a: Uint8Array, b: Uint8Array): Uint8Array {
  const united = new Uint8Array(Math.max(a.length, b.length))
  for (let i = 0; i < united.length; i++) united[i] = (a[i] ?? 0) | (b[i] ?? 0)
  return united
}
