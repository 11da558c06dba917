/**
 * The tests model links and services on one line. Each flow has a window that grows in every round trip, and shrinks when the queue
 * overflows.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { READ_EVERY_MS } from './delay-control.ts'
import { LineShare } from './line-share.ts'

/** Bytes per ms. */
const RATE = 1250
const TRIP_MS = 10
const PACKET_BYTES = 1448

/**
 * Simulates two minutes and measures the second. Returns the shares of the line that the links and the services got, and the share of the
 * time in which the first link yielded.
 */
function sharesOf(links: number, services: number, { isSteered = true, bufferMs = 80 } = {}) {
  const flows = Array.from({ length: links + services }, (_, index) => ({
    line: index < links && isSteered ? new LineShare() : undefined,
    windowBytes: (RATE * bufferMs) / (links + services),
    arrivedBytes: 0,
  }))
  const shares = { own: 0, service: 0, yielding: 0 }
  let queuedBytes = 0
  for (let now = 0; now < 120_000; now++) {
    const rttMs = TRIP_MS + queuedBytes / RATE
    const rates = flows.map(({ line, windowBytes }) => Math.min(windowBytes / rttMs, (line?.bytesPerSec ?? Infinity) / 1000))
    const offered = rates.reduce((a, b) => a + b)
    const passed = Math.min(RATE, queuedBytes + offered)
    queuedBytes += offered - passed
    for (const [index, flow] of flows.entries()) {
      flow.arrivedBytes += (passed * rates[index]!) / offered
      if (now >= 60_000) shares[index < links ? 'own' : 'service'] += (passed * rates[index]!) / offered / RATE / 60_000
      // TCP's window grows only while it is the limit.
      if (rates[index] === flow.windowBytes / rttMs) flow.windowBytes += PACKET_BYTES / 2 / rttMs
      if (queuedBytes > bufferMs * RATE) flow.windowBytes *= 0.7
      const reading = { arrivedBytes: flow.arrivedBytes, waitMs: Infinity, tcp: { rttMs, minRttMs: TRIP_MS, lostPackets: 0 } }
      if (now % READ_EVERY_MS === 0 && flow.line?.idleMs(now) === 0) flow.line.measured(reading, now)
    }
    if (now >= 60_000 && flows[0]!.line?.isYielding) shares.yielding += 1 / 60_000
    queuedBytes = Math.min(queuedBytes, bufferMs * RATE - 2 * RATE * Number(queuedBytes > bufferMs * RATE))
  }
  return shares
}

test('links that have the line to themselves keep it full', () => {
  for (const links of [1, 2, 8]) assert.ok(sharesOf(links, 0).own > 0.97, `${links} links`)
})

test('a service gets about as much beside several links as beside one connection', () => {
  assert.ok(sharesOf(8, 1, { isSteered: false }).service < 0.15)
  for (const links of [2, 4, 8]) {
    const { own, service } = sharesOf(links, 1)
    assert.ok(service > 0.35 && own > 0.25, `${links} links get ${own}, and the service ${service}`)
  }
})

test('a link reports other traffic beside a service, but not while its own long queue drains', () => {
  assert.ok(sharesOf(4, 1).yielding > 0.4)
  for (const bufferMs of [80, 300, 1000]) assert.equal(sharesOf(4, 0, { bufferMs }).yielding, 0, `${bufferMs} ms`)
})

test('a path without a standing queue gets no limit, and is read only before each trial', () => {
  const line = new LineShare()
  let readings = 0
  for (let now = 0; now < 80_000; now += line.idleMs(now) || READ_EVERY_MS) {
    if (line.idleMs(now) > 0) continue
    line.measured(
      { arrivedBytes: 1000 * now, waitMs: 90, tcp: { rttMs: ++readings % 5 === 0 ? 21 : 90, minRttMs: 20, lostPackets: 0 } },
      now,
    )
    assert.equal(line.bytesPerSec, Infinity)
  }
  assert.ok(readings > 100 && readings < 200, String(readings))
})

test('a clock that is set back ends a trial', () => {
  const line = new LineShare()
  const read = (now: number): void =>
    line.measured({ arrivedBytes: 1000 * now, waitMs: 90, tcp: { rttMs: 90, minRttMs: 1, lostPackets: 0 } }, now)
  for (let now = 86_500; now < 92_000; now += READ_EVERY_MS) read(now)
  assert.ok(line.isYielding)
  read(1000)
  assert.equal(line.bytesPerSec, Infinity)
})
