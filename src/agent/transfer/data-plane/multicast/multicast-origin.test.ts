/** When an origin begins a session, which receivers it invites, and how it reports the session. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeInvitation, type Invitation } from '../../../../core/multicast/packets/invitation.ts'
import type { SenderStatus } from '../../../../core/multicast/packets/session-machine-types.ts'
import { REPEATS_FOR_LATE } from '../../../../core/multicast/payload/needs.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'
import type { ReachedNode } from '../data-plane.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { FakeSessions, type FakeSender } from '../testing/fake-sessions.ts'
import type { NextBlock } from './multicast-blocks.ts'
import { MulticastOrigin } from './multicast-origin.ts'
import { Findings } from './network-findings.ts'
import { LimitShares } from './limit-shares.ts'
import { RateLimit } from '../rates/rate-limit.ts'
import { INITIAL_STATE } from '../rest/saved-state.ts'
import type { Candidate } from './multicast-hosts.ts'

const MIB = 1024 * 1024

const sharesOf = (bytesPerSec: number): LimitShares => new LimitShares(new RateLimit(bytesPerSec, () => 0))

class Bed {
  readonly sessions: FakeSessions = new FakeSessions()
  readonly time: ManualClock = new ManualClock(0)
  readonly candidates: Map<string, Candidate> = new Map()
  readonly invitations: Map<string, Invitation> = new Map()
  readonly joined: string[] = []
  readonly blocks: NextBlock[] = []
  readonly counts = { ...INITIAL_STATE.stats }
  reached: ReachedNode[] = []
  covered: string[] = []
  readonly logged: Record<string, unknown>[] = []
  sentBytes = 0
  swarmBytes = 0
  savedBytes = 0
  /** Receivers that take compressed blocks. */
  readonly compressing: Set<string> = new Set()
  /** The receivers that were asked for their progress. */
  readonly asked: string[] = []
  readonly announced: string[] = []
  /** Receivers without a connection. */
  readonly unconnected: Set<string> = new Set()
  readonly origin: MulticastOrigin
  uploadBytesPerSec = Infinity
  spareBytesPerSec = Infinity
  maxBytesPerSec = Infinity
  isLow = false

  constructor(totalBytes: number | undefined = 10 * MIB, { isChoosing = false, findings = new Findings(), shares = sharesOf(0) } = {}) {
    this.origin = new MulticastOrigin({
      settings: {
        isOn: true,
        use: isChoosing ? 'auto' : 'always',
        isReceiving: true,
        minReceivers: 2,
        minBytes: MIB,
        mode: 'fair',
        rateBytesPerSec: 0,
        datagramBytes: 0,
        port: 7422,
        ttl: 1,
      },
      isChoosing,
      findings,
      shares,
      swarmSample: () => ({
        readableBytes: totalBytes ?? 0,
        runBytes: MIB / 8,
        sentBytes: this.swarmBytes,
        acknowledgedBytes: this.swarmBytes,
        isOriginBusy: false,
      }),
      announce: (name) => this.announced.push(name),
      askProgress: (name) => this.asked.push(name),
      sessions: this.sessions,
      counts: this.counts,
      reached: () => this.reached,
      key: () => undefined,
      candidates: () => this.candidates.values(),
      totalBytes: () => totalBytes,
      blocks: () => ({
        joined: (name) => this.joined.push(name),
        left: (name) => this.joined.splice(this.joined.indexOf(name), 1),
        next: () => Promise.resolve(this.blocks.shift() ?? { payload: undefined, isEnd: false }),
      }),
      invite: (name, bytes) => {
        const invitation = decodeInvitation(bytes)
        assert.ok(!isWireError(invitation))
        if (this.unconnected.has(name)) return false
        this.invitations.set(name, invitation)
        return true
      },
      compressor: { wantsNext: () => true, compress: (bytes) => bytes.subarray(0, 10) },
      takesCompressed: (name) => this.compressing.has(name),
      saved: (bytes) => (this.savedBytes += bytes),
      covered: (names) => (this.covered = [...names]),
      sent: (bytes) => (this.sentBytes += bytes),
      uploadBytesPerSec: () => this.uploadBytesPerSec,
      spareBytesPerSec: () => this.spareBytesPerSec,
      maxBytesPerSec: () => this.maxBytesPerSec,
      isLow: () => this.isLow,
      isYielding: () => this.spareBytesPerSec < Infinity,
      log: (_level, message, fields) => this.logged.push({ message, ...fields }),
      now: () => this.time.now(),
      after: (ms, what) => this.time.schedule(ms, what),
    })
  }

  /** Adds receivers that multicast reaches, and that have reported that they lack everything. */
  arrive(...names: string[]): void {
    for (const name of names) {
      this.candidates.set(name, { id: name, haveBytes: 0, isComplete: false })
      this.reach(name)
    }
    this.look()
  }

  reach(name: string, what: Partial<ReachedNode> = {}): void {
    this.reached.push({ name, interface: 'eth0', family: 4, datagramBytes: 1472, ...what })
  }

  look(): void {
    this.origin.changed()
    this.time.advance(30)
  }

  /** Reports that a session's sockets are open. */
  open(sender: FakeSender = this.sender): void {
    sender.say({ type: 'open', address: '10.0.0.1', controlPort: 4000, maxPayloadBytes: 1000 })
  }

  get sender(): FakeSender {
    return this.sessions.senders.at(-1)!
  }

  invited(): string[] {
    return [...this.invitations.keys()].toSorted()
  }
}

const statusOf = (what: Partial<SenderStatus> = {}): SenderStatus => ({ sourcePackets: 0, ...what }) as SenderStatus
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

void test('a session begins with the second receiver that is reached, and all of them are invited', () => {
  const bed = new Bed()
  bed.arrive('a')
  assert.equal(bed.sessions.senders.length, 0)
  bed.arrive('b')
  assert.equal(bed.sessions.senders.length, 1)
  bed.open()
  assert.deepEqual(bed.invited(), ['a', 'b'])
  assert.deepEqual(bed.sender.invitedNames, ['a', 'b'])
  const invitation = bed.invitations.get('a')!
  assert.equal(invitation.sender, '10.0.0.1')
  assert.equal(invitation.controlPort, 4000)
  assert.equal(invitation.group, bed.sender.settings.group)
  assert.equal(bed.sender.settings.gatherMs, undefined)
})

void test('the log names each receiver that is expelled, with the reason', () => {
  const bed = new Bed()
  bed.arrive('a', 'b', 'c')
  bed.open()
  bed.sender.say({ type: 'gone', name: 'a', reason: 'slow' })
  bed.sender.say({ type: 'gone', name: 'b', reason: 'left' })
  bed.sender.say({ type: 'gone', name: 'c', reason: 'complete' })
  const lines = bed.logged.filter(({ message }) => message === 'a multicast session: a receiver was expelled')
  assert.deepEqual(
    lines.map(({ member, reason }) => [member, reason]),
    [['a', 'slow']],
  )
})

for (const [late, isInvited] of [
  ['takes compressed blocks', true],
  ['takes only plain ones', false],
] as const)
  void test(`a late receiver that ${late} is ${isInvited ? '' : 'not '}invited to a session that has compressed`, async () => {
    const bed = new Bed()
    for (const name of isInvited ? ['a', 'b', 'c'] : ['a', 'b']) bed.compressing.add(name)
    bed.arrive('a', 'b')
    bed.open()
    bed.blocks.push({ payload: new Uint8Array(1000), isEnd: false })
    bed.sender.say({ type: 'want-blocks', count: 1 })
    await settle()
    assert.equal(bed.savedBytes, 1000 - bed.sender.blocks[0]!.length)
    assert.ok(bed.savedBytes > 900)
    bed.arrive('c')
    assert.equal(bed.invited().includes('c'), isInvited)
  })

void test('a session with a receiver that takes only plain blocks compresses none', async () => {
  const bed = new Bed()
  bed.compressing.add('a').add('b')
  bed.arrive('a', 'b')
  bed.open()
  bed.arrive('older')
  bed.blocks.push({ payload: new Uint8Array(1000), isEnd: false })
  bed.sender.say({ type: 'want-blocks', count: 1 })
  await settle()
  assert.deepEqual([bed.invited(), bed.sender.blocks[0]!.length], [['a', 'b', 'older'], 1000])
})

void test('a late receiver is invited to the running session', () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  bed.arrive('c')
  assert.equal(bed.sessions.senders.length, 1)
  assert.deepEqual(bed.invited(), ['a', 'b', 'c'])
})

void test('neither who is not reached, nor who lacks little, nor who is complete is invited', () => {
  const bed = new Bed()
  bed.candidates.set('unreached', { id: 'unreached', haveBytes: 0, isComplete: false })
  bed.candidates.set('complete', { id: 'complete', haveBytes: 10 * MIB, isComplete: true })
  bed.reach('complete')
  bed.candidates.set('nearly', { id: 'nearly', haveBytes: 9.5 * MIB, isComplete: false })
  bed.reach('nearly')
  bed.reach('not here')
  bed.candidates.set('narrow', { id: 'narrow', haveBytes: 0, isComplete: false })
  bed.reach('narrow', { datagramBytes: 200 })
  bed.arrive('a', 'b')
  bed.open()
  assert.deepEqual(bed.invited(), ['a', 'b'])
})

void test('small contents are left to the swarm', () => {
  const bed = new Bed(MIB - 1)
  bed.arrive('a', 'b', 'c')
  assert.equal(bed.sessions.senders.length, 0)
})

void test('a content of unknown length may be large', () => {
  const bed = new Bed(undefined)
  bed.arrive('a', 'b')
  assert.equal(bed.sessions.senders.length, 1)
})

void test('datagrams are as long as gets through to all; to whom they are too long, the swarm brings it', () => {
  const bed = new Bed()
  bed.reach('jumbo', { datagramBytes: 8972 })
  bed.candidates.set('jumbo', { id: 'jumbo', haveBytes: 0, isComplete: false })
  bed.arrive('a')
  assert.equal(bed.sender.settings.parameters.datagramBytes, 1472)
  bed.open()
  bed.reach('tunnel', { datagramBytes: 1300 })
  bed.candidates.set('tunnel', { id: 'tunnel', haveBytes: 0, isComplete: false })
  bed.look()
  assert.deepEqual(bed.invited(), ['a', 'jumbo'])
})

void test('each interface and family has a session of its own, and a receiver is in one', () => {
  const bed = new Bed()
  for (const name of ['a', 'b', 'c']) bed.candidates.set(name, { id: name, haveBytes: 0, isComplete: false })
  for (const name of ['d', 'e']) bed.candidates.set(name, { id: name, haveBytes: 0, isComplete: false })
  for (const name of ['a', 'b', 'c']) bed.reach(name, { interface: 'eth0' })
  for (const name of ['a', 'd', 'e']) bed.reach(name, { interface: 'eth1', family: 6 })
  bed.look()
  assert.equal(bed.sessions.senders.length, 2)
  for (const sender of bed.sessions.senders) bed.open(sender)
  assert.deepEqual(bed.sessions.senders[0]!.invitedNames.toSorted(), ['a', 'b', 'c'])
  assert.deepEqual(bed.sessions.senders[1]!.invitedNames.toSorted(), ['d', 'e'])
  assert.equal(bed.sessions.senders[1]!.settings.interface, 'eth1')
})

void test('all sessions of a content share what may be sent of it, also when that changes or one ends', () => {
  const bed = new Bed()
  bed.uploadBytesPerSec = 4000
  for (const name of ['a', 'b', 'c', 'd']) bed.candidates.set(name, { id: name, haveBytes: 0, isComplete: false })
  for (const name of ['a', 'b']) bed.reach(name, { interface: 'eth0' })
  for (const name of ['c', 'd']) bed.reach(name, { interface: 'eth1' })
  bed.look()
  const [first, second] = bed.sessions.senders as [FakeSender, FakeSender]
  assert.deepEqual([first.limitBytesPerSec, second.limitBytesPerSec], [2000, 2000])
  bed.uploadBytesPerSec = 1000
  bed.origin.rateChanged()
  assert.deepEqual([first.limitBytesPerSec, second.limitBytesPerSec], [500, 500])
  first.say({ type: 'finished', reason: 'complete', status: statusOf(), sentBytes: 0 })
  assert.equal(second.limitBytesPerSec, 1000)
})

void test('a running session follows a reload of multicast-rate in both directions', () => {
  const bed = hearing('a', 'b')
  for (const bytesPerSec of [3000, 1000, Infinity]) {
    bed.maxBytesPerSec = bytesPerSec
    bed.origin.rateChanged()
    assert.equal(bed.sender.limitBytesPerSec, bytesPerSec)
  }
})

void test('the sessions of two contents share the limit of the node, until one ends', () => {
  const shares = sharesOf(4000)
  const [first, second] = [new Bed(10 * MIB, { shares }), new Bed(10 * MIB, { shares })]
  first.arrive('a', 'b')
  assert.equal(first.sender.limitBytesPerSec, 4000)
  second.arrive('a', 'b')
  assert.deepEqual([first.sender.limitBytesPerSec, second.sender.limitBytesPerSec], [2000, 2000])
  first.origin.end()
  assert.equal(second.sender.limitBytesPerSec, 4000)
})

void test('the session is given as many blocks as it wants, and its end', async () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  bed.sender.say({ type: 'joined', name: 'a', app: new Uint8Array(0) })
  assert.deepEqual(bed.joined, ['a'])
  for (let i = 0; i < 3; i++) bed.blocks.push({ payload: Uint8Array.of(i), isEnd: false })
  bed.blocks.push({ payload: undefined, isEnd: true })
  bed.sender.say({ type: 'want-blocks', count: 2 })
  await settle()
  assert.deepEqual(bed.sender.blocks, [Uint8Array.of(0), Uint8Array.of(1)])
  bed.sender.say({ type: 'want-blocks', count: 5 })
  await settle()
  assert.equal(bed.sender.blocks.length, 3)
  assert.ok(bed.sender.hasEnded)
})

void test('a slow source is gone on with when there is more, and the little that it gave does not wait for long', async () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  bed.blocks.push({ payload: undefined, isEnd: false, retryMs: 8 })
  bed.sender.say({ type: 'want-blocks', count: 9 })
  await settle()
  bed.blocks.push({ payload: Uint8Array.of(1), isEnd: false })
  bed.time.advance(8)
  await settle()
  assert.equal(bed.sender.blocks.length, 1)
  bed.blocks.push({ payload: Uint8Array.of(2), isEnd: false })
  bed.origin.grew()
  await settle()
  assert.equal(bed.sender.blocks.length, 2)
})

void test('a receiver that dropped out is left to the swarm for a while, longer each time', () => {
  const bed = new Bed()
  bed.arrive('a', 'b', 'c')
  bed.open()
  const drop = (): void => {
    bed.sender.say({ type: 'gone', name: 'c', reason: 'silent' })
    bed.invitations.clear()
  }
  drop()
  bed.look()
  assert.deepEqual(bed.invited(), [])
  bed.time.advance(2100)
  assert.deepEqual(bed.invited(), ['c'])
  drop()
  bed.time.advance(2100)
  assert.deepEqual(bed.invited(), [])
  bed.time.advance(2100)
  assert.deepEqual(bed.invited(), ['c'])
})

void test('a receiver that missed the session gets its own on a lossy network, and uses the swarm elsewhere', () => {
  for (const repairPackets of [3, 30]) {
    const bed = new Bed()
    bed.arrive('a', 'b')
    bed.open()
    const status = statusOf({ sourcePackets: 200, proactivePackets: 0, repairPackets })
    bed.sender.say({ type: 'finished', reason: 'complete', status, sentBytes: 1 })
    for (const name of ['a', 'b']) bed.candidates.set(name, { id: name, haveBytes: 0, isComplete: true })
    bed.arrive('c')
    assert.equal(bed.sessions.senders.length, repairPackets === 30 ? 2 : 1)
  }
})

void test('sent bytes are counted, and the tracker is told which peers hear the session while it lasts', () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  bed.sender.say({ type: 'reached', name: 'a' })
  assert.deepEqual(bed.covered, ['a'])
  bed.sender.say({ type: 'sent', status: statusOf({ sourcePackets: 7 }), sentBytes: 1000 })
  bed.sender.say({ type: 'sent', status: statusOf({ sourcePackets: 9 }), sentBytes: 1500 })
  assert.equal(bed.sentBytes, 1500)
  bed.sender.say({ type: 'gone', name: 'a', reason: 'complete' })
  bed.sender.say({ type: 'finished', reason: 'complete', status: statusOf({ sourcePackets: 9 }), sentBytes: 1600 })
  assert.equal(bed.sentBytes, 1600)
  // The tracker is told only once when thousands of receivers end together.
  assert.deepEqual(bed.covered, ['a'])
  bed.time.advance(30)
  assert.deepEqual(bed.covered, [])
  assert.equal(bed.counts['multicast.sentBytes'], 1600)
  assert.equal(bed.counts['multicast.sourcePackets'], 9)
  assert.ok(!bed.origin.isActive)
  // Both receivers are about to report that they have everything, so no new session begins.
  bed.look()
  assert.equal(bed.sessions.senders.length, 1)
})

void test('one that says that it hears nothing counts as not reached, whatever the session still thinks', () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  for (const name of ['a', 'b']) bed.sender.say({ type: 'reached', name })
  bed.origin.declined('b')
  assert.deepEqual(bed.covered, ['a'])
})

void test('a session that cannot be opened is tried again later, not at once', () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.sender.listener.failed({ message: 'no route', code: 'multicast-no-route' } as never)
  bed.look()
  assert.equal(bed.sessions.senders.length, 1)
  bed.time.advance(2100)
  assert.equal(bed.sessions.senders.length, 2)
})

void test('a receiver whose connection is gone is not waited for', () => {
  const bed = new Bed()
  bed.unconnected.add('b')
  bed.arrive('a', 'b', 'c')
  bed.open()
  assert.deepEqual(bed.sender.invitedNames, ['a', 'c'])
})

void test('the end stops all sessions', () => {
  const bed = new Bed()
  bed.arrive('a', 'b')
  bed.open()
  bed.origin.end()
  assert.ok(bed.sender.isStopped)
  bed.arrive('c', 'd')
  assert.equal(bed.sessions.senders.length, 1)
})

test('a new session avoids the groups of running sessions', () => {
  const bed = new Bed()
  let asked = 0
  bed.sessions.groups = () => {
    asked++
    return []
  }
  bed.arrive('n1', 'n2')
  assert.deepEqual([asked, bed.sessions.senders.length], [1, 1])
})

/** Lets time pass in which the origin sends 6 MB/s, and each receiver gets this many MB/s. */
function swarmFor(bed: Bed, ms: number, megabytesPerSec: number): void {
  for (let passed = 0; passed < ms; passed += 50) {
    bed.swarmBytes += 300_000
    for (const name of bed.asked.splice(0))
      bed.origin.chooser?.reported(name, { haveBytes: megabytesPerSec * 1000 * bed.time.now(), isBusy: false })
    bed.time.advance(50)
  }
}

/** Lets time pass in which the session takes a block of this length each 100 ms. */
async function sessionFor(bed: Bed, ms: number, blockBytes: number, heardBy = bed.invited()): Promise<void> {
  for (const name of heardBy) bed.sender.say({ type: 'reached', name })
  for (let passed = 0; passed < ms; passed += 100) {
    bed.blocks.push({ payload: new Uint8Array(blockBytes), isEnd: false })
    bed.sender.say({ type: 'want-blocks', count: 1 })
    await settle()
    bed.time.advance(100)
  }
}

test('a swarm that keeps up with the origin starts neither a session nor its thread', () => {
  const bed = new Bed(64 * MIB, { isChoosing: true })
  bed.arrive('a', 'b', 'c')
  swarmFor(bed, 4000, 6)
  assert.deepEqual([bed.sessions.senders.length, bed.sessions.prepared, bed.origin.chooser?.choice?.way], [0, 0, 'swarm'])
})

test('when the swarm falls behind, a session starts, as it does for the next content if most receivers are the same', async () => {
  const findings = new Findings()
  const bed = new Bed(64 * MIB, { isChoosing: true, findings })
  bed.arrive('a', 'b', 'c')
  swarmFor(bed, 2500, 0.5)
  assert.deepEqual(bed.announced, ['a', 'b', 'c'])
  bed.open()
  assert.deepEqual(bed.invited(), ['a', 'b', 'c'])
  assert.deepEqual([...bed.invitations.get('a')!.app], [REPEATS_FOR_LATE])
  assert.equal(bed.sender.settings.gatherMs, 1500)
  await sessionFor(bed, 2500, 600_000)
  assert.ok(!bed.sender.isStopped)
  assert.deepEqual(
    bed.logged.flatMap(({ way, reason }) => (way === undefined ? [] : [[way, reason]])),
    [
      ['multicast', 'swarm-behind'],
      ['multicast', 'compared'],
    ],
  )
  const sessionsFor = (...names: string[]): number => {
    const next = new Bed(64 * MIB, { isChoosing: true, findings })
    next.arrive(...names)
    return next.sessions.senders.length
  }
  assert.deepEqual([sessionsFor('a', 'b', 'd'), sessionsFor('a', 'd', 'e')], [1, 0])
})

test('a session that nobody hears does not count as faster, and its end gives a warning', async () => {
  const bed = new Bed(64 * MIB, { isChoosing: true })
  bed.arrive('a', 'b', 'c')
  swarmFor(bed, 2500, 0.5)
  bed.open()
  bed.sender.say({ type: 'joined', name: 'a', app: new Uint8Array(0) })
  await sessionFor(bed, 2500, 600_000, [])
  assert.equal(bed.origin.chooser?.choice?.reason, 'swarm-behind')
  bed.sender.say({ type: 'finished', reason: 'stopped', status: statusOf({ sourcePackets: 100 }), sentBytes: 0 })
  assert.equal(bed.logged.filter(({ logCode }) => logCode === 'multicast-unheard').length, 1)
})

test('a session passes its measured rate to the next session if most receivers are the same, even after a rest', () => {
  const findings = new Findings()
  const sessionTo = (kept: Findings, ...names: string[]): FakeSender => {
    const bed = new Bed(10 * MIB, { findings: kept })
    for (const name of names) bed.reach(name)
    for (const name of names) bed.candidates.set(name, { id: name, haveBytes: 0, isComplete: false })
    bed.look()
    bed.open()
    for (const name of names) bed.sender.say({ type: 'reached', name })
    return bed.sender
  }
  const first = sessionTo(findings, 'a', 'b', 'c')
  assert.equal(first.settings.knownBytesPerSec, undefined)
  for (const foundBytesPerSec of [5e6, 6e6]) first.say({ type: 'sent', status: statusOf({ foundBytesPerSec }), sentBytes: 0 })
  // A session that finds nothing leaves the rate as it is.
  sessionTo(findings, 'a', 'b', 'c').say({ type: 'finished', reason: 'complete', status: statusOf(), sentBytes: 0 })
  sessionTo(findings, 'x', 'y').say({ type: 'sent', status: statusOf({ foundBytesPerSec: 1e6 }), sentBytes: 0 })
  const rested = new Findings(structuredClone(findings.kept))
  const knownTo = (...names: string[]): number | undefined => sessionTo(rested, ...names).settings.knownBytesPerSec
  assert.deepEqual([knownTo('a', 'b', 'd'), knownTo('x', 'y'), knownTo('a', 'd', 'e')], [6e6, 1e6, undefined])
})

test('a session that is no faster than the swarm is stopped, and tried again only while much of the transfer is left', async () => {
  const afterFailedTrial = async (bytes: number): Promise<Bed> => {
    const bed = new Bed(bytes, { isChoosing: true })
    bed.arrive('a', 'b', 'c')
    swarmFor(bed, 2500, 0.5)
    bed.open()
    await sessionFor(bed, 4000, 40_000)
    assert.ok(bed.sender.isStopped)
    bed.sender.say({ type: 'finished', reason: 'stopped', status: statusOf(), sentBytes: 0 })
    return bed
  }
  const short = await afterFailedTrial(14 * MIB)
  swarmFor(short, 20_000, 0.5)
  assert.deepEqual([short.sessions.senders.length, short.origin.isActive, short.covered], [1, false, []])

  const long = await afterFailedTrial(64 * MIB)
  swarmFor(long, 4000, 0.5)
  assert.equal(long.sessions.senders.length, 1)
  swarmFor(long, 4000, 0.5)
  assert.equal(long.sessions.senders.length, 2)
})

test('only a few of many receivers are asked for their progress', () => {
  const bed = new Bed(64 * MIB, { isChoosing: true })
  bed.swarmBytes = MIB
  bed.arrive(...Array.from({ length: 1000 }, (_, k) => `n${k}`))
  assert.equal(bed.asked.length, 15)
})

function hearing(...names: string[]): Bed {
  const bed = new Bed()
  bed.arrive(...names)
  bed.open()
  for (const name of names) bed.sender.say({ type: 'reached', name })
  return bed
}

void test('a session keeps to the lowest rate that its sender or a receiver can spare, and strangers have no say', () => {
  const bed = hearing('a', 'b', 'c')
  const limitAfter = (name: string, bytesPerSec: number): number => {
    bed.origin.receiverLimited(name, bytesPerSec)
    bed.origin.rateChanged()
    return bed.sender.limitBytesPerSec
  }
  bed.spareBytesPerSec = 900
  assert.deepEqual([limitAfter('stranger', 1), limitAfter('a', 300), limitAfter('b', 500), limitAfter('a', Infinity)], [900, 300, 300, 500])
})

void test('a receiver that alone is limited for long is told that it holds up the group, unless the priority is low', () => {
  for (const [isLow, limited, isHoldingUp] of [
    [false, ['a'], true],
    [true, ['a'], false],
    [false, ['a', 'b'], false],
  ] as const) {
    const bed = hearing('a', 'b', 'c')
    bed.isLow = isLow
    bed.origin.rateChanged()
    assert.equal(bed.sender.isLow, isLow)
    for (const name of limited) assert.equal(bed.origin.receiverLimited(name, 100)?.isHoldingUp, false)
    bed.time.advance(6000)
    assert.equal(bed.origin.receiverLimited('a', 100)?.isHoldingUp, isHoldingUp)
  }
})
