/** Compares a presented value with a secret in constant time. */
import { createHash, timingSafeEqual } from 'node:crypto'

export function isSameSecret(shown: string, secret: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(shown), digest(secret))
}
