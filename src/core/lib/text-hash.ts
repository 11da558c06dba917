/**
 * A portable hash of a text: FNV-1a over its 16-bit units, then murmur3's final mix, so that similar texts hash far apart. It is not
 * cryptographic: an attacker who chooses the text can choose the hash.
 *
 * There are two variants, because protocols depend on the values of both. `hashText` hashes a unit in two steps, low byte first.
 * `hashUnits` hashes it in one step.
 */

/** The offset basis of FNV-1a. Another basis gives an unrelated hash. */
const BASIS = 0x811c9dc5

/** 32 bits, unsigned. */
export function hashText(text: string, basis: number = BASIS): number {
  let hash = basis | 0
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    hash = Math.imul(hash ^ (unit & 0xff), 0x01000193)
    hash = Math.imul(hash ^ (unit >>> 8), 0x01000193)
  }
  return mixed(hash)
}

/** 32 bits, unsigned; another salt gives another hash. */
export function hashUnits(text: string, salt = 0): number {
  let hash = BASIS ^ salt
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return mixed(hash)
}

function mixed(sum: number): number {
  let hash = Math.imul(sum ^ (sum >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
