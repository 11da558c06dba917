/** The shapes of streams that the HTTP API shows. All other code imports only the types. */
import { z } from 'zod'
import { text } from '../../schemas/api-fields.ts'
import { answer } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { chainInfo } from '../chains/chain-info.ts'

export type StreamList = Inferred<typeof streamList>
export const streamList = answer('StreamList', 'The streams of the cluster.', { streams: z.array(chainInfo) })

export type SentStream = Inferred<typeof sentStream>
export const sentStream = answer('SentStream', 'A stream whose source has ended.', {
  name: text,
  bytes: z.int().min(0),
  durationMs: z.int().min(0),
})
