/**
 * Seals beacons under keys that are derived for this purpose alone (`ring-cipher.ts`).
 *
 * Random 96-bit nonces allow 2^32 messages per key. At a hundred beacons a second, that lasts for a year.
 */
import { NONCE_BYTES, TAG_BYTES, type Keyring } from '../../../../core/gossip/codec/keyring.ts'
import { PLAIN_BEACONS, type BeaconCipher } from '../../../../core/multicast/reach/group-datagram.ts'
import { derivedKey, derivedOf, openWithAny, sealWith } from '../ring-cipher.ts'

const KEY_INFO = 'polycast multicast reach 1'
const KEY_BYTES = 16

/** The cipher of a cluster's beacons. Without a key ring they are sent in the clear. */
export function beaconCipher(keyring: Keyring | undefined): BeaconCipher {
  if (keyring === undefined) return PLAIN_BEACONS
  const keys = derivedOf(keyring, (key) => derivedKey(key, KEY_INFO, KEY_BYTES))
  return {
    overheadBytes: NONCE_BYTES + TAG_BYTES,
    seal: (body, header) => sealWith(keys()[0]!, body, header),
    open: (sealed, header) => openWithAny(keys(), sealed, header),
  }
}
