/**
 * The heads of chains in the node state, and the calls about chains (docs/specs/16-chains.md §5).
 * All of these come from other nodes, so they are checked.
 */
import { z } from 'zod'
import { decodeBatch, encodeBatch, type Batch } from '../../../core/live/batch.ts'
import type { Clear } from '../../../core/live/clears.ts'
import { streamProblem, topicProblem } from '../../../core/live/topic-names.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import { bytes as whole, nodeName, nothing, ticket } from '../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { Inferred } from '../../schemas/inferred.ts'

export type ChainKind = 'topic' | 'stream'

const optional = z.optional
export const epoch = z.string().regex(/^[0-9a-f]{20}$/)
const tip = z.object({ number: whole, seq: whole, start: whole, time: whole })
const numbering = z.object({ number: whole, breaks: whole, targetSeconds: whole })

/** A part that its swarm hands out. The next part is named before it has a first batch. A secured cluster signs it (§12). */
export type SharedPart = Inferred<typeof part>
const part = z.object({ ticket, firstBatch: optional(whole), signature: optional(z.string().max(128)) })
const parts = z.array(part).max(4)

/** The batch to read on from, and the first message that is wanted. That message may be gone. */
export type Place = Inferred<typeof place>
const place = z.object({ number: whole, seq: whole })

/** How far a chain is, the publisher's time as the sender knows it, and batches in base64. See `packed` for their proofs. */
export type Progress = Inferred<z.ZodObject<typeof progress>>
const progress = { tip, now: z.number(), batches: z.array(z.string()), proofs: z.array(z.string().nullable()).optional() }

/** All that a publisher says about one of its chains. */
export type Head = Inferred<typeof head>
export const head = z
  .object({
    kind: z.enum(['topic', 'stream']),
    name: z.string(),
    epoch,
    /** The previous epoch. This one shares its messages below `seq`. */
    before: optional(z.object({ epoch, seq: whole })),
    /** How far the segments of a stream are numbered. */
    segments: numbering.extend({ batch: whole }).optional(),
    /** When the chain began, by the publisher's steady time. */
    bornAt: whole,
    keepMs: whole,
    /** The chain has reached at least this tip. */
    tip,
    /** Empty while the chain is quiet. */
    parts,
    /** Whether a source feeds the stream. */
    isLive: z.boolean(),
    /** A source is connected and is not live: it sends nothing, or waits for the name. */
    waiting: z.enum(['silent', 'standby']).optional(),
    /** The stream's source has stopped without ending it, and viewers wait for the next one. */
    isAwaited: z.literal(true).optional(),
    /** Readers that ask for the last messages get none below this sequence number. */
    clearedBelow: optional(whole),
  })
  .refine(({ kind, name }) => (kind === 'topic' ? topicProblem : streamProblem)(name) === undefined)

/** The patterns that a node listens to. */
export const patterns: z.ZodType<string[]> = z.array(z.string().max(200))

/** Where a reader begins: at a message, at the newest start, or with the `last` messages and all that are younger than `ageMs`. */
export type Where = Exclude<ReadParams['where'], { count: number }>

/** `chain.read`: finds a place, or gives up to `count` batches from a number on. */
export type ReadParams = Inferred<typeof readParams>
const readParams = z.object({
  epoch,
  where: z.union([
    z.object({ number: whole, count: whole }),
    z.object({ seq: whole }),
    z.object({ isNewestStart: z.literal(true) }),
    z.object({ last: whole, ageMs: z.number() }),
  ]),
})

export type ReadResult = NonNullable<Inferred<typeof readResult>>
const readResult = z.nullable(
  z.object({
    ...progress,
    place: optional(place),
    /** With a place from the publisher: the parts of its head, which gossip may bring only later. */
    open: optional(parts),
    /** The part that the batches are from, if enough of it is left that its swarm is worth joining. */
    part: optional(part),
  }),
)

/** `chain.push`: the publisher tells of new batches. With `confirm` the answer waits until the batches from that number on are there. */
export type PushParams = Inferred<typeof pushParams>
const pushParams = z.object({ ...progress, head, confirm: optional(whole) })

const key = z.string().min(1).max(255)
const pageStart = z.object({ seq: whole, skip: whole })
const valuesState = z.object({ upTo: whole, generation: whole, lostBelow: whole, seal: z.string().max(256).optional() })

/** The clears of a chain that a node carries. */
export const clears: z.ZodType<Clear[]> = z.array(z.object({ key: optional(key), below: whole, isLast: z.boolean() }))

/** A chain that a holder lists for its publisher. */
export const vouched: z.ZodType<{ publisher: string; head: Head }> = z.object({ publisher: z.string(), head })

/** `chain.keep`: offers a holder the last batch of a topic. The holder fetches the values of the keys itself, if it lacks any. */
export type KeepParams = Inferred<typeof keepParams>
const keepParams = z.object({
  ...progress,
  publisher: z.string(),
  head,
  values: valuesState,
  /** The disk that the values take, so that a holder without room need not fetch them. */
  valueBytes: whole,
})

/**
 * `chain.values`: gives a page of the values of a topic's keys, from `start` on and below the sequence number `end`.
 * With `isSealed` the publisher signs its table, and gives all pages from the table as it was at the first one.
 */
export type ValuesParams = Inferred<typeof valuesParams>
const valuesParams = z.object({ epoch, start: pageStart, end: optional(whole), isSealed: optional(z.literal(true)) })

export type ValuesResult = NonNullable<Inferred<typeof valuesResult>>
const valuesResult = z.nullable(
  z.object({
    ...progress,
    state: valuesState,
    /** The clears that the publisher may not have applied yet. */
    clears,
    next: optional(pageStart),
  }),
)

/** `chain.clear`: the publisher clears `key`, or all values, as of now. With `clears` it applies those; any other node carries them. */
export type ClearParams = Inferred<typeof clearParams>
const clearParams = z.object({
  publisher: z.string(),
  name: z.string().max(200),
  epoch,
  key: optional(key),
  clears: optional(clears),
})

/** `chain.figures` gives one of these for each chain that a node publishes or reads. */
export type ChainFigures = Inferred<typeof figuresResult>[number]
const figuresResult = z.array(
  z.object({
    epoch,
    lastSeq: whole,
    readers: whole,
    /** The age of the last batch when it arrived. */
    delayMs: whole,
    /** Messages that readers have missed, or times that players have skipped. */
    skipped: whole,
    bytesPerSec: whole,
    /** Why the node cannot ask the publisher. */
    trouble: optional(z.string()),
  }),
)

export function batchText(batch: Batch): string {
  return Buffer.from(encodeBatch(batch).buffer).toString('base64')
}

/** Decodes chunks as batches. Invalid ones are left out. */
export function batchesOf(chunks: readonly Uint8Array[]): Batch[] {
  return chunks.map(decodeBatch).filter((batch): batch is Batch => !isWireError(batch))
}

/** The inverse of `batchText`. Invalid ones are left out. */
export function batchesOfTexts(texts: readonly string[]): Batch[] {
  return batchesOf(texts.map((text) => new Uint8Array(Buffer.from(text, 'base64'))))
}

// The calls.
export const CHAIN_KEEP = nodeCall('chain.keep', keepParams, z.object({ isKept: z.boolean() }))
export const CHAIN_VALUES = nodeCall('chain.values', valuesParams, valuesResult)
export const CHAIN_CLEAR = nodeCall('chain.clear', clearParams, nothing)
export const CHAIN_READ = nodeCall('chain.read', readParams, readResult)
export const CHAIN_PUSH = nodeCall('chain.push', pushParams, nothing)
export const CHAIN_SEGMENTS = nodeCall('chain.segments', z.object({ epoch }), numbering.nullable())
/** Gives the certificate of a publisher: the node's own, or one that it has saved. */
export const CHAIN_KEY = nodeCall('chain.key', z.object({ name: nodeName }), z.string().max(65_536).nullable())
export const CHAIN_FIGURES = nodeCall('chain.figures', nothing, figuresResult)
