/**
 * The field and the matrix of the erasure code (docs/specs/08-multicast-content.md §5). The kernels implement the code itself.
 *
 * The field is GF(2⁸) with the polynomial x⁸ + x⁴ + x³ + x² + 1, and addition is XOR. Parity row r weighs source symbol c by (255 + c) /
 * ((255 − r) + c), with these numbers taken as elements of the field. That is the Cauchy matrix of x = 255 − r and y = c, with each column
 * scaled so that row 0 is all ones.
 *
 * All x and y of a block differ as long as it has at most 256 symbols. Every square submatrix of a Cauchy matrix is then invertible, and
 * scaling a column does not change that. So any k of a block's symbols restore it.
 *
 * This has three advantages over a Vandermonde matrix made systematic. An entry does not depend on k. The inverse of a submatrix has a
 * formula. And the first parity symbol, which is requested most often, is a plain sum.
 */
import { MAX_SYMBOLS } from '../packets/symbol-set.ts'
import { assert } from '../../lib/assert.ts'

const POLYNOMIAL = 0x11d
/** The powers of 2, twice over, so that a sum of two logarithms needs no modulo. */
const EXP: Uint8Array = new Uint8Array(512)
const LOG: Uint8Array = new Uint8Array(256)

for (let power = 0, value = 1; power < 255; power++) {
  EXP[power] = value
  EXP[power + 255] = value
  LOG[value] = power
  value = value < 128 ? value << 1 : (value << 1) ^ POLYNOMIAL
}

export function multiply(a: number, b: number): number {
  return a === 0 || b === 0 ? 0 : (EXP[(LOG[a] as number) + (LOG[b] as number)] as number)
}

/** The weight of source symbol `column` in parity row `row`. `row + column` < 255, as in any block. */
export function parityCoefficient(row: number, column: number): number {
  const x = 255 - row
  assert(row >= 0 && column >= 0 && x > column, 'a place in the parity matrix')
  return EXP[255 + (LOG[255 ^ column] as number) - (LOG[x ^ column] as number)] as number
}

/**
 * Inverts the square submatrix of the parity matrix given by distinct `rows` and `columns`. The entry at `r * rows.length + c` is the
 * weight of the sum of row `rows[c]` in the symbol `columns[r]`.
 *
 * It uses Cauchy's formula, in logarithms: O(n²).
 */
export function invertPart(rows: readonly number[], columns: readonly number[]): Uint8Array {
  const n = rows.length
  const xs = rows.map((row) => 255 - row)
  const ofX = xs.map((x) => logOfRatio(x, columns, xs))
  const ofY = columns.map((y) => logOfRatio(y, xs, columns))
  const inverse = new Uint8Array(n * n)
  for (const [r, y] of columns.entries()) {
    for (const [c, x] of xs.entries()) {
      const log = (ofX[c] as number) + (ofY[r] as number) - (LOG[x ^ y] as number) - (LOG[255 ^ y] as number) + 510
      inverse[r * n + c] = EXP[log % 255] as number
    }
  }
  return inverse
}

/** Logarithm of Π (element + other) over Π (element + one), where the second product leaves the element itself out. */
function logOfRatio(element: number, others: readonly number[], own: readonly number[]): number {
  let log = 0
  for (const other of others) log += LOG[element ^ other] as number
  for (const one of own) if (one !== element) log += 255 - (LOG[element ^ one] as number)
  return log % 255
}

/** Asserts that the arguments of `ErasureCode.encode` are as documented. The caller must check numbers from the network first. */
export function checkEncode(
  source: Uint8Array,
  k: number,
  symbolBytes: number,
  firstParity: number,
  count: number,
  parity: Uint8Array,
): void {
  assert(k >= 1 && symbolBytes >= 1 && source.length >= k * symbolBytes, 'as many bytes of source as k symbols have')
  assert(firstParity >= 0 && count >= 0 && k + firstParity + count <= MAX_SYMBOLS, 'parity rows that a block can have')
  assert(parity.length >= count * symbolBytes, 'room for the parity symbols')
}

/** Asserts that the arguments of `ErasureCode.decode` are as documented. */
export function checkDecode(
  source: Uint8Array,
  k: number,
  symbolBytes: number,
  missing: readonly number[],
  parity: Uint8Array,
  parityRows: readonly number[],
): void {
  assert(k >= 1 && symbolBytes >= 1 && source.length >= k * symbolBytes, 'as many bytes of source as k symbols have')
  assert(missing.length === parityRows.length, 'as many parity symbols as are missing')
  assert(parity.length >= parityRows.length * symbolBytes, 'the bytes of the parity symbols')
  assert(
    missing.every((column, i) => column < k && column > (missing[i - 1] ?? -1)),
    'missing symbols in ascending order',
  )
  assert(
    parityRows.every((row) => row >= 0 && k + row < MAX_SYMBOLS) && new Set(parityRows).size === parityRows.length,
    'different parity rows of this block',
  )
}
