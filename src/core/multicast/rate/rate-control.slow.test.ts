import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SessionRate } from './rate-control.ts'
import type { RateOptions } from './rate-options.ts'
import type { ReceiverReport } from '../packets/session-types.ts'
import { BottleneckWorld, type BottleneckOptions, type LinkOptions, type ReceiverOptions } from '../testing/bottleneck.ts'

/** 1 Gbit/s. */
const LINK = 125_000_000
const MB = 1_000_000
/** Switch buffers of 1 MB and of 20 ms. */
const BUFFERS = [MB, 2.5 * MB]

interface Bed {
  readonly world: BottleneckWorld
  readonly rate: SessionRate
}

function bedOf(options: Partial<RateOptions>, receivers: readonly ReceiverOptions[], changes: Partial<BottleneckOptions> = {}): Bed {
  const rate = new SessionRate(options, 0)
  const links: LinkOptions[] = [{ bytesPerSec: LINK, bufferBytes: MB }]
  return { rate, world: new BottleneckWorld(rate, { links, receivers, reportEveryMs: 20, ...changes }) }
}

const three = (one: ReceiverOptions = {}): ReceiverOptions[] => [one, one, one]

/** The share of the link's capacity that arrives at the first receiver in this time. */
function shareIn(world: BottleneckWorld, ms: number): number {
  return world.run(ms).session[0]! / (LINK * (ms / 1000))
}

function within(value: number, least: number, most: number, what: string): void {
  assert.ok(value >= least && value <= most, `${what}: ${value.toFixed(3)}, from ${least} to ${most}`)
}

test('a session that has the link to itself reaches the speed of the link within 200 ms, and stays there', () => {
  for (const bufferBytes of [100_000, ...BUFFERS]) {
    const { world } = bedOf({}, three(), { links: [{ bytesPerSec: LINK, bufferBytes }] })
    world.run(100)
    within(shareIn(world, 100), 0.75, 1.01, `the second 100 ms with a buffer of ${bufferBytes}`)
    world.run(800)
    within(shareIn(world, 3000), 0.85, 1.01, `from the first second on, with a buffer of ${bufferBytes}`)
  }
})

test('a slow link is full from the start, and stays so although reports are rare', () => {
  for (const bufferBytes of [128_000, 1.5 * MB]) {
    const { world, rate } = bedOf({}, three(), { links: [{ bytesPerSec: LINK / 20, bufferBytes }], reportEveryMs: 180 })
    within(20 * shareIn(world, 3000), 0.9, 1.01, `the first seconds with a buffer of ${bufferBytes}`)
    within(20 * shareIn(world, 7000), 0.93, 1.01, `later, with a buffer of ${bufferBytes}`)
    within((20 * rate.foundBytesPerSec!) / LINK, 0.9, 1.1, 'the rate that was found')
    assert.equal(rate.proactiveShare, 0)
  }
})

test('a link that doubles its rate is full again within two seconds, although reports are rare', () => {
  const link = { bytesPerSec: LINK / 40, bufferBytes: 128_000 }
  const { world } = bedOf({}, three(), { links: [link], reportEveryMs: 180 })
  world.run(3000)
  link.bytesPerSec *= 2
  world.run(2000)
  within(20 * shareIn(world, 1000), 0.85, 1.01, 'the third second')
})

test('a known rate is reached after one round, and spares a slow link the losses of the start', () => {
  const quick = bedOf({ knownBytesPerSec: LINK }, three())
  assert.equal(quick.rate.rateBytesPerSec, LINK / 2)
  within(shareIn(quick.world, 100), 0.8, 1.01, 'the first 100 ms')
  const sentPerArrived = (knownBytesPerSec: number): number => {
    const { world } = bedOf({ knownBytesPerSec }, three(), { links: [{ bytesPerSec: MB, bufferBytes: 64_000 }], reportEveryMs: 100 })
    const [arrived = 0] = world.run(1000).session
    return world.sentBytes / arrived
  }
  within(sentPerArrived(MB), 1, 1.1, 'sent with the rate known')
  within(sentPerArrived(0), 1.5, 10, 'sent without it')
})

test('an outdated known rate is corrected within half a second, and a limit takes precedence over a known rate', () => {
  for (const factor of [1 / 20, 20]) {
    const links = [{ bytesPerSec: LINK / 10, bufferBytes: 250_000 }]
    const { world, rate } = bedOf({ knownBytesPerSec: (factor * LINK) / 10 }, three(), { links })
    world.run(500)
    world.sentBytes = 0
    within(10 * shareIn(world, 1000), 0.9, 1.01, `arrived after ${factor} times the rate`)
    within((10 * world.sentBytes) / LINK, 0.9, 1.05, 'sent')
    within((10 * rate.foundBytesPerSec!) / LINK, 0.9, 1.1, 'the rate that was found')
  }
  assert.equal(new SessionRate({ knownBytesPerSec: LINK, mostBytesPerSec: MB }, 0).rateBytesPerSec, MB)
})

test('neither a limit nor a slow source counts as the rate of the path', () => {
  const limited = bedOf({}, three())
  limited.rate.limit(5 * MB, 0)
  const trickling = bedOf({ knownBytesPerSec: LINK }, three(), { sendsBytesPerSec: MB })
  for (const { world, rate } of [limited, trickling]) {
    world.run(2000)
    assert.equal(rate.foundBytesPerSec, undefined)
  }
})

test('a session that starts with a rate found on an empty link still leaves half of the link to a CUBIC flow', () => {
  for (const bufferBytes of BUFFERS) {
    const links = [{ bytesPerSec: LINK, bufferBytes, hasTcp: true }]
    const { world } = bedOf({ knownBytesPerSec: LINK }, three(), { links, reportEveryMs: 50 })
    world.warmUp(1000)
    const { session, tcp } = world.run(15_000)
    within(session[0]! / (session[0]! + tcp[0]!), 0.35, 0.65, `share with a buffer of ${bufferBytes}`)
  }
})

test('the known capacity of the link is not exceeded', () => {
  const { world, rate } = bedOf({ mostBytesPerSec: LINK, initialBytesPerSec: 60 * MB }, three())
  let most = 0
  world.run(1000, () => (most = Math.max(most, rate.rateBytesPerSec)))
  assert.equal(most, LINK)
  within(shareIn(world, 1000), 0.95, 1.01, 'the second second')
})

test('a limit applies as soon as it is set, and the rate recovers once it is lifted', () => {
  const { world, rate } = bedOf({ mostBytesPerSec: LINK }, three())
  world.run(1000)
  rate.limit(5 * MB, 1000)
  let most = 0
  world.run(1000, () => (most = Math.max(most, rate.rateBytesPerSec)))
  assert.equal(most, 5 * MB)
  rate.limit(Infinity, 2000)
  world.run(5000)
  within(shareIn(world, 1000), 0.5, 1.01, 'some seconds after the limit')
})

test('when a low limit ends, the rate is back within a second, also if the session began under it', () => {
  for (const freeMs of [0, 1000]) {
    const { world, rate } = bedOf({ mostBytesPerSec: LINK }, three())
    world.run(freeMs)
    rate.limit(LINK / 20, freeMs)
    world.run(1000)
    rate.limit(Infinity, freeMs + 1000)
    world.run(500)
    within(shareIn(world, 500), 0.8, 1.01, `free for ${freeMs} ms before`)
  }
})

test('a limit lowers a fixed rate for as long as it is set, and never raises it', () => {
  const rate = new SessionRate({ mode: 'fixed', initialBytesPerSec: 10 * MB, mostBytesPerSec: 10 * MB }, 0)
  const rates = [2 * MB, 20 * MB, 1 * MB, Infinity].map((limit, now) => {
    rate.limit(limit, now)
    return rate.rateBytesPerSec
  })
  assert.deepEqual(rates, [2 * MB, 10 * MB, 1 * MB, 10 * MB])
})

test('in fair mode, a session leaves about half of the link to a CUBIC flow that was there first', () => {
  for (const bufferBytes of BUFFERS) {
    for (const warmUpMs of [1000, 4000]) {
      const links = [{ bytesPerSec: LINK, bufferBytes, hasTcp: true }]
      const { world } = bedOf({}, three(), { links, reportEveryMs: 50 })
      world.warmUp(warmUpMs)
      const { session, tcp } = world.run(15_000)
      within(session[0]! / (session[0]! + tcp[0]!), 0.35, 0.65, `share with a buffer of ${bufferBytes}, ${warmUpMs} ms after the flow`)
    }
  }
})

test('a session that already fills the link makes room for a new CUBIC flow', () => {
  for (const bufferBytes of BUFFERS) {
    const links = [{ bytesPerSec: LINK, bufferBytes, hasTcp: true }]
    const { world } = bedOf({ initialBytesPerSec: 0.9 * LINK }, three(), { links, reportEveryMs: 50 })
    world.run(5000)
    const { session, tcp } = world.run(15_000)
    within(session[0]! / (session[0]! + tcp[0]!), 0.35, 0.65, `share with a buffer of ${bufferBytes}`)
  }
})

test('a flow that keeps a short queue without loss gets at least a third of the link, and the rate recovers when it ends', () => {
  const linkBytesPerSec = 6 * MB
  const rate = new SessionRate({}, 0)
  let [now, queuedBytes] = [0, 0]
  /** The other flow always has `otherBytes` in the sender's own queue, beside up to 100 kB of the session. Returns the session's share. */
  const share = (ms: number, otherBytes: number): number => {
    let arrived = 0
    for (const until = now + ms; now < until;) {
      let bytes = 0
      for (let step = 0; step < 25; step++, now++) {
        const taken = Math.min(rate.rateBytesPerSec / 1000, 100_000 - queuedBytes)
        if (taken < rate.rateBytesPerSec / 1000) rate.blocked(now)
        rate.sent(taken, now)
        queuedBytes += taken
        const out = Math.min(queuedBytes, ((linkBytesPerSec / 1000) * queuedBytes) / (queuedBytes + otherBytes))
        queuedBytes -= out
        bytes += out
      }
      const queueMs = (1000 * (queuedBytes + otherBytes)) / linkBytesPerSec
      const counts = { receivedPackets: Math.round(bytes / 1500), lostPackets: 0, lossBursts: 0, overrunPackets: 0 }
      rate.report({ receiver: 0, ...counts, queueMs, receivedBytesPerSec: (0.97 * bytes) / 0.025, rttMs: 0.2 + queueMs }, now)
      arrived += bytes
    }
    return (1000 * arrived) / ms / linkBytesPerSec
  }
  within(share(2000, 0), 0.9, 1, 'alone')
  share(1500, 20_000)
  within(share(10_000, 20_000), 0.35, 0.67, 'beside the flow')
  share(500, 0)
  within(share(1000, 0), 0.9, 1, 'alone again')
})

test('in scavenger mode, a session leaves the link to a CUBIC flow, and takes the link when it is alone', () => {
  for (const bufferBytes of BUFFERS) {
    const links = [{ bytesPerSec: LINK, bufferBytes, hasTcp: true }]
    const { world } = bedOf({ mode: 'scavenger' }, three(), { links, reportEveryMs: 50 })
    world.warmUp(4000)
    const { session, tcp } = world.run(15_000)
    within(session[0]! / (session[0]! + tcp[0]!), 0, 0.1, `share with a buffer of ${bufferBytes}`)
    const alone = bedOf({ mode: 'scavenger' }, three(), { links: [{ bytesPerSec: LINK, bufferBytes }] })
    alone.world.run(10_000)
    within(shareIn(alone.world, 3000), 0.6, 1.01, `alone with a buffer of ${bufferBytes}`)
  }
})

test('random loss of 2 % costs at most 15 % of the rate from the first second on, and is covered by proactive parity', () => {
  const { world } = bedOf({}, three())
  world.run(500)
  const clean = shareIn(world, 4000)
  for (const loss of [0.02, 0.1]) {
    const lossy = bedOf({}, three({ loss: () => loss }))
    lossy.world.run(500)
    within(shareIn(lossy.world, 4000) / (1 - loss) / clean, 0.85, 1.05, `rate at ${loss}`)
    within(lossy.rate.proactiveShare, 0.7 * loss, 1.5 * loss, 'parity ahead')
  }
})

test('when random loss begins in mid-transfer, it is recognised as random and the cut of the rate is undone', () => {
  const { world, rate } = bedOf({ mostBytesPerSec: 0.9 * LINK }, three({ loss: (now) => (now > 500 ? 0.02 : 0) }))
  world.run(500)
  within(shareIn(world, 2500), 0.85 * 0.9 * 0.98, 0.9, 'rate')
  assert.ok(rate.status().trialsUndone > 0)
})

test('when random loss comes in bursts, the session keeps most of its rate', () => {
  // Every 300 ms, all packets are lost for half a millisecond (about 40 packets) or for 6 ms (about 450).
  for (const [burstMs, least] of [
    [0.5, 0.9],
    [6, 0.6],
  ] as const) {
    let at = 0
    const loss = (now: number): number => {
      if (now >= at + burstMs) at += 300
      return now >= at ? 1 : 0
    }
    const { world } = bedOf({ mostBytesPerSec: 0.9 * LINK }, three({ loss }))
    world.run(500)
    within(shareIn(world, 4000), least * 0.9, 0.9, `rate with bursts of ${burstMs} ms`)
  }
})

test("when a receiver's clock jitters by milliseconds, random loss is still not mistaken for congestion", () => {
  const { world } = bedOf({}, three({ loss: () => 0.02, jitterMs: 15 }))
  world.run(500)
  within(shareIn(world, 4000), 0.8, 1.01, 'rate')
})

test("when a receiver's socket overflows, the rate is held at that receiver's reading speed and not cut as for congestion", () => {
  const { world, rate } = bedOf({}, [{}, {}, { readsBytesPerSec: 0.6 * LINK }])
  world.run(500)
  within(shareIn(world, 3000), 0.5, 0.65, 'rate')
  assert.deepEqual(world.slow, [])
  assert.ok(rate.status().overrunCuts > 0)
})

test('a receiver with a tenth of the speed of the others is soon reported as slow, and hardly slows them down', () => {
  const links = [
    { bytesPerSec: LINK, bufferBytes: MB },
    { bytesPerSec: LINK / 10, bufferBytes: MB },
  ]
  const alone = bedOf({}, three())
  for (const receivers of [
    [{}, {}, { link: 1 }],
    [{}, { link: 1 }],
  ]) {
    const { world } = bedOf({}, receivers, { links })
    const share = shareIn(world, 1000)
    assert.deepEqual(world.slow, [receivers.length - 1])
    within(share / shareIn(bedOf({}, three()).world, 1000), 0.9, 1.2, 'of the rate without it')
  }
  within(shareIn(alone.world, 1000), 0.7, 1, 'without it')
  assert.deepEqual(alone.world.slow, [])
})

test('a receiver that reads slowly, or whose link degrades in mid-transfer, is also reported as slow', () => {
  const { world } = bedOf({}, [{}, {}, {}, { readsBytesPerSec: LINK / 10 }])
  world.run(1500)
  assert.deepEqual(world.slow, [3])
  const late = bedOf({}, [{}, {}, { loss: (now) => (now > 1000 ? 0.9 : 0) }])
  late.world.run(1000)
  assert.deepEqual(late.world.slow, [])
  within(shareIn(late.world, 1500), 0.75, 1.01, 'rate')
  assert.deepEqual(late.world.slow, [2])
})

test('the session waits for a receiver at 60 % of the speed, and reports nobody as slow when all have a bad link', () => {
  const links = [
    { bytesPerSec: LINK, bufferBytes: MB },
    { bytesPerSec: 0.6 * LINK, bufferBytes: MB },
  ]
  const { world } = bedOf({}, [{}, {}, { link: 1 }], { links })
  world.run(1000)
  within(shareIn(world, 3000), 0.5, 0.62, 'rate')
  assert.deepEqual(world.slow, [])
  const half = bedOf({}, three({ loss: () => 0.5 }))
  half.world.run(2000)
  assert.deepEqual(half.world.slow, [])
})

test('when the sender cannot keep up with its rate, the rate stops growing', () => {
  const { world, rate } = bedOf({}, three(), { sendsBytesPerSec: 60 * MB })
  world.run(3000)
  within(rate.rateBytesPerSec, 60 * MB, 160 * MB, 'rate')
})

test('when no receiver reports, the rate falls to almost nothing, and it recovers when reports return', () => {
  for (const mode of ['fair', 'fixed'] as const) {
    const { world, rate } = bedOf({ mode }, three({ isSilent: (now) => now > 500 && now < 9500 }))
    world.run(500)
    world.sentBytes = 0
    world.run(9000)
    within(world.sentBytes, 0, 200 * MB, 'bytes into the void')
    within(rate.rateBytesPerSec, 0, 40_000, 'rate')
    world.run(1000)
    within(rate.rateBytesPerSec, 9 * MB, 2 * LINK, 'rate when somebody is there again')
  }
})

test("a session that never gets a report sends only about one second's worth of its initial rate", () => {
  const { world } = bedOf({}, three({ isSilent: () => true }))
  world.run(60_000)
  within(world.sentBytes, 5 * MB, 13 * MB, 'bytes')
})

test('reports from receivers beyond mostReceivers are counted, but do not change the rate', () => {
  const rate = new SessionRate({ mostReceivers: 2 }, 0)
  const report = {
    receivedPackets: 100,
    lostPackets: 50,
    lossBursts: 50,
    overrunPackets: 0,
    queueMs: 30,
    receivedBytesPerSec: MB,
    rttMs: 1,
  }
  const of = (receiver: number, lostPackets: number): ReceiverReport => ({ ...report, receiver, lostPackets, queueMs: 0 })
  rate.report(of(1, 0), 1)
  rate.report(of(2, 0), 1)
  const before = rate.rateBytesPerSec
  rate.report({ ...report, receiver: 3 }, 100)
  assert.equal(rate.rateBytesPerSec, before)
  assert.equal(rate.status().reportsUnread, 1)
})

test('proactive parity follows the loss of the median receiver, and is off below a loss of a thousandth', () => {
  const rate = new SessionRate({}, 0)
  const losses = [0, 0.0005, 0.0005, 0.3, 0]
  const told = (scale: number, from: number): void => {
    for (let at = from; at < from + 1000; at += 50) {
      for (const [receiver, loss] of losses.entries()) {
        const lostPackets = Math.round(10_000 * Math.min(0.3, loss * scale))
        const receivedPackets = 10_000 - lostPackets
        rate.report(
          {
            receiver,
            receivedPackets,
            lostPackets,
            lossBursts: lostPackets,
            overrunPackets: 0,
            queueMs: 0,
            receivedBytesPerSec: MB,
            rttMs: 1,
          },
          at,
        )
      }
    }
  }
  told(1, 0)
  assert.equal(rate.proactiveShare, 0)
  told(40, 1000)
  within(rate.proactiveShare, 0.018, 0.022, 'share')
})

test('a queue on the path to only one of several receivers neither ends the start phase nor delays it for ever', () => {
  const startOf = (queued: number, untilMs: number): number => {
    const rate = new SessionRate({ initialBytesPerSec: 10_000_000 }, 0)
    for (let now = 25; now <= untilMs; now += 25) {
      const bytes = (rate.rateBytesPerSec * 25) / 1000
      rate.sent(bytes, now)
      for (let receiver = 0; receiver < 4; receiver++) {
        const packets = Math.round(bytes / 1500)
        rate.report(
          {
            receiver,
            receivedPackets: packets,
            lostPackets: 0,
            lossBursts: 0,
            overrunPackets: 0,
            queueMs: receiver < queued ? 40 : 0,
            receivedBytesPerSec: rate.rateBytesPerSec,
            rttMs: 0.5,
          },
          now,
        )
      }
    }
    return rate.rateBytesPerSec
  }
  assert.ok(startOf(1, 200) >= 80_000_000, 'one of four')
  assert.ok(startOf(3, 200) < 20_000_000, 'most of them')
  assert.ok(startOf(1, 2000) <= startOf(1, 500), 'one of four that loses nothing: the start ends in the end')
})

test("when another flow fills only one receiver's port, fair mode does not keep yielding for ever", () => {
  const rate = new SessionRate({ initialBytesPerSec: 2 * MB, mostBytesPerSec: 2 * MB }, 0)
  for (let now = 100; now < 30_000; now += 100) {
    const receivedBytesPerSec = rate.rateBytesPerSec
    rate.sent(receivedBytesPerSec / 10, now)
    const clean = { receivedBytesPerSec, receivedPackets: 100, lostPackets: 0, lossBursts: 0, overrunPackets: 0, rttMs: 1 }
    for (const receiver of [0, 1, 2]) rate.report({ ...clean, receiver, queueMs: receiver === 2 ? 40 : 0 }, now)
  }
  assert.ok(rate.status().isCompetitive && rate.rateBytesPerSec > MB, `${rate.rateBytesPerSec} bytes/s`)
})
