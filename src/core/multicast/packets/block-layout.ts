/**
 * The layout of a sealed block in its symbols: the sealed bytes, then padding, and the padding's length in the last byte. All symbols of a
 * block have the same length, at most the session's. A short block has fewer and shorter symbols, so padding never exceeds k − 1 bytes.
 */
import { assert } from '../../lib/assert.ts'
import { DATA_HEADER_BYTES } from './data-packet.ts'
import type { SessionCipher, SessionParameters } from './session-types.ts'

export interface BlockLayout {
  readonly k: number
  readonly symbolBytes: number
}

/** The longest symbol of a session. */
export function maxSymbolBytes(parameters: SessionParameters): number {
  return parameters.symbolBytes ?? parameters.datagramBytes - DATA_HEADER_BYTES
}

/** How many blocks of a session may be under way at a time; at least 4, however long they are. */
export function windowBlocks(
  parameters: SessionParameters,
  limits: { readonly windowBlocks: number; readonly windowBytes: number },
): number {
  const blockBytes = parameters.blockSymbols * maxSymbolBytes(parameters)
  return Math.max(4, Math.min(limits.windowBlocks, Math.floor(limits.windowBytes / blockBytes)))
}

/** The largest payload of a block. */
export function maxPayloadBytes(parameters: SessionParameters, cipher: SessionCipher): number {
  const bytes = parameters.blockSymbols * maxSymbolBytes(parameters) - 1 - cipher.blockOverheadBytes
  assert(bytes > 0, 'symbols that are longer than what sealing adds')
  return bytes
}

/** The fewest and shortest symbols for a sealed block. */
export function layoutOf(sealedBytes: number, parameters: SessionParameters): BlockLayout {
  const bytes = sealedBytes + 1
  const k = Math.ceil(bytes / maxSymbolBytes(parameters))
  const symbolBytes = Math.ceil(bytes / k)
  const padding = k * symbolBytes - bytes
  assert(k <= parameters.blockSymbols && padding <= 255, 'a block of the session')
  return { k, symbolBytes }
}

/** Copies a sealed block into `symbols`, which is as long as all source symbols together, and pads it. */
export function fillSymbols(symbols: Uint8Array, sealed: Uint8Array): void {
  symbols.set(sealed)
  pad(symbols, sealed.length)
}

/** Pads a sealed block in its own buffer and returns the symbols as a view; undefined if the buffer has no room for the padding. */
export function symbolsInPlace({ buffer, byteOffset, length }: Uint8Array, symbolsBytes: number): Uint8Array | undefined {
  if (byteOffset + symbolsBytes > buffer.byteLength) return undefined
  const symbols = new Uint8Array(buffer, byteOffset, symbolsBytes)
  pad(symbols, length)
  return symbols
}

function pad(symbols: Uint8Array, sealedBytes: number): void {
  symbols.fill(0, sealedBytes)
  symbols[symbols.length - 1] = symbols.length - 1 - sealedBytes
}

/** A view of the sealed block in its symbols; undefined if the padding is invalid. */
export function sealedOf(symbols: Uint8Array): Uint8Array | undefined {
  const length = symbols.length - 1 - (symbols[symbols.length - 1] as number)
  return length < 0 ? undefined : symbols.subarray(0, length)
}
