/** The form of the doctor's findings, and their codes. */

export type FindingCode =
  | 'another-node'
  | 'behind-nat'
  | 'certificate-refused'
  | 'clock-jumped'
  | 'clock-wrong'
  | 'deliveries-blocked-from'
  | 'deliveries-blocked-to'
  | 'encrypted-there'
  | 'host-gone'
  | 'inbound-blocked'
  | 'large-packets-lost'
  | 'link-slow'
  | 'member-held-up'
  | 'multicast-filtered'
  | 'multicast-lossy'
  | 'multicast-mtu-mismatch'
  | 'multicast-no-querier'
  | 'multicast-no-route'
  | 'multicast-peers-deaf'
  | 'multicast-small-buffer'
  | 'multicast-stopped'
  | 'multicast-unheard'
  | 'multicast-unusable'
  | 'multicast-wrong-interface'
  | 'name-unknown'
  | 'no-gossip'
  | 'no-seed'
  | 'node-held-up'
  | 'node-slow'
  | 'packets-lost'
  | 'path-blocked'
  | 'plain-there'
  | 'process-gone'
  | 'process-stalled'
  | 'revoked'
  | 'shared-link-slow'
  | 'single-seed'
  | 'tcp-blocked'
  | 'thread-blocked'
  | 'transfers-down'
  | 'udp-blocked'
  | 'udp-blocked-from'
  | 'udp-blocked-to'
  | 'unreadable-senders'
  | 'wrong-key'
  | 'wrong-label'

/** One thing that is wrong. */
export interface Finding {
  readonly code: FindingCode
  /** A problem keeps the member from being reached or seen correctly. A warning may do so. */
  readonly severity: 'problem' | 'warning'
  /** The fault and its cause. */
  readonly sentence: string
  /** The observations behind it. */
  readonly evidence: readonly string[]
  /** The remedy. */
  readonly advice: string
}
