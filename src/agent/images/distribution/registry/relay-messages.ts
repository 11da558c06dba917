/** The calls by which a member has a seed ask a registry that only seeds may reach (docs/specs/12-images.md §9). */
import { z } from 'zod'
import { hex, priority } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import { isDigest, isRepositoryName, registryHost, type Repository } from '../reference.ts'
import { MAX_SHARED_CHARACTERS } from './registry-response.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

/** A repository, with the `placesId` of the caller's route to it. */
export interface RoutedParams {
  readonly repository: Repository
  readonly places: string
  /** The member's client may not use the seed's credentials. */
  readonly isForGuest?: boolean
}

const routed = {
  repository: z.object({ host: z.string().refine((host) => registryHost(host) === host), name: z.string().refine(isRepositoryName) }),
  places: z.string().max(64),
  isForGuest: z.boolean().optional(),
}
const PATH = /^(?:(?:manifests|blobs|referrers)\/\w[\w.:-]*|tags\/list)(?:\?[\w%&=.*+-]*)?$/

export type RelayParams = Inferred<typeof relayParams>
const relayParams = z.object({
  ...routed,
  method: z.enum(['GET', 'HEAD']),
  /** Below the repository. */
  path: z.string().max(8192).regex(PATH),
})

export type RelayResult = Inferred<typeof relayResult>
const relayResult = z.object({
  /** 0 if the registry did not answer the seed; `reason` says why. */
  status: z.int().min(0).max(599),
  headers: z.record(z.string().regex(/^[a-z-]+$/), z.string().regex(/^[\t -~\x80-\xff]*$/)),
  base64: z.base64().max(MAX_SHARED_CHARACTERS),
  reason: z.string().optional(),
  /** With status 0: the seed's TLS or proxy failed. */
  isOwnFault: z.boolean().optional(),
})

export type FetchParams = Inferred<typeof fetchParams>
const fetchParams = z.object({
  ...routed,
  digest: z.string().refine(isDigest),
  size: z.int().min(0).optional(),
  /** The caller wants the blob's key in place of the blob. */
  isForKey: z.boolean(),
  /** The priority of a preload. If a client is waiting for the blob, the member raises the priority once it starts fetching. */
  priority: priority.optional(),
})
const fetchResult = z.object({ key: hex.optional() })

export const IMAGES_RELAY = nodeCall('images.relay', relayParams, relayResult)
export const IMAGES_FETCH = nodeCall('images.fetch', fetchParams, fetchResult)
