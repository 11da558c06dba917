/** A member's configuration of the layers around messages. Packets and streams share it (docs/specs/04-gossip.md §4). */
import type { Encryption } from './keyring.ts'

export interface Framing {
  /** The cluster's label, at most 255 bytes; empty for none. */
  readonly label: Uint8Array
  /** Whether outgoing messages are compressed. Compressed incoming messages are always accepted. */
  readonly isCompressing: boolean
  readonly encryption: Encryption | undefined
}
