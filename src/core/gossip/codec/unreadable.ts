/**
 * Diagnoses why another node's bytes cannot be read. It goes by the decoders' error texts, which match those of memberlist's agents. The
 * test produces each reason with the real decoders, so the texts and the patterns cannot drift apart.
 */

/**
 * - `label`: the other node belongs to another cluster.
 * - `key`: it has other keys.
 * - `plain`: it does not encrypt, but should.
 * - `sealed`: it encrypts, but should not.
 * - `damaged`: anything else.
 */
export type UnreadableCause = 'label' | 'key' | 'plain' | 'sealed' | 'damaged'

const CAUSES: readonly (readonly [RegExp, UnreadableCause])[] = [
  [/label/i, 'label'],
  [/no key of the ring decrypts|no installed keys could decrypt/i, 'key'],
  [/encryption is configured but remote state is not encrypted/i, 'plain'],
  [/remote state is encrypted and encryption is not configured/i, 'sealed'],
]

/** The cause behind a decoder's error text. */
export function unreadableCause(reason: string): UnreadableCause {
  return CAUSES.find(([pattern]) => pattern.test(reason))?.[1] ?? 'damaged'
}
