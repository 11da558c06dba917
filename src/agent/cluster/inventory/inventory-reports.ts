/** The call by which a member tells a seed the releases that it runs, and its time. The inventory has them once the member is off. */
import { z } from 'zod'
import { isDeepStrictEqual } from 'node:util'
import { formatOffset } from '../../../core/lib/quantities.ts'
import { fail } from '../../../system/errors.ts'
import { AGAIN, retry } from '../../../system/retry.ts'
import { pause } from '../../../system/waiting.ts'
import { nothing, time } from '../calls/call-fields.ts'
import { nodeCall } from '../calls/node-call.ts'
import type { Node } from '../node/node.ts'
import { entryOf, subjectOf } from './inventory-records.ts'

type Parts = Pick<Node, 'calls' | 'records' | 'clock' | 'log' | 'closing'>

const MAX_DESTINATIONS = 64
const MAX_DEST_CHARACTERS = 512
/** A clock that differs from the seed's by more than this counts as wrong. */
const WRONG_CLOCK_MS = 5 * 60_000
/** Members that start or switch together report at random times within this span. */
const SPREAD_MS = 3000
const CALL_TIMEOUT_MS = 15_000
const BACKOFF = { firstMs: 5000, maxMs: 600_000 }

/** An empty content id means that the destination has no release. */
const inUse = z.record(z.string().max(MAX_DEST_CHARACTERS), z.string().max(64))
const INVENTORY_REPORT = nodeCall('inventory.report', z.object({ clockMs: time, releases: z.optional(inUse) }), nothing)

/** Answers the reports, on a seed. */
export function serveReports(parts: Parts): void {
  const { calls, records, clock, log } = parts
  calls.handle(INVENTORY_REPORT, async ({ clockMs, releases: told }, { name }) => {
    if (!calls.self.isSeed) throw fail('not-a-seed', { name: calls.selfName })
    const subject = subjectOf(name)
    const aheadMs = Math.round(clockMs - clock.now())
    const wrongMs = Math.abs(aheadMs) > WRONG_CLOCK_MS ? aheadMs : undefined
    const before = entryOf(records.held(subject) ?? (await records.read(subject)).records)
    const releases = Object.fromEntries(Object.entries({ ...before.releases, ...told }).slice(-MAX_DESTINATIONS))
    const isSameClock = Math.abs((wrongMs ?? 0) - (before.clockAheadMs ?? 0)) < WRONG_CLOCK_MS
    if (!isSameClock && wrongMs !== undefined)
      log.warn({ logCode: 'member-clock-wrong', member: name, offset: formatOffset(wrongMs) }, "a member's clock differs from this seed's")
    const changes = [
      ...(isSameClock ? [] : [{ key: 'clock', value: wrongMs }]),
      ...(isDeepStrictEqual(releases, before.releases ?? {}) ? [] : [{ key: 'releases', value: releases }]),
    ]
    if (changes.length > 0) await records.write(subject, changes)
    return {}
  })
}

/** Returns a function that reports soon, and repeats the report until a seed has taken it. */
export function reporterOf({ calls, clock, closing }: Parts, releasesInUse: () => Promise<Record<string, string>>): () => void {
  let [isWanted, isRunning] = [false, false]
  const report = async (): Promise<unknown> => {
    isWanted = false
    const found = Object.entries(await releasesInUse()).filter(([dest]) => dest.length <= MAX_DEST_CHARACTERS)
    // The doctor compares the clocks of ordinary members, so one without releases has nothing to tell.
    if (found.length === 0 && calls.self.outbound === undefined) return undefined
    const seeds = calls.seeds().filter(({ name }) => calls.isAgent(name))
    const seed = seeds.find(({ name }) => name === calls.self.outbound?.seed) ?? seeds[Math.floor(Math.random() * seeds.length)]
    const params = { clockMs: clock.now(), releases: Object.fromEntries(found.slice(-MAX_DESTINATIONS)) }
    return seed === undefined ? AGAIN : calls.call(seed, INVENTORY_REPORT, params, { timeoutMs: CALL_TIMEOUT_MS, signal: closing })
  }
  const run = async (): Promise<void> => {
    isRunning = true
    while (isWanted && !closing.aborted) {
      await pause(clock, SPREAD_MS * Math.random(), closing)
      await retry(clock, BACKOFF, closing, () => report().catch(() => AGAIN))
    }
    isRunning = false
  }
  return () => {
    isWanted = true
    if (!isRunning) void run()
  }
}
