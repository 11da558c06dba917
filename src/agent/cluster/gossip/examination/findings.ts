/** The doctor's findings, and gossip's part of its report. Gossip's thread loads no zod, and imports only the types. */
import { z } from 'zod'
import type { MatrixEntry } from '../../../../core/multicast/reach/reach-types.ts'
import { maybe, milliseconds, text } from '../../../schemas/api-fields.ts'
import { answer } from '../../../schemas/named-objects.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

export type FindingCode = (typeof FINDING_CODES)[number]
const FINDING_CODES = [
  'another-node',
  'behind-nat',
  'certificate-refused',
  'clock-jumped',
  'clock-wrong',
  'data-dir-unwritable',
  'deliveries-blocked-from',
  'deliveries-blocked-to',
  'disk-full',
  'encrypted-there',
  'host-gone',
  'inbound-blocked',
  'large-packets-lost',
  'link-slow',
  'member-held-up',
  'multicast-feedback-lost',
  'multicast-filtered',
  'multicast-lossy',
  'multicast-mtu-mismatch',
  'multicast-no-querier',
  'multicast-no-route',
  'multicast-peers-deaf',
  'multicast-small-buffer',
  'multicast-stopped',
  'multicast-too-many-interfaces',
  'multicast-unheard',
  'multicast-unusable',
  'multicast-wrong-interface',
  'name-unknown',
  'no-gossip',
  'no-seed',
  'node-held-up',
  'node-slow',
  'outbound-unlinked',
  'outbound-unlimited',
  'packets-lost',
  'path-blocked',
  'plain-there',
  'process-gone',
  'process-stalled',
  'revoked',
  'shared-link-slow',
  'single-seed',
  'store-damaged',
  'tcp-blocked',
  'thread-blocked',
  'transfers-down',
  'udp-blocked',
  'udp-blocked-from',
  'udp-blocked-to',
  'unreadable-senders',
  'wrong-key',
  'wrong-label',
] as const

export type Finding = Inferred<typeof finding>
export const finding = answer('Finding', 'One thing that is wrong, its cause and its remedy.', {
  code: z.enum(FINDING_CODES),
  /** A problem keeps the member from being reached or seen correctly. A warning may do so. */
  severity: z.enum(['problem', 'warning']),
  sentence: text,
  evidence: z.array(text).describe('the observations'),
  advice: text.describe('what to do'),
})

const matrixEntry: z.ZodType<MatrixEntry> = z.object({
  by: text.describe('the node that hears'),
  of: text.describe('the node that is heard'),
  multicastBytes: z.int().min(0).describe('payload of the largest datagram to the group that arrives; 0 is none'),
  broadcast: z.boolean().describe('whether broadcasts arrive'),
  lossShare: z.number().describe('share of datagrams to the group that are lost, 0 to 1'),
})

/** The report on multicast for one address family on one interface. */
export type MulticastLinkReport = Inferred<typeof multicastLink>
const multicastLink = z.object({
  interface: text,
  family: z.int().describe('4 or 6'),
  address: text,
  group: text,
  state: z.enum(['listening', 'open', 'rejoining', 'blocked']).describe('of the multicast that comes to this node'),
  sinceMs: milliseconds,
  isSending: z.boolean().describe('false for an interface that is only listened at'),
  maxBytes: z.int().describe('payload of the largest datagram that is tried'),
  /** On a link with many nodes, only the pairs that include this node. */
  matrix: z.array(matrixEntry),
})

export type MulticastReport = Inferred<typeof multicastReport>
export const multicastReport = z.object({ port: z.int(), links: z.array(multicastLink), findings: z.array(finding) })

/** One member, address or the node itself, with its findings. */
export type Examination = Inferred<typeof examination>
export const examination = z.object({
  name: text,
  /** `host:port`, or the target as it was given if it resolves to no address. */
  address: text,
  /** The member's status. It is `self` for this node, and `unknown` for an address that belongs to no member. */
  status: z.enum(['self', 'unknown', 'alive', 'leaving', 'left', 'failed']),
  findings: z.array(finding).describe('the cause first; none where all is well'),
})

/** The result of an examination. */
export type DoctorReport = Inferred<typeof gossipReport>
export const gossipReport = z.object({
  node: text.describe('the node that examined'),
  /** This node comes first in the list. */
  examined: z.array(examination),
  skipped: z.int().describe('members that were left out because there are so many'),
  /** Undefined if a target was named, or multicast is off. */
  multicast: maybe(multicastReport),
})
