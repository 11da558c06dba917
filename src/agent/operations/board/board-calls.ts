/** The two calls by which one node's board asks other nodes. Neither changes anything. */
import { z } from 'zod'
import { bytes, nodeName, nothing, tokenShown } from '../../cluster/calls/call-fields.ts'
import type { SwarmDetail } from '../../transfer/data-plane/data-plane.ts'
import { deliveryId } from '../../deliveries/orders/order-schema.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'

/** `board.swarm`: the called node's part in the swarm of a delivery, if it knows of one and the caller may see it. */
const swarmParams = z.object({ delivery: deliveryId, ...tokenShown })
const swarmResult: z.ZodType<{ swarm?: SwarmDetail }> = z.object({
  swarm: z.optional(
    z.object({
      chunkCount: bytes,
      haveChunks: bytes,
      parts: z.string().regex(/^\d{0,1024}$/),
      multicastBytes: bytes,
      reusedBytes: bytes,
      peers: z.array(z.object({ name: nodeName, receivedBytes: bytes, sentBytes: bytes })).max(256),
      unlistedPeers: bytes,
    }),
  ),
})

/** `board.registry`: the called node's bytes of images, models and packages since its start. */
export type RegistryBytes = Inferred<typeof registryResult>
const registryResult = z.object({
  /** Given to container engines. */
  engineBytes: bytes,
  /** Read from registries. */
  registryBytes: bytes,
  /** Given to clients of the cache of models and packages. */
  cacheBytes: z.optional(bytes),
  /** The part of them that came from other nodes or from the node's disk. */
  cacheSavedBytes: z.optional(bytes),
})

// The calls.
export const BOARD_SWARM = nodeCall('board.swarm', swarmParams, swarmResult)
export const BOARD_REGISTRY = nodeCall('board.registry', nothing, registryResult)
