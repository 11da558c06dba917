/**
 * Carries the protocol number in memberlist's six versions (docs/specs/04-gossip.md §3).
 *
 * The fifth is the highest version that the layer above memberlist understands. Serf's is 5, and an agent adds its protocol number to that.
 * Serf passes these bytes on unchanged, which it does with no new field. A tag would take room from the user's tags.
 */
import type { ProtocolVersions } from '../../../core/gossip/codec/memberlist-messages.ts'

const SERF_MAX = 5
const UPPER_MAX_INDEX = 4

/** The versions of a node that has this protocol number. With 0 they are those of a Serf agent. */
export function versionsWith(protocol: number): ProtocolVersions {
  return [1, 5, 2, 2, SERF_MAX + protocol, 5]
}

/** Takes the protocol number out of the versions of a Polycast node. The rest are the versions of memberlist and Serf. */
export function splitVersions(announced: readonly number[]): { versions: number[]; protocol: number } {
  const protocol = Math.max(0, (announced[UPPER_MAX_INDEX] ?? 0) - SERF_MAX)
  return { versions: announced.map((version, index) => (index === UPPER_MAX_INDEX ? version - protocol : version)), protocol }
}
