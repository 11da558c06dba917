/**
 * The files that the hook `before` has made in a release, such as node_modules. They can be made again, so they are removed with their
 * release, unless they have changed since. A release may have millions, so each is noted by two hashes: one of its path, and one of its
 * path, size and mtime.
 */
import { hash } from 'node:crypto'
import { pathToBytes } from '../../../core/lib/path-bytes.ts'
import type { Look } from '../../../system/files/look.ts'
import type { Layout } from './release-layout.ts'

/** The hex digits of a hash that a number holds exactly. */
const KEY_DIGITS = 13

/** A set of texts that takes 8 bytes for each. */
export class KeySet {
  readonly keys: Float64Array

  /** `keys` are results of `keyOf`. */
  constructor(keys: ArrayLike<number>) {
    this.keys = Float64Array.from(keys).toSorted()
  }

  has(text: string): boolean {
    const key = keyOf(text)
    let [low, high] = [0, this.keys.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.keys[middle]! < key) low = middle + 1
      else high = middle
    }
    return this.keys[low] === key
  }
}

export function keyOf(text: string): number {
  return Number.parseInt(hash('sha256', pathToBytes(text)).slice(0, KEY_DIGITS), 16)
}

/** The text by which a product is known while it is unchanged. */
export function versionText(path: string, { bytes, mtimeNs }: Look): string {
  return `${path}\0${bytes}\0${mtimeNs}`
}

/** Undefined if no products were noted for the folder. */
export async function readProducts(layout: Layout, folder: string): Promise<KeySet | undefined> {
  const bytes = await layout.readProducts(folder)
  return bytes && new KeySet(new Float64Array(Uint8Array.from(bytes).buffer, 0, bytes.length >> 3))
}

export function writeProducts(layout: Layout, folder: string, keys: readonly number[]): Promise<void> {
  return layout.writeProducts(folder, keys.length === 0 ? undefined : new Uint8Array(Float64Array.from(keys).buffer))
}
