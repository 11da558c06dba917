/** The calls of a secured cluster's trust, with their params and results (docs/specs/15-trust.md). */
import { z } from 'zod'
import { nodeCall, type NodeCall } from '../../cluster/calls/node-call.ts'
import type { Admission, Application } from '../../credentials/certificates/issuer.ts'
import { ADMIT, TRY_REACH, type ReachQuestion, type ReachTrial } from '../../credentials/certificates/join-protocol.ts'
import { ROLES } from '../../credentials/certificates/material.ts'
import { memberLimits } from '../access/limits-schema.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const names = z.array(z.string())

/** The result of spreading a change to the members. */
export type Spread = Inferred<typeof spread>
const spread = z.object({
  /** The members that did not get the change. */
  missing: names,
  /** The members whose certificate is not from the newest authority. */
  behind: names,
})

const state = z.object({ state: z.string(), signature: z.string() })

/** Passes a change on. It carries the signed state and the names of the members still to be told. */
export const TRUST_TELL = nodeCall('trust.tell', z.object({ state, names }), spread)

/** Tells a limited member of a change. Its state has no keys of gossip, and it passes nothing on. */
export const TRUST_NEWS = nodeCall('trust.news', z.object({ state }), z.object({ isBehind: z.boolean() }))

export const TRUST_ADMIT: NodeCall<Application, Admission> = nodeCall(
  ADMIT,
  z.object({
    secretHash: z.string(),
    wish: z.string(),
    keyHash: z.string(),
    certifiedName: z.string().optional(),
    isMember: z.boolean().optional(),
    limited: z.object({ tags: z.record(z.string(), z.string()), limits: memberLimits, certifiedAt: z.number() }).optional(),
    isOutbound: z.boolean().optional(),
    certifiedAt: z.number().optional(),
  }),
  z.object({
    name: z.string(),
    role: z.enum(ROLES),
    tags: z.record(z.string(), z.string()).optional(),
    memberLimits: memberLimits.optional(),
  }),
)

export const TRUST_TRY_REACH: NodeCall<ReachQuestion, ReachTrial> = nodeCall(
  TRY_REACH,
  z.object({ name: z.string(), isNameOnly: z.boolean() }),
  z.object({
    listed: z.object({ address: z.string(), gossipPort: z.number(), swarmPort: z.number(), isLive: z.boolean() }).optional(),
    closed: z.array(z.enum(['swarm', 'gossip-tcp', 'gossip-udp'])),
  }),
)

/** A seed of 0.6.0 asks the others whether they know the tokens of groups, and makes none unless all answer. */
export const TRUST_GROUPS = nodeCall('trust.groups', z.object({}), z.boolean())
