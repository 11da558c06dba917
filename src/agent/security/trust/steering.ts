/**
 * The commands that steer a secured cluster: forgetting members, and changing the keys of gossip (docs/specs/15-trust.md §8).
 * A member that may not carry one out passes it on to a seed, if it was given with an admin token.
 */
import { z } from 'zod'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { isPolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import { keyReport, type KeyReport } from '../../cluster/gossip/gossip-schemas.ts'
import type { Gossip } from '../../cluster/gossip/gossip.ts'
import type { Credential } from '../access/access-token.ts'
import { askSeeds } from './ask-seeds.ts'
import { checkSeedOrder, signSeedOrder, type SeedOrder } from './seed-order.ts'

const action = z.enum(['forget', 'prune', 'install-key', 'use-key', 'remove-key'])

/** `name` is a member's name, or a key in base64. */
export type SteeringOrder = SeedOrder<z.infer<typeof action>>

const signedOrder = z.object({ action, name: z.string(), at: z.number(), certificate: z.string(), signature: z.string() })
const SEED_STEER = nodeCall('seed.steer', signedOrder, keyReport.nullable())

const KEY_OPERATIONS = { 'install-key': 'install', 'use-key': 'use', 'remove-key': 'remove' } as const
/** A change of keys waits for members that do not answer. */
const TIMEOUT_MS = 120_000

export interface SteeringParts {
  readonly gossip: Pick<Gossip, 'forget' | 'keys'>
  readonly calls: Pick<Calls, 'call' | 'handle' | 'seeds' | 'selfName'>
  readonly clock: Pick<Clock, 'now'>
}

/** Carries out an order from the API. Only an order about keys has a result. Errors: seed-needed, and those of gossip. */
export async function steer(parts: SteeringParts, order: SteeringOrder, token: Credential | undefined): Promise<KeyReport | null> {
  const { calls, clock } = parts
  try {
    return await carryOut(parts, order)
  } catch (error) {
    if (token === undefined || !isPolycastError(error, 'seed-needed')) throw error
    const signed = signSeedOrder(order, calls.selfName, token, clock.now())
    return askSeeds(calls, SEED_STEER, signed, { seeds: calls.seeds(), timeoutMs: TIMEOUT_MS, withoutSeeds: error })
  }
}

/** Answers the orders that members pass on. */
export function serveSteering(parts: SteeringParts, material: () => Promise<TrustMaterial>): void {
  parts.calls.handle(SEED_STEER, async (order, from) => {
    checkSeedOrder(order, from.name, await material(), parts.clock.now())
    return carryOut(parts, order)
  })
}

async function carryOut({ gossip }: SteeringParts, { action, name }: SteeringOrder): Promise<KeyReport | null> {
  if (action !== 'forget' && action !== 'prune') return gossip.keys(KEY_OPERATIONS[action], Buffer.from(name, 'base64'))
  await gossip.forget(name, { isPrune: action === 'prune' })
  return null
}
