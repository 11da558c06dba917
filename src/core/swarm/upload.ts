/**
 * Chooses the next range to send to a neighbour.
 *
 * Subscribed chunks that have just arrived go first, because they keep the trees flowing. One requested range follows after every few of
 * them. Last comes the scan over all older chunks. The choice is made at the moment the link has room, so chunks that the neighbour got
 * elsewhere in the meantime are not sent.
 */
import type { Bitfield } from '../lib/bitfield.ts'
import type { Ranges } from './ranges.ts'
import type { Neighbour, Subscription } from './neighbour.ts'

/** After this many ranges of the subscription one that was asked for is sent. */
const FRESH_PER_ASKED = 3
/** Limit for a neighbour's unanswered requests, as numbers in its list: two per range. */
const MAX_ASKED = 16384

export interface ChunkRange {
  readonly firstChunk: number
  readonly count: number
}

/** Whether a subscription covers a chunk. */
export function covers(subscription: Subscription, chunk: number): boolean {
  return ((subscription.mask >>> (Math.floor(chunk / subscription.runChunks) % subscription.stripes)) & 1) === 1
}

/** Queues new chunks for a child, cut into runs. Long ranges are left to the scan, which sends them in order. */
export function pushFresh(child: Neighbour, runChunks: number, first: number, count: number, now: number): void {
  const { subscription } = child
  const end = first + count
  if (subscription === undefined) return
  if (count > 64 * runChunks) return child.leaveToScan(first, count)
  for (let from = first; from < end;) {
    const strideEnd = Math.min(end, nextMultiple(from, subscription.runChunks))
    if (!covers(subscription, from)) from = strideEnd
    while (from < strideEnd) {
      const to = Math.min(strideEnd, nextMultiple(from, runChunks))
      child.pushFresh(from, to - from, now)
      from = to
    }
  }
}

/** Queues a neighbour's request, up to the last known chunk. Returns false if the neighbour has too many outstanding. */
export function noteAsked(neighbour: Neighbour, ranges: Ranges, known: number): boolean {
  const { served, asked } = neighbour
  for (let i = 0; i < ranges.length; i += 2) {
    const first = ranges[i]!
    const end = Math.min(first + ranges[i + 1]!, known)
    if (end <= first) continue
    asked.push(first, end - first)
    // The neighbour lacks these chunks, even if they were sent before or were to come from others.
    for (let chunk = served.nextSet(first); chunk < end; chunk = served.nextSet(chunk + 1)) served.clear(chunk)
  }
  return asked.length <= MAX_ASKED
}

/** A neighbour has these ranges or gets them from others. They are no longer pushed, and earlier requests for them lapse. */
export function noteServed(neighbour: Neighbour, ranges: Ranges, known: number): void {
  for (let i = 0; i < ranges.length; i += 2) {
    const end = Math.min(ranges[i]! + ranges[i + 1]!, known)
    if (end > ranges[i]!) neighbour.served.setRange(ranges[i]!, end - ranges[i]!)
  }
}

/**
 * Takes the next range to send to a neighbour and counts it as served.
 *
 * @param have the chunks that are here
 * @param known how many chunks the manifest knows
 * @param runChunks the longest requested range to send at once
 * @param holdFrom chunks from here on are held back
 * @param mostAsked the longest part of a requested run to send at once; with 0, requests wait
 * @param mostPushed the same for subscribed runs
 * @param frameChunks subscribed runs go in one range, up to the next multiple of this
 */
export function takeNext(
  neighbour: Neighbour,
  have: Bitfield,
  known: number,
  runChunks: number,
  holdFrom: number = Infinity,
  mostAsked: number = Infinity,
  mostPushed: number = Infinity,
  frameChunks: number = runChunks,
): ChunkRange | undefined {
  const strideChunks = neighbour.subscription?.runChunks ?? frameChunks
  const endOf: FrameEnd = (from) => Math.min(from + mostPushed, nextMultiple(from, frameChunks), nextMultiple(from, strideChunks))
  const range = chooseNext(neighbour, have, known, runChunks, holdFrom, mostAsked, endOf)
  if (range !== undefined) neighbour.served.setRange(range.firstChunk, range.count)
  return range
}

/** The end of the longest frame of subscribed runs that begins with a chunk. */
type FrameEnd = (firstChunk: number) => number

function nextMultiple(chunk: number, size: number): number {
  return (Math.floor(chunk / size) + 1) * size
}

function chooseNext(
  neighbour: Neighbour,
  have: Bitfield,
  known: number,
  runChunks: number,
  holdFrom: number,
  mostAsked: number,
  endOf: FrameEnd,
): ChunkRange | undefined {
  const isAskedsTurn = neighbour.freshInTurn >= FRESH_PER_ASKED
  const first = isAskedsTurn
    ? takeAsked(neighbour.asked, neighbour.served, have, runChunks, mostAsked)
    : takeFresh(neighbour, have, runChunks, endOf, holdFrom)
  if (first !== undefined) {
    neighbour.freshInTurn = isAskedsTurn ? 0 : neighbour.freshInTurn + 1
    return first
  }
  neighbour.freshInTurn = 0
  const second = isAskedsTurn
    ? takeFresh(neighbour, have, runChunks, endOf, holdFrom)
    : takeAsked(neighbour.asked, neighbour.served, have, runChunks, mostAsked)
  return second ?? takeScanned(neighbour, have, Math.min(known, holdFrom), endOf)
}

/** Takes the next range out of a neighbour's requests, without the chunks that are `served`. The caller counts it as served. */
export function takeAsked(
  asked: number[],
  served: Bitfield,
  have: Bitfield,
  runChunks: number,
  most: number = Infinity,
): ChunkRange | undefined {
  while (asked.length > 0 && most > 0) {
    // The manifest may know more chunks than `have` covers yet.
    const end = Math.min(asked[0]! + asked[1]!, have.length)
    let first = have.nextSet(asked[0]!)
    while (first < end && served.has(first)) first = have.nextSet(served.nextClear(first))
    if (first >= end) {
      asked.splice(0, 2)
      continue
    }
    const count = Math.min(end, nextMultiple(first, runChunks), first + most, have.nextClear(first), served.nextSet(first)) - first
    if (first + count >= end) asked.splice(0, 2)
    else {
      asked[0] = first + count
      asked[1] = end - first - count
    }
    return { firstChunk: first, count }
  }
  return undefined
}

/** Takes the oldest fresh range, and the runs that continue it. */
function takeFresh(neighbour: Neighbour, have: Bitfield, runChunks: number, endOf: FrameEnd, holdFrom: number): ChunkRange | undefined {
  const { served } = neighbour
  const limit = Math.min(neighbour.clearTo, holdFrom)
  let from = 0
  let to = 0
  let most = 0
  while (neighbour.hasFresh()) {
    const first = neighbour.fresh[neighbour.freshHead]!
    const end = first + neighbour.fresh[neighbour.freshHead + 1]!
    if (end > limit || (to > from && (first !== to || to >= most || to % runChunks !== 0))) break
    // No chunk is taken yet, so the frame begins with the first one of this range that the neighbour lacks.
    if (to === from) {
      for (from = first; from < end && (served.has(from) || !have.has(from));) from++
      to = from
      most = endOf(from)
    }
    const stop = Math.min(end, most)
    while (to < stop && !served.has(to) && have.has(to)) to++
    if (to < end) {
      neighbour.fresh[neighbour.freshHead] = to
      neighbour.fresh[neighbour.freshHead + 1] = end - to
      break
    }
    neighbour.freshHead += 2
  }
  neighbour.compactFresh()
  return to > from ? { firstChunk: from, count: to - from } : undefined
}

function takeScanned(neighbour: Neighbour, have: Bitfield, below: number, endOf: FrameEnd): ChunkRange | undefined {
  const { subscription, served } = neighbour
  if (subscription === undefined || subscription.mask === 0) return undefined
  const limit = Math.min(below, neighbour.clearTo)
  let chunk = neighbour.cursor
  while (chunk < limit) {
    chunk = have.nextSet(chunk)
    if (chunk >= limit) break
    const strideEnd = nextMultiple(chunk, subscription.runChunks)
    if (!covers(subscription, chunk)) {
      chunk = strideEnd
      continue
    }
    if (served.has(chunk)) {
      chunk = Math.min(strideEnd, served.nextClear(chunk))
      continue
    }
    const end = Math.min(limit, endOf(chunk), have.nextClear(chunk), served.nextSet(chunk))
    neighbour.cursor = end
    return { firstChunk: chunk, count: end - chunk }
  }
  neighbour.cursor = Math.max(neighbour.cursor, Math.min(chunk, limit))
  return undefined
}
