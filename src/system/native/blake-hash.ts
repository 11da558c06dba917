/**
 * The package that computes BLAKE3. It is loaded here alone, and by `require`.
 *
 * After a stat of a pipe or a socket, Node's `realpathSync` stops resolving links. Where `node_modules` holds links, as with pnpm,
 * a package then has two paths, and an `import` of one that was required before yields no exports.
 */
import type * as BlakeHash from '@napi-rs/blake-hash'
import { loadAddon } from './addons.ts'

export const HASH_PACKAGE = '@napi-rs/blake-hash'

const loaded = load()

export const blake3UrlSafeBase64: typeof BlakeHash.blake3UrlSafeBase64 = loaded.blake3UrlSafeBase64
export const Blake3Hasher: typeof BlakeHash.Blake3Hasher = loaded.Blake3Hasher
export type Blake3Hasher = BlakeHash.Blake3Hasher

function load(): typeof BlakeHash {
  try {
    return loadAddon(HASH_PACKAGE) as typeof BlakeHash
  } catch (cause) {
    throw new Error('@napi-rs/blake-hash cannot be loaded from the installation', { cause })
  }
}
