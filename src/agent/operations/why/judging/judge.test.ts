/** Each cause from evidence that shows it, and no cause from evidence that only resembles it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail, serialiseError } from '../../../../system/errors.ts'
import type { LaneFacts, LinkFacts, SourceFacts, TcpFacts } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import { RECORDED_MULTICAST } from '../testing/recorded-multicast.ts'
import { RECORDED_RUNS } from '../testing/recorded-runs.ts'
import { BYTES, MS, sampleDelivery, sampleEvidence, sampleMember } from '../testing/sample-evidence.ts'
import type { Evidence, Witness } from './evidence.ts'
import { judge } from './judge.ts'

const FAST = { busyMs: MS / 20 }
const STARVED = { cpu: { runMs: 500, queuedMs: 100, throttledMs: 9000 } }
const BUSY = { cpu: { runMs: 500, queuedMs: 5000, throttledMs: 0 } }
const CROWDED = { cpu: { runMs: 500, queuedMs: 8000, throttledMs: 0 } }
const SLEEPLESS = { cpu: { runMs: 500, queuedMs: 9400, throttledMs: 0 } }
const { endedAt: _endedAt, ...RUNNING } = sampleDelivery({ state: 'running' })

function withLinks(evidence: Evidence, change: (from: string, to: string) => Partial<LinkFacts> | false): Evidence {
  const witnesses = evidence.witnesses.map((one) => ({
    ...one,
    links: one.links.map((link) => ({ ...link, ...change(one.name, link.peer) })),
  }))
  return { ...evidence, witnesses }
}

function withDelivery(more: Partial<DeliveryInfo>): Evidence {
  return sampleEvidence({}, { delivery: sampleDelivery(more) })
}

function without(evidence: Evidence, member: string): Evidence {
  return { ...evidence, witnesses: evidence.witnesses.filter(({ name }) => name !== member), gaps: [{ member, reason: 'silent' }] }
}

function tcp(resentShare: number, rttMs = 1, minRttMs = 0.1): Pick<LinkFacts, 'tcp'> {
  return { tcp: { packets: 20_000, resentPackets: 20_000 * resentShare, busyMs: MS, minRttMs, rttMs } }
}

/** Only the links to `c` are slow. */
function slowToC(changes: Parameters<typeof sampleEvidence>[0] = {}, more: Partial<Evidence> = {}): Evidence {
  return withLinks(sampleEvidence(changes, more), (_, to) => to !== 'c' && FAST)
}

/** `c` shares a subnet with `d` of the zone `west`; the others are in `east`. */
function twoSites(zoneOfC: string, s: Partial<Witness> = {}): Evidence {
  const places = [
    ...sampleEvidence().places.slice(0, 3),
    { name: 'c', address: '10.0.1.1', zone: '' },
    { name: 'd', address: '10.0.1.2', zone: 'west' },
  ]
  return slowToC({ s: { zone: 'east', ...s }, a: { zone: 'east' }, b: { zone: 'east' }, c: { zone: zoneOfC } }, { places })
}

/** `s` sends only to `a`, slowly, and `a` passes it on quickly. The arguments are the round trips of that link, and of those from `a`. */
function onePartner(rttMs: number, onwardRttMs: number, changes: Parameters<typeof sampleEvidence>[0] = {}): Evidence {
  const asked = 'b' in changes ? 'a' : 'c'
  const unused = { sentBytes: 0, busyMs: 0, tcp: undefined as never }
  return withLinks(sampleEvidence(changes, { subject: { kind: 'member', name: asked } }), (from, to) => {
    if (from === 's') return to === 'a' ? { sentBytes: BYTES, ...tcp(0, rttMs) } : unused
    return to === 's' || to === 'a' ? unused : { ...FAST, ...tcp(0, from === 'a' ? onwardRttMs : 1) }
  })
}

/** Only the kernel sees that the links were mostly idle, because the agents acknowledge late. */
const ACKNOWLEDGED_LATE = { tcp: { ...tcp(0).tcp!, ...FAST } }
/** `c` waited for a late run as long again. */
const PAUSED = { receivingMs: 2.2 * MS, activeMs: 2.2 * MS, pausedMs: 1.2 * MS }
const limit = (kind: Witness['limits'][number]['kind'], ms = MS) => ({ limits: [{ kind, bytesPerSec: 10e6, ms }] })
const reading = (readMs: number, waitMs: number, openMs = 10) => ({ source: { bytes: BYTES, readMs, openMs, waitMs } })
const byMulticast = (repairPackets: number) => ({ s: { multicast: { packets: 70_000, repairPackets } }, c: { multicastBytes: BYTES } })
const ONE_ZONE = Object.fromEntries(['s', 'a', 'b', 'c'].map((name) => [name, { zone: 'east' }]))
const DIED = sampleMember('d', {
  status: 'unreachable',
  receivedBytes: 0,
  durationMs: 0,
  error: serialiseError(fail('member-unreachable', { address: 'd', reason: 'it is dead' })),
})
const ROLLOUT = { batches: ['1'], maxFailed: '0', begun: 1 } as unknown as NonNullable<DeliveryInfo['rollout']>

/** Lanes that ran for these shares of the time. */
function lanes(shares: readonly number[], more: Partial<LaneFacts> = {}): Pick<Witness, 'lanes'> {
  return { lanes: { threads: 8, cores: 16, times: shares.map((share) => ({ runMs: share * MS, queuedMs: 0 })), obstacles: [], ...more } }
}

/** 10 GB between agents that could have lanes. `c` got most of it from `s`. */
function large(changes: Readonly<Record<string, Partial<Witness>>>): Evidence {
  const common = { ...lanes([]), receivedBytes: 100 * BYTES, sentBytes: 0 }
  const all = Object.fromEntries(['s', 'a', 'b', 'c'].map((name) => [name, { ...common, ...changes[name] }]))
  const evidence = sampleEvidence(all, { delivery: sampleDelivery({ totalBytes: 100 * BYTES }) })
  return withLinks(evidence, (from, to) => from === 'c' && to === 's' && { receivedBytes: 90 * BYTES })
}

/** Each link has carried 400 MB. The one from `s` to `c` has a round trip of 80 ms. */
function longPath(more: Partial<TcpFacts>, sentBytes = 4 * BYTES, c: Partial<Witness> = {}): Evidence {
  const far = { tcp: { ...tcp(0, 82, 80).tcp!, ...more } }
  return withLinks(sampleEvidence({ c }), (from, to) => to !== 's' && { sentBytes, ...(from === 's' && to === 'c' && far) })
}

/** Multicast at 80 Mbit/s. The arguments are the interfaces of `s` and `c`, in Mbit/s. */
function onInterfaces(ofOrigin: number, ofReceiver: number): Evidence {
  const { s, c } = byMulticast(0)
  const changes = { s: { ...s, interfaceBytesPerSec: ofOrigin * 125_000 }, c: { ...c, interfaceBytesPerSec: ofReceiver * 125_000 } }
  return withLinks(sampleEvidence(changes), () => FAST)
}

const ONE_CORE = { cpu: { runMs: 0.9 * MS, queuedMs: 0, throttledMs: 0 } }
const read = (more: Partial<SourceFacts>, waitMs = 0) => ({ source: { ...reading(MS, waitMs).source, ...more } })

const yielded = (share: number, bytesPerSec = 2e6) => ({ yielded: [{ to: 'traffic' as const, ms: share * MS, bytesPerSec }] })

/** The evidence, and the cause with its member. */
const CASES: Record<string, [Evidence, string]> = {
  'links that are alike and full': [sampleEvidence(), 'nothing'],
  'links that are mostly idle': [withLinks(sampleEvidence(), () => FAST), 'unknown'],
  "the delivery's rate": [sampleEvidence({ s: limit('delivery') }), 'rate-limit'],
  "the origin's upload rate": [sampleEvidence({ s: limit('upload') }), 'rate-limit s'],
  "a relay's upload rate": [sampleEvidence({ a: limit('upload') }), 'rate-limit a'],
  'a download rate, which makes the link look slow': [slowToC({ c: limit('download') }), 'rate-limit c'],
  'a download rate, which makes the source look slow': [
    sampleEvidence({ s: { ...limit('download'), ...reading(MS, MS) } }),
    'rate-limit s',
  ],
  'the rate of multicast': [sampleEvidence({ ...byMulticast(0), s: limit('multicast') }), 'rate-limit s'],
  'an offsite rate, which makes the link look slow': [slowToC({ a: { offsiteLimits: limit('offsite-download').limits } }), 'rate-limit a'],
  'a limit that was not reached': [sampleEvidence({ s: limit('upload', MS / 4) }), 'nothing'],
  "the receiver's own upload rate": [sampleEvidence({ c: limit('upload') }), 'nothing'],
  'a stopped agent, which makes the link look slow': [slowToC({ c: { frozenMs: 0.8 * MS } }), 'cpu c'],
  'a receiver that yields, which makes its link look slow': [slowToC({ c: yielded(0.9) }), 'yielding c'],
  'a reader that yields, which makes the source look slow': [sampleEvidence({ s: { ...yielded(0.9), ...reading(MS, MS) } }), 'yielding s'],
  'several members that yield, of which one sees the traffic': [slowToC({ s: yielded(1, 0), c: yielded(0.8) }), 'yielding c'],
  'yielding for a third of the time, and a link that looks slow': [slowToC({ s: yielded(0.3) }), 'yielding s'],
  'yielding for a third of the time, and a slow disk': [slowToC({ c: { ...yielded(0.3), diskMs: 0.8 * MS } }), 'disk c'],
  'yielding for a moment, and a slow link': [slowToC({ c: yielded(0.1) }), 'link c'],
  'yielding under an upload rate, which all transfers use up together': [
    sampleEvidence({ s: { ...limit('upload'), ...yielded(0.9) } }),
    'yielding s',
  ],
  'a short stop': [sampleEvidence({ c: { frozenMs: 0.2 * MS } }), 'nothing'],
  'a slow source': [sampleEvidence({ s: reading(MS, 0.9 * MS) }), 'source s'],
  'a slow source, and then a pause': [sampleEvidence({ s: reading(MS, MS), c: PAUSED }), 'source s'],
  "the delivery's rate, and then a pause": [sampleEvidence({ s: { ...limit('delivery'), activeMs: 2.2 * MS }, c: PAUSED }), 'rate-limit'],
  'a pause that is nearly all of the time': [
    sampleEvidence({ s: reading(MS, MS), c: { receivingMs: 9 * MS, pausedMs: 8 * MS } }),
    'unknown',
  ],
  'full links, and then a pause': [sampleEvidence({ c: PAUSED }), 'unknown'],
  'a local file that was read on a busy machine': [sampleEvidence({ s: { ...reading(0.7 * MS, 0.7 * MS), ...BUSY } }), 'nothing'],
  'a source that answers late': [sampleEvidence({ s: reading(3 * MS, 3 * MS, 3 * MS), c: { receivingMs: 50 } }), 'source s'],
  'a source that was read long before the end': [sampleEvidence({ s: reading(MS / 5, MS / 5) }), 'nothing'],
  'the disk of the node that reads the source': [sampleEvidence({ s: reading(MS, 100) }), 'disk s'],
  'a slow disk, which makes the link look slow': [slowToC({ c: { diskMs: 0.8 * MS } }), 'disk c'],
  'a slow destination': [sampleEvidence({ c: { receivingMs: 1000, placingMs: 9000 } }), 'disk c'],
  'a CPU quota, which makes the disk look slow': [slowToC({ c: { ...STARVED, diskMs: MS } }), 'cpu c'],
  'a CPU quota, which makes the source look slow': [sampleEvidence({ s: { ...STARVED, ...reading(MS, MS) } }), 'cpu s'],
  'a crowded machine, and a slow source': [sampleEvidence({ s: reading(MS, MS), c: CROWDED }), 'source s'],
  'a receiver that never slept, and a slow source': [sampleEvidence({ s: reading(MS, MS), c: SLEEPLESS }), 'source s'],
  'a thread that never slept, which makes the disk look slow': [
    withLinks(sampleEvidence({ c: { ...SLEEPLESS, diskMs: MS } }), () => FAST),
    'cpu c',
  ],
  'a thread that never slept, which makes the source look slow': [
    withLinks(
      sampleEvidence({ s: { ...SLEEPLESS, ...reading(MS, MS) } }, { delivery: sampleDelivery({ source: 'http://far/big.iso' }) }),
      () => FAST,
    ),
    'cpu s',
  ],
  'a crowded machine, and no other cause': [withLinks(sampleEvidence({ c: CROWDED }), () => FAST), 'cpu c'],
  'a crowded machine, and links that only the agents call full': [
    withLinks(sampleEvidence({ c: CROWDED }), () => ({ tcp: undefined as never })),
    'cpu c',
  ],
  'a busy core': [sampleEvidence({ c: { cpu: { runMs: 0.9 * MS, queuedMs: 0, throttledMs: 0 } } }), 'cpu c'],
  'a busy lane, which makes the disk look slow': [large({ c: { ...lanes([0.9, 0.1]), diskMs: MS } }), 'cpu c'],
  'lanes with time to spare, and a slow disk': [large({ c: { ...lanes([0.3, 0.3, 0.3, 0.3]), diskMs: MS } }), 'disk c'],
  'lanes that read no faster than the links took it': [sampleEvidence({ s: read({ heldMs: 0.9 * MS }) }), 'nothing'],
  'lanes that worked while the data thread slept': [sampleEvidence({ s: { ...read({}), ...lanes([0.7, 0.7]) } }), 'nothing'],
  'small send buffers on a long path': [longPath({ sendBufferMs: 0.9 * MS }), 'buffers s'],
  'small receive buffers on a long path': [longPath({ receiveWindowMs: 0.9 * MS }), 'buffers c'],
  'full send buffers behind a long queue': [longPath({ sendBufferMs: 0.9 * MS, rttMs: 300 }), 'nothing'],
  'a far receiver that reads slowly': [longPath({ receiveWindowMs: 0.9 * MS }, BYTES / 3), 'nothing'],
  'a far receiver on a crowded machine': [longPath({ receiveWindowMs: 0.9 * MS }, 4 * BYTES, CROWDED), 'nothing'],
  'a busy machine that kept up': [slowToC({ c: { cpu: { runMs: 500, queuedMs: MS / 2, throttledMs: 0 } } }), 'link c'],
  "one member's link": [slowToC(), 'link c'],
  "the origin's uplink": [withLinks(sampleEvidence(), (from) => from !== 's' && FAST), 'uplink s'],
  "a relay's uplink": [withLinks(sampleEvidence(), (from) => from !== 'a' && FAST), 'uplink a'],
  "the origin's uplink, where members acknowledge late": [
    withLinks(sampleEvidence(), (from) => from !== 's' && ACKNOWLEDGED_LATE),
    'uplink s',
  ],
  'members that do not read': [withLinks(sampleEvidence(), () => ACKNOWLEDGED_LATE), 'unknown'],
  'one partner, whose other packets did not wait': [onePartner(90, 5), 'uplink s'],
  'one partner, whose other packets waited too': [onePartner(300, 280), 'link a'],
  'one partner, whose other packets waited a little': [onePartner(100, 35), 'path a'],
  'one partner, and no queue': [onePartner(8, 1), 'path a'],
  'one partner, whose children came late': [onePartner(300, 5, { b: { receivingMs: MS / 5 }, c: { receivingMs: MS / 5 } }), 'path a'],
  'loss to one member': [withLinks(slowToC(), (_, to) => to === 'c' && tcp(0.05)), 'loss c'],
  'loss to a relay above the slowest member': [withLinks(sampleEvidence(), (_, to) => (to === 'a' ? tcp(0.2) : FAST)), 'loss a'],
  'loss to a relay, which misses acknowledgements too': [
    withLinks(sampleEvidence(), (from, to) => (to === 'a' ? tcp(0.2) : from === 'a' ? tcp(0.1) : FAST)),
    'loss a',
  ],
  'the link of a relay above the slowest member': [withLinks(sampleEvidence(), (_, to) => to !== 'a' && FAST), 'link a'],
  'loss from the origin': [withLinks(sampleEvidence(), (from) => from === 's' && tcp(0.1)), 'loss s'],
  'queues that overflow everywhere': [withLinks(sampleEvidence(), (_, to) => (to === 'c' ? tcp(0.12, 98) : tcp(0.24, 150))), 'nothing'],
  'loss everywhere': [withLinks(sampleEvidence(), () => tcp(0.05)), 'loss'],
  'loss everywhere, and by chance a little more to one member': [
    withLinks(sampleEvidence(), (_, to) => tcp(to === 'c' ? 0.07 : 0.05)),
    'loss',
  ],
  'heavy loss to one member, while the other links resend a little': [
    withLinks(sampleEvidence(), (_, to) => tcp(to === 'c' ? 0.21 : 0.022)),
    'loss c',
  ],
  'the overflowing queue of a slow link': [withLinks(slowToC(), (_, to) => to === 'c' && tcp(0.05, 200)), 'link c'],
  'a long queue that overflows often': [withLinks(slowToC(), (_, to) => to === 'c' && tcp(0.13, 324)), 'link c'],
  'loss that held nothing up': [withLinks(sampleEvidence(), () => ({ ...FAST, tcp: { ...tcp(0.05).tcp!, ...FAST } })), 'unknown'],
  'multicast with few repairs': [withLinks(sampleEvidence(byMulticast(700)), () => FAST), 'unknown'],
  'multicast at the speed of all interfaces': [onInterfaces(100, 100), 'nothing'],
  "multicast at the speed of the origin's interface": [onInterfaces(100, 1000), 'uplink s'],
  "multicast at the speed of a receiver's interface": [onInterfaces(1000, 100), 'link c'],
  'multicast far below the speed of the interfaces': [onInterfaces(1000, 1000), 'unknown'],
  'full links, and a member that was done early': [sampleEvidence({ a: { receivingMs: MS / 5 } }), 'unknown'],
  'the only link that was used': [withLinks(sampleEvidence(), (from, to) => (from !== 's' || to !== 'c') && { sentBytes: 0 }), 'path c'],
  'two slow receivers': [
    withLinks(sampleEvidence(), (from, to) => (to === 'a' ? FAST : from !== 's' && from !== 'a' && { sentBytes: 0 })),
    'unknown',
  ],
  'multicast on a busy machine': [
    withLinks(sampleEvidence({ ...byMulticast(0), c: { multicastBytes: BYTES, ...BUSY } }), () => FAST),
    'unknown',
  ],
  'multicast with many repairs': [withLinks(sampleEvidence(byMulticast(10_000)), () => FAST), 'loss'],
  'the zone of the other site': [twoSites('east'), 'zone c'],
  'the zone of the other site, and a few runs from a neighbour': [
    withLinks(twoSites('east'), (from, to) => from === 'b' && to === 'c' && { sentBytes: 70_000, busyMs: 1 }),
    'zone c',
  ],
  'a wrong zone, whose traffic fills the line that others yield on': [twoSites('east', yielded(0.9, 0)), 'zone c'],
  'a zone in other letters': [twoSites('West'), 'zone c'],
  'no zone among members that have one': [twoSites(''), 'zone c'],
  'the only receiver of its zone, behind a slow link': [twoSites('west'), 'path c'],
  'a wrong zone that did no harm': [withLinks(twoSites('east'), () => ({ busyMs: MS })), 'nothing'],
  'a zone that is far away': [withLinks(slowToC(ONE_ZONE), (from, to) => [from, to].includes('c') && tcp(0, 31, 30)), 'zone c'],
  'a short transfer': [sampleEvidence({ c: { receivingMs: 200, ...STARVED } }, { delivery: sampleDelivery({ endedAt: 300 }) }), 'nothing'],
  'a transfer that has just begun': [
    sampleEvidence({ c: { receivingMs: 200, isWhole: false } }, { delivery: RUNNING, now: 300 }),
    'unknown',
  ],
  'a slow hook': [
    withDelivery({ endedAt: 4 * MS, members: [sampleMember('c', { hook: { name: 'restart', output: '', durationMs: 3 * MS } })] }),
    'hook c',
  ],
  'the batches of a rolling delivery': [withDelivery({ endedAt: 9 * MS, rollout: ROLLOUT }), 'batches'],
  'a dead member that was waited for': [withDelivery({ endedAt: 9 * MS, members: [...sampleDelivery().members, DIED] }), 'failure d'],
  'a dead member that was not waited for': [withDelivery({ members: [...sampleDelivery().members, DIED] }), 'nothing'],
  'a member that does not take the order': [
    sampleEvidence({}, { delivery: { ...RUNNING, members: [{ name: 'd', state: 'waiting', haveBytes: 0 }] } }),
    'failure d',
  ],
  'no members': [withDelivery({ members: [] }), 'unknown'],
  'an old receiver behind a link that looks slow': [without(slowToC(), 'c'), 'unknown'],
  'an old receiver of a slow source': [without(sampleEvidence({ s: reading(MS, MS) }), 'c'), 'source s'],
  'an old origin': [without(sampleEvidence(), 's'), 'unknown'],
  'an old origin, and a slow disk': [without(sampleEvidence({ c: { diskMs: MS } }), 's'), 'disk c'],
  'a member that was asked about, with a starved supplier': [
    sampleEvidence({ a: { diskMs: MS }, c: STARVED }, { subject: { kind: 'member', name: 'b' } }),
    'cpu c',
  ],
}

for (const [name, [evidence, expected]] of Object.entries({ ...CASES, ...RECORDED_RUNS, ...RECORDED_MULTICAST })) {
  test(`${name}: ${expected}`, () => {
    const report = judge(evidence)
    const text = JSON.stringify(report)
    assert.equal([report.cause, report.member].join(' ').trim(), expected, text)
    assert.doesNotMatch(text, /NaN|Infinity|undefined|null/)
  })
}

/** The evidence, and words of the sentence or the advice. */
const ADVICE: Record<string, [Evidence, RegExp]> = {
  'all lanes were busy, and cores were free': [
    large({ c: lanes([0.9, 0.8], { threads: 2 }) }),
    /all its 2 lanes.*Raise the option threads on c/,
  ],
  'the lanes filled the cores': [large({ c: lanes([0.7, 0.7, 0.3], { threads: 3, cores: 2 }) }), /all cores that the agent may use/],
  'the content has no use for more lanes': [large({ c: lanes([0.9, 0.9]) }), /Only more or faster cores on c/],
  'one lane had the only connection': [large({ c: lanes([0.9, 0]) }), /threads on the members that send to c/],
  'one lane had the digest': [large({ s: { ...lanes([0.9, 0.2, 0.2]), ...read({ digestMs: 0.9 * MS }) } }), /the digest kept one lane/],
  'the source was one stream': [large({ s: { ...ONE_CORE, ...read({ isOneStream: true }) } }), /a single stream/],
  'the connections of lanes were blocked': [
    large({ c: ONE_CORE, s: lanes([], { obstacles: [{ peer: 'c', reason: 'failed' }] }) }),
    /between s and c failed/,
  ],
  'koffi is missing': [large({ c: { ...ONE_CORE, ...lanes([], { obstacles: [{ peer: 's', reason: 'unsupported' }] }) } }), /koffi.* on c/],
  'a minor peer has no lanes': [large({ c: ONE_CORE, a: { lanes: undefined } }), /Only a faster core on c/],
  'the content is too small for lanes': [sampleEvidence({ c: ONE_CORE }), /Only a faster core on c/],
  'all connections to the source were used': [
    sampleEvidence({ s: read({ connectionLimit: 16 }, MS) }),
    /Raise the option source-connections on s/,
  ],
  'the source has no ranges': [sampleEvidence({ s: read({ isWithoutRanges: true }, MS) }), /answer range requests/],
}

for (const [name, [evidence, expected]] of Object.entries(ADVICE)) {
  test(`the advice where ${name}`, () => {
    const { sentence, advice } = judge(evidence)
    assert.match(`${sentence} ${advice}`, expected)
  })
}

test('a verdict has its numbers in words and as figures', () => {
  const { summary, sentence, evidence, figures, advice } = judge(slowToC())
  assert.equal(summary, 'big.iso (d-1): 95.4 MiB to 3 members, done after 10.0 s. The slowest is c.')
  assert.equal(sentence, 'The link of c limited it: it took 80.0 Mbit/s.')
  assert.deepEqual(evidence, ['95.4 MiB to c were under way for 10.0 s of 10.0 s (100 %)', 'other members took 1067 Mbit/s'])
  assert.deepEqual([figures['bytesPerSec'], figures['usualBytesPerSec']], [10e6, 133_333_333])
  assert.match(advice, /interface of c/)
})

test('where either end may be at fault, the verdict says so and names both', () => {
  const { member, sender, sentence, advice } = judge(onePartner(8, 1))
  assert.deepEqual([sender, member], ['s', 'a'])
  assert.match(sentence, /may be the uplink of s or the link of a: the evidence cannot tell/)
  assert.match(advice, /^Send a file from s to a member other than a/)
})

test('a shared link is named by its zones, or by the members behind it', () => {
  const plain = judge(RECORDED_MULTICAST['two sites without zones']![0])
  assert.deepEqual([plain.members, plain.sentence], [['h3', 'h4'], 'The link that h3, h4 share limited it: it carried 9.7 Mbit/s.'])
  assert.match(plain.advice, /its own tag zone/)
  const zoned = judge(RECORDED_MULTICAST['two zones, and one relay that sent nearly all across']![0])
  assert.match(zoned.sentence, /^The link from the zone a to the zone b limited it/)
})

test('a limit that was lifted during the transfer is not said to be set', () => {
  const { sentence } = judge(sampleEvidence({ s: { limits: [{ kind: 'upload', bytesPerSec: 1e6, ms: MS, isChanged: true }] } }))
  assert.equal(sentence, 'The upload-rate of s limited it: it was changed meanwhile, and was as low as 8.0 Mbit/s.')
})

test('a verdict tells of the pause that it leaves out', () => {
  const { evidence, figures } = judge(sampleEvidence({ s: reading(MS, MS), c: PAUSED }))
  assert.equal(evidence.at(-1), 'this leaves out 12.0 s of 22.0 s (55 %) in which c got nothing')
  assert.equal(figures['pausedMs'], 12_000)
})

test('missing evidence is named, with its reason', () => {
  const { sentence, advice, notes } = judge(withLinks(without(slowToC(), 'c'), () => ({ tcp: undefined as never })))
  assert.equal(sentence, 'The evidence is missing: there are no measurements from c.')
  assert.match(advice, /^Run polycast doctor c/)
  assert.deepEqual(notes, [
    'No measurements from c: no answer.',
    'Packet loss was not measured: that needs Linux and the optional package koffi.',
  ])
})

test('when the feedback of a receiver did not reach the sender of a session, that is the cause, and the firewall is a guess', () => {
  const { cause, member, sentence, notes } = judge(sampleEvidence({ c: { isMulticastUnanswered: true } }))
  assert.deepEqual([cause, member], ['feedback', 's'])
  assert.match(sentence, /carried nothing to c, .* Probably a firewall/)
  assert.match(notes.join(), /c heard a multicast session/)
  const byAnother = (packets: number): string =>
    judge(sampleEvidence({ s: { multicast: { packets, repairPackets: 0 } }, a: { isMulticastUnanswered: true } })).cause
  assert.equal(byAnother(0), 'feedback')
  assert.notEqual(byAnother(1000), 'feedback')
})
