/** The choice on modelled networks. Rates are in MB/s, and bytes arrive in whole runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../lib/random.ts'
import type { WaySample } from './rate-window.ts'
import { FINDING_MS, WayChoice, type Finding } from './way-choice.ts'

const MB = 1e6
const RUN_BYTES = 128 * 1024
const STEP_MS = 50

/** The rates at one moment. */
interface Network {
  readonly origin: number
  readonly receiver: (k: number) => number
  readonly session: number
  readonly source?: number
  readonly limit?: number
}

interface Delivery {
  readonly megabytes?: number
  readonly receivers?: number
  readonly finding?: Finding | undefined
  readonly startAt?: number
  /** How often the receivers' progress becomes known, ms. */
  readonly reportMs?: number
  readonly sample?: Partial<WaySample>
}

const SWITCHED: Network = { origin: 6, receiver: () => 6, session: 5.8 }
const THIN: Network = { origin: 6, receiver: (k) => (k < 2 ? 3.3 : 0.6), session: 5.8 }

/** Runs a delivery to its end. Gives each choice as `way reason`, with the times at which they were made. */
function deliver(at: Network | ((ms: number) => Network), delivery: Delivery = {}) {
  const { megabytes = 64, receivers = 15, finding, startAt = 0, reportMs = STEP_MS } = delivery
  const totalBytes = megabytes * MB
  const rule = new WayChoice()
  rule.recall(finding)
  const have = new Array<number>(receivers).fill(0)
  const middle = (receivers - 1) >> 1
  const [choices, times]: [string[], number[]] = [[], []]
  let [sentBytes, sessionBytes, ms] = [0, 0, 0]
  let panel = new Map<string, number>()
  for (; have[middle]! < totalBytes - MB; ms += STEP_MS) {
    const network = typeof at === 'function' ? at(ms) : at
    const readableBytes = Math.min(totalBytes, ((network.source ?? Infinity) * MB * (ms + STEP_MS)) / 1000)
    const step = (rate: number): number => (rate * MB * STEP_MS) / 1000
    const { choice } = rule
    if (ms % reportMs === 0)
      panel = new Map(have.flatMap((bytes, k) => (bytes < totalBytes ? [[`n${k}`, bytes - (bytes % RUN_BYTES)] as const] : [])))
    const sample: WaySample = {
      ...{ receivers: panel.size, panel, haveBytes: panel.get(`n${middle}`)!, totalBytes, readableBytes, runBytes: RUN_BYTES },
      ...{
        sentBytes,
        acknowledgedBytes: sentBytes,
        sessionBytes,
        isSessionWaiting: false,
        limitBytesPerSec: (network.limit ?? Infinity) * MB,
      },
      ...{ areReportsFresh: reportMs === STEP_MS, areReceiversBusy: false, isOriginBusy: false },
    }
    rule.observe({ ...sample, ...delivery.sample }, startAt + ms)
    if (rule.choice !== choice) {
      choices.push(`${rule.choice.way} ${rule.choice.reason}`)
      times.push(ms)
    }
    const isSession = rule.choice.way === 'multicast' && network.session > 0
    if (isSession) sessionBytes += step(network.session)
    else sentBytes = Math.min(readableBytes < totalBytes ? readableBytes : Infinity, sentBytes + step(network.origin))
    for (const k of have.keys()) have[k] = Math.min(readableBytes, have[k]! + step(isSession ? network.session : network.receiver(k)))
  }
  return { choices, times, ms, finding: rule.finding }
}

const WON = ['multicast swarm-behind', 'multicast compared']

test('a switched network stays with the swarm, also if the origin has the slowest link or the fastest', () => {
  assert.deepEqual(deliver(SWITCHED).choices, [])
  assert.deepEqual(deliver({ origin: 1, receiver: () => 1, session: 1 }, { megabytes: 16 }).choices, [])
  assert.deepEqual(deliver({ ...SWITCHED, origin: 12 }).choices, [])
})

test('thin uplinks change to multicast within two seconds, and stay there', () => {
  const { choices, times } = deliver(THIN)
  assert.deepEqual(choices, WON)
  assert.ok(times[0]! <= 2000, `after ${times[0]} ms`)
})

test('thin uplinks change to multicast although the origin repeats, also with few receivers', () => {
  for (const receivers of [3, 4, 8, 15]) {
    const mesh: Network = { origin: 2.5, receiver: () => 0.25 + 2.5 / receivers, session: 2.4 }
    assert.deepEqual(deliver(mesh, { receivers, megabytes: 16 }).choices, WON, `${receivers} receivers`)
  }
})

test('an origin that fills every downlink itself stays with the swarm, and does not doubt a trial that has failed', () => {
  const strong: Network = { origin: 18, receiver: () => 2.5, session: 2.4 }
  assert.deepEqual(deliver(strong, { receivers: 8, megabytes: 32 }).choices, [])
  assert.deepEqual(deliver(strong, { receivers: 8, megabytes: 500 }).choices, ['multicast long-transfer', 'swarm compared'])
})

test('a fast origin whose room nobody uses stays with the swarm', () => {
  const network = (ms: number): Network => ({ origin: ms < 500 ? 12 : 2.5, receiver: () => 2.5, session: 2.4 })
  assert.deepEqual(deliver(network, { megabytes: 32 }).choices, [])
})

test('slow receivers beside quick ones are left to the swarm, even if they are the most', () => {
  const generations: Network = { origin: 5, receiver: (k) => (k < 9 ? 1.25 : 5), session: 1.2 }
  assert.deepEqual(deliver(generations, { megabytes: 16 }).choices, [])
})

test('a swarm that speeds up after its first second is judged by its later rate', () => {
  assert.deepEqual(deliver((ms) => (ms < 1300 ? THIN : SWITCHED)).choices, [])
  const { finding } = deliver((ms) => (ms < 1300 ? THIN : { ...THIN, receiver: () => 1.2 }))
  assert.ok(finding!.swarmBytesPerSec >= 1.2 * MB)
})

test('a swarm that stands still for a moment near its end is left alone', () => {
  assert.deepEqual(deliver((ms) => (ms > 9000 && ms < 10_500 ? { ...SWITCHED, origin: 0, receiver: () => 0 } : SWITCHED)).choices, [])
})

test('on slow links, receivers that wait for a few queued runs are left to the swarm', () => {
  const slow: Network = { origin: 0.22, receiver: () => 0.22, session: 0.22 }
  const queued = (ms: number): Network => (ms > 4000 && ms < 7000 ? { ...slow, receiver: () => 0 } : slow)
  assert.deepEqual(deliver(queued, { megabytes: 4 }).choices, [])
  assert.equal(deliver({ ...slow, receiver: () => 0.02 }, { megabytes: 4 }).choices[0], 'multicast swarm-behind')
})

test('a few thin or slow receivers are left to the swarm', () => {
  assert.deepEqual(deliver({ ...SWITCHED, receiver: (k) => (k % 4 === 0 ? 0.3 : 6) }).choices, [])
})

test("a shared medium shows in the origin's rate, which falls when the relays begin", () => {
  const { choices, times } = deliver((ms) => ({ origin: ms < 50 ? 6 : 0.4, receiver: () => 0.4, session: 5.8 }), { megabytes: 6 })
  assert.deepEqual(choices, ['multicast swarm-behind'])
  assert.ok(times[0]! <= 2000, `after ${times[0]} ms`)
})

test('a long transfer is worth a trial without any sign', () => {
  assert.deepEqual(deliver({ origin: 0.4, receiver: () => 0.4, session: 5.8 }).choices, ['multicast long-transfer', 'multicast compared'])
})

test('a trial that gains nothing ends, and is repeated neither for this content nor for the next', () => {
  const { choices, finding } = deliver(SWITCHED, { megabytes: 1000 })
  assert.deepEqual(choices, ['multicast long-transfer', 'swarm compared'])
  assert.deepEqual(deliver(SWITCHED, { megabytes: 1000, finding }).choices, ['swarm remembered'])
  assert.deepEqual(deliver(THIN, { finding }).choices, ['swarm remembered', ...WON])
})

test('a session that stalls in its first seconds stays', () => {
  assert.deepEqual(deliver((ms) => (ms > 2200 && ms < 4700 ? { ...THIN, session: 0.001 } : THIN)).choices, WON)
})

test('a failed trial is repeated for a long transfer whose swarm is far behind', () => {
  const finding = { swarmBytesPerSec: 0.6 * MB, sessionBytesPerSec: 0, at: 0 }
  assert.deepEqual(deliver(THIN, { finding }).choices, ['swarm remembered', 'multicast long-transfer', 'multicast compared'])
  assert.deepEqual(deliver(THIN, { finding, megabytes: 8 }).choices, ['swarm remembered'])
})

test('links that are faster than a session get no trial', () => {
  assert.deepEqual(deliver({ origin: 1000, receiver: () => 300, session: 100 }, { megabytes: 50_000 }).choices, [])
})

test('a content that is over before a session would pay stays with the swarm', () => {
  assert.deepEqual(deliver({ origin: 100, receiver: () => 10, session: 100 }, { megabytes: 10 }).choices, [])
})

test('a finding sends the next content to multicast at once, if that is large enough and the finding is not too old', () => {
  const { finding } = deliver({ origin: 100, receiver: () => 10, session: 100 }, { megabytes: 500 })
  const next = deliver(THIN, { finding })
  assert.deepEqual([next.choices[0], next.times[0]], ['multicast remembered', 0])
  assert.deepEqual(deliver(SWITCHED, { finding, megabytes: 2 }).choices, [])
  assert.deepEqual(deliver(SWITCHED, { finding, startAt: finding!.at + FINDING_MS + 1 }).choices, [])
})

test('contents that follow a finding do not prolong it', () => {
  const { finding } = deliver(THIN)
  assert.equal(deliver(THIN, { finding, startAt: 100_000 }).finding?.at, finding!.at)
})

test('a swarm at the rate limit gets no trial, and a session at the limit gives no finding', () => {
  const limited = { megabytes: 200, sample: { limitBytesPerSec: 2 * MB } }
  const swarm = (ms: number): Network => ({ origin: ms < 50 ? 20 : 2, receiver: () => 1.9, session: 2 })
  assert.deepEqual(deliver(swarm, limited).choices, [])
  const { choices, finding } = deliver({ origin: 2, receiver: () => 0.2, session: 2 }, limited)
  assert.deepEqual([choices, finding], [WON, undefined])
})

test('a content whose rate limit has changed leaves no finding', () => {
  const limitedUntil = (endMs: number) => deliver((ms) => ({ ...THIN, limit: ms < endMs ? 20 : Infinity }))
  assert.notEqual(limitedUntil(Infinity).finding, undefined)
  assert.deepEqual([limitedUntil(1000).choices, limitedUntil(1000).finding], [WON, undefined])
})

test('a slow source is no evidence, with a known length or without', () => {
  const network = (ms: number): Network => ({ ...SWITCHED, origin: ms < 50 ? 20 : 6, source: 0.5 })
  assert.deepEqual(deliver(network).choices, [])
  assert.deepEqual(deliver(network, { sample: { totalBytes: undefined } }).choices, [])
  assert.deepEqual(deliver({ ...THIN, source: 3 }).choices[0], 'multicast swarm-behind')
})

test('a session that waits for the source is not judged', () => {
  assert.deepEqual(deliver({ ...THIN, session: 0.5 }, { sample: { isSessionWaiting: true } }).choices, ['multicast swarm-behind'])
})

test('busy processors are no evidence, and do not hide thin uplinks', () => {
  const cold = (ms: number): Network => (ms < 3000 ? THIN : SWITCHED)
  assert.deepEqual(deliver(cold, { sample: { areReceiversBusy: true } }).choices, [])
  assert.deepEqual(deliver(THIN, { sample: { areReceiversBusy: true } }).choices, WON)
  const starved = (ms: number): Network => ({ origin: ms < 50 ? 20 : 1, receiver: () => 1, session: 1 })
  assert.deepEqual(deliver(starved, { megabytes: 50, sample: { isOriginBusy: true } }).choices, [])
  assert.deepEqual(deliver(starved, { megabytes: 50, sample: { areReceiversBusy: true } }).choices, [])
  assert.deepEqual(deliver(THIN, { sample: { isOriginBusy: true } }).choices, WON)
})

test('the rare announcements of older agents do not look like a stall', () => {
  assert.deepEqual(deliver(SWITCHED, { reportMs: 1000 }).choices, [])
  assert.deepEqual(deliver(THIN, { reportMs: 1000 }).choices, WON)
})

test('the way follows the network in both directions', () => {
  const network = (ms: number): Network => (ms < 2000 ? SWITCHED : ms < 6000 ? THIN : { ...SWITCHED, session: 0.5 })
  const { choices, times } = deliver(network, { megabytes: 100 })
  assert.deepEqual(choices.slice(1), ['multicast compared', 'swarm compared'])
  assert.ok(times[0]! > 2000 && times[2]! > 6000, times.join())
})

test('a session that brings nothing is tried ever more rarely', () => {
  const { choices, times } = deliver({ ...THIN, session: 0 }, { megabytes: 200 })
  assert.deepEqual(choices.slice(0, 2), ['multicast swarm-behind', 'swarm session-silent'])
  assert.ok(choices.length <= 8 && times[4]! - times[3]! > 3 * (times[2]! - times[1]!), times.join())
})

test('a very long session gives the swarm another trial', () => {
  const { choices } = deliver((ms) => (ms < 60_000 ? THIN : SWITCHED), { megabytes: 3620 })
  assert.deepEqual(choices.slice(0, 3), [...WON, 'swarm outdated'])
})

test('noisy rates that are about equal do not make the way swing', () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = new Random(`noise ${seed}`)
    let network = SWITCHED
    const noisy = (ms: number): Network => {
      const [swarm, session] = [4 + random.below(400) / 100, 4 + random.below(400) / 100]
      if (ms % 500 === 0) network = { origin: swarm, receiver: () => swarm, session }
      return network
    }
    const { choices } = deliver(noisy, { megabytes: 1000 })
    assert.ok(choices.length <= 6, `seed ${seed}: ${choices.join()}`)
  }
})
