/** The calls by which a member becomes a seed, or stops being one (docs/specs/15-trust.md §7). */
import { z } from 'zod'
import { nodeCall, type NodeCall } from '../../cluster/calls/node-call.ts'
import type { Enrolment } from '../../credentials/certificates/issuer.ts'
import type { SignedSeedOrder } from './seed-order.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const nothing = z.object({})
const enrolment = z.object({
  certificate: z.string(),
  state: z.object({ state: z.string(), signature: z.string() }),
  seeds: z.array(z.object({ host: z.string(), gossipPort: z.int(), swarmPort: z.int() })),
  authorityKey: z.string(),
})

export type SeedStatus = Inferred<typeof seedStatus>
const seedStatus = z.object({
  /** It announces itself as a seed and is not resigning. In a secured cluster it also has the newest authority's key. */
  isSeed: z.boolean(),
  /** Whether the key of any authority is on its disk. */
  hasKey: z.boolean(),
  /** In a secured cluster, PEM. */
  certificate: z.string().optional(),
})

export const SEED_STATUS = nodeCall('seed.status', nothing, seedStatus)

/** Makes the called member a seed. In a secured cluster it carries the new certificate and the authority's key. */
export const SEED_APPOINT: NodeCall<{ enrolment?: Enrolment }, object> = nodeCall(
  'seed.appoint',
  z.object({ enrolment: enrolment.optional() }),
  nothing,
)

/** Makes a seed copy records to a new one. The result says whether that one has them now. */
export const SEED_COPY = nodeCall('seed.copy', z.object({ to: z.string() }), z.boolean())

/** Makes the called seed a plain member. */
export const SEED_RESIGN = nodeCall('seed.resign', nothing, nothing)

export type SeedChange = Inferred<typeof seedChange>
export const seedChange = z.object({
  name: z.string(),
  isChanged: z.boolean().describe('false if the machine had that role already'),
  seeds: z.array(z.string()).describe('the live seeds after the change'),
  hasHadKey: z.boolean().describe("the machine has or once had an authority's key"),
})

/** Passes an admin token's order from a plain member on to a seed. */
export const SEED_ORDER: NodeCall<SignedSeedOrder, SeedChange> = nodeCall(
  'seed.order',
  z.object({ action: z.enum(['add', 'remove']), name: z.string(), at: z.number(), certificate: z.string(), signature: z.string() }),
  seedChange,
)
