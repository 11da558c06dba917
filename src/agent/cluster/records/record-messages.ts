/** The calls between nodes about records, with their params and results (docs/specs/17-records.md §4). Both sides check every field. */
import { z } from 'zod'
import type { Ballot } from '../../../core/lib/ballot.ts'
import { bytes, nodeName, time, tokenShown } from '../calls/call-fields.ts'
import { BUCKETS } from './record-store.ts'
import { nodeCall } from '../calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'

/** A call has room for 1 MiB. A page ends after this much, so the longest record still fits behind it. */
export const PAGE_BYTES: number = 256 * 1024
/** The most that one record takes in a call, bytes. */
export const MAX_RECORD_BYTES: number = 640 * 1024
/** The longest name of a subject, and the longest key. */
export const MAX_NAME_CHARACTERS = 1024

const subject = z.string().min(1).max(MAX_NAME_CHARACTERS)
const key = z.string().max(MAX_NAME_CHARACTERS)
const ballot: z.ZodType<Ballot> = z.object({ term: bytes, by: z.string().max(255) })

/** A record on its way. No time of day goes with it, only how long ago it was written. */
export type SentRecord = Inferred<typeof sentRecord>
const sentRecord = z.object({
  key,
  value: z.string().max(MAX_RECORD_BYTES),
  by: nodeName,
  term: bytes,
  stamp: bytes,
  isPinned: z.optional(z.boolean()),
  ageMs: time,
})

export type SentSubject = Inferred<typeof sentSubject>
const sentSubject = z.object({ subject, records: z.array(sentRecord) })

/**
 * `records.write` takes a writer's own records, and answers when they are on the disk.
 * `sum` is that of the subject there. With `overruledBy` or `floor` nothing was taken: the term, or the stamps, are too low.
 */
export type WriteResult = Inferred<typeof writeResult>
const writeResult = z.union([z.object({ sum: bytes }), z.object({ overruledBy: ballot }), z.object({ floor: bytes })])

/** `records.copy`: records of any writer that the called replica may lack. */
export type CopyParams = Inferred<typeof copyParams>
const copyParams = z.object({ subjects: z.array(sentSubject) })

/** The subjects that the replica has no room for, or that the caller may not write. It has taken the others. */
export type CopyResult = Inferred<typeof copyResult>
const copyResult = z.object({ refused: z.optional(z.array(subject)) })

const after = z.optional(z.tuple([subject, key]))

/** `records.read`: one subject, or all of a kind. `after` is the subject and key at which the page before has ended. */
export type ReadParams = Inferred<typeof readParams>
const readParams = z.union([z.object({ subject, after, ...tokenShown }), z.object({ kind: z.string().max(64), after, ...tokenShown })])

export type ReadResult = Inferred<typeof readResult>
const readResult = z.object({
  subjects: z.array(sentSubject),
  hasMore: z.boolean(),
  /** The floor of its kind, where one subject was asked for and is not there. */
  floor: z.optional(bytes),
})

/** `records.compare`: the sum of the buckets that both keep. With `isAsking` the called replica also sends its own extra records. */
export type CompareParams = Inferred<typeof compareParams>
const compareParams = z.object({
  sum: bytes,
  floors: z.record(z.string().max(64), bytes),
  isAsking: z.boolean(),
})

/** The sum of each bucket there; left out where the two agree. */
export type CompareResult = Inferred<typeof compareResult>
const compareResult = z.object({ sums: z.optional(z.array(bytes).length(BUCKETS)) })

/** `records.sums`: the sums of these subjects there, in the same order. */
const sumsParams = z.object({ subjects: z.array(subject) })
const sumsResult: z.ZodType<readonly number[]> = z.array(bytes)

// The calls.
export const RECORDS_WRITE = nodeCall('records.write', sentSubject, writeResult)
export const RECORDS_COPY = nodeCall('records.copy', copyParams, copyResult)
export const RECORDS_READ = nodeCall('records.read', readParams, readResult)
export const RECORDS_COMPARE = nodeCall('records.compare', compareParams, compareResult)
export const RECORDS_SUMS = nodeCall('records.sums', sumsParams, sumsResult)
