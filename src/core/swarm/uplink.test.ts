/** The limit for the data under way on all links of a node, tested with simulated links. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Uplink, type UplinkUser } from './uplink.ts'

const FRAME_BYTES = 16 * 1024

interface Frame {
  readonly sender: Sender
  readonly bytes: number
  readonly at: number
  readonly loadBytes: number
}

/** A clock, an uplink with a fixed rate, and links that always have something to send. */
class World {
  now = 1000
  rate: number
  readonly uplink: Uplink<Sender>
  readonly senders: Sender[]
  /** The frames on the wire, in order. */
  readonly queue: Frame[] = []
  mostUnderWay = 0
  isMesh = true
  #credit = 0

  constructor(rate: number, count: number) {
    this.rate = rate
    this.uplink = new Uplink((sender) => sender.pump())
    this.senders = Array.from({ length: count }, () => new Sender(this))
  }

  /** Lets all links send, and time pass, ms. */
  start(ms: number): void {
    for (const sender of this.senders) sender.pump()
    this.run(ms)
    this.mostUnderWay = 0
  }

  run(ms: number): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += 10
      this.#credit = this.queue.length === 0 ? 0 : this.#credit + this.rate * 10
      while (this.queue.length > 0 && this.#credit >= this.queue[0]!.bytes) {
        const frame = this.queue.shift()!
        this.#credit -= frame.bytes
        frame.sender.arrived(frame)
      }
      if (this.now % 1000 === 0) this.uplink.release(this.now)
      this.mostUnderWay = Math.max(this.mostUnderWay, this.underWay())
    }
  }

  underWay(): number {
    return this.senders.reduce((sum, { underWayBytes }) => sum + underWayBytes, 0)
  }
}

class Sender implements UplinkUser {
  underWayBytes = 0
  movedAt = 0
  helloMs = 1
  networkWaitMs = Infinity
  ackedBytes = 0
  windowBytes = 128 * 1024
  leftBytes = Infinity
  /** Receives data but acknowledges none of it. */
  isStuck = false
  /** The link was made behind a queue this long, and takes that for its delay. */
  hiddenMs = 0
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  pump(): void {
    const { uplink, queue } = this.#world
    while (this.leftBytes > 0 && this.underWayBytes < this.windowBytes && uplink.admits(this, this.#world.now)) {
      if (this.underWayBytes === 0) this.movedAt = this.#world.now
      this.leftBytes -= FRAME_BYTES
      this.underWayBytes += FRAME_BYTES
      uplink.add(this, FRAME_BYTES)
      queue.push({ sender: this, bytes: FRAME_BYTES, at: this.#world.now, loadBytes: uplink.underWayBytes })
    }
  }

  arrived({ bytes, at, loadBytes }: Frame): void {
    if (this.isStuck) return
    this.underWayBytes -= bytes
    this.ackedBytes += bytes
    this.movedAt = this.#world.now
    const { uplink, now } = this.#world
    if (this.#world.isMesh) uplink.meshLoad(now)
    uplink.measured(bytes, loadBytes, now - at, now - at - this.hiddenMs, this.hiddenMs, now)
    uplink.add(this, -bytes)
    uplink.release(now)
    this.pump()
  }
}

test('thirty links over a slow uplink have two frames under way, never run dry, and share it', () => {
  const world = new World(20, 30)
  world.start(60_000)
  const before = world.senders.map(({ ackedBytes }) => ackedBytes)
  world.run(300_000)
  const carried = world.senders.map(({ ackedBytes }, index) => ackedBytes - before[index]!)
  assert.ok(world.mostUnderWay <= 2 * FRAME_BYTES, `${world.mostUnderWay} bytes were under way`)
  const all = carried.reduce((sum, bytes) => sum + bytes, 0)
  assert.ok(all > 0.99 * 300_000 * 20, `${all} bytes were carried`)
  assert.ok(Math.min(...carried) > 0.5 * Math.max(...carried), `${Math.min(...carried)} to ${Math.max(...carried)} bytes per link`)
})

test('on a quick uplink the links are limited only by their own windows', () => {
  const world = new World(50_000, 30)
  world.start(1000)
  world.run(2000)
  assert.equal(world.mostUnderWay, 30 * 128 * 1024)
})

test('links that acknowledge nothing hold up the others only for a while', () => {
  const world = new World(20, 4)
  for (const stuck of world.senders.slice(0, 3)) stuck.isStuck = true
  world.start(40_000)
  const before = world.senders[3]!.ackedBytes
  world.run(60_000)
  assert.ok(world.senders[3]!.ackedBytes - before > 0.9 * 60_000 * 20, `${world.senders[3]!.ackedBytes - before} bytes`)
})

test('an uplink that becomes quicker or slower is followed within seconds', () => {
  const world = new World(200, 30)
  world.start(10_000)
  world.rate = 5000
  world.run(2000)
  assert.ok(world.uplink.limitBytes > 100 * 5000, `${world.uplink.limitBytes} after it became quicker`)
  world.rate = 500
  world.run(5000)
  assert.ok(world.uplink.limitBytes < 300 * 500, `${world.uplink.limitBytes} after it became slower`)
})

test('a node that is receiving keeps a shorter queue than one that only sends', () => {
  const [sending, receiving] = [new World(2500, 30), new World(2500, 30)]
  receiving.uplink.receivedAt = Infinity
  for (const world of [sending, receiving]) world.start(10_000)
  assert.ok(receiving.underWay() < 110 * 2500, `${receiving.underWay()} bytes`)
  assert.ok(sending.underWay() > 150 * 2500, `${sending.underWay()} bytes`)
})

test('links that were made behind a full queue do not lengthen it', () => {
  const world = new World(2500, 12)
  world.uplink.receivedAt = Infinity
  world.senders.forEach((sender, index) => (sender.hiddenMs = index % 3 === 0 ? 0 : 300))
  world.start(10_000)
  assert.ok(world.uplink.limitBytes < 200 * 2500, `${world.uplink.limitBytes} bytes`)
})

test('the queue of trees drains when a mesh begins', () => {
  const world = new World(200, 30)
  world.isMesh = false
  world.start(30_000)
  world.isMesh = true
  world.run(3000)
  assert.ok(world.underWay() < 400 * 200, `${world.underWay()} bytes`)
})

test('a node that serves only trees keeps a longer queue, but less than a second', () => {
  const world = new World(1000, 30)
  world.isMesh = false
  world.start(30_000)
  assert.ok(world.underWay() > 500 * 1000 && world.underWay() < 1000 * 1000, `${world.underWay()} bytes`)
})

test('two links on short paths start with only the first window plus one frame, so a thin uplink gets a short queue', () => {
  const world = new World(0, 2)
  for (const sender of world.senders) sender.pump()
  assert.equal(world.underWay(), 64 * 1024 + FRAME_BYTES)
})

test('in trees, a frozen receiver that has taken the first window does not hold up another', () => {
  const world = new World(10_000, 2)
  const [frozen, other] = world.senders
  world.isMesh = false
  frozen!.isStuck = true
  world.start(500)
  assert.ok(other!.ackedBytes > 2_000_000, `${other!.ackedBytes} bytes`)
})

test('two links on long paths have only their own windows, and an ended link frees its bytes for a third', () => {
  const world = new World(0, 3)
  const [first, second, third] = world.senders
  for (const sender of world.senders) sender.helloMs = 600
  for (const sender of world.senders) sender.pump()
  assert.deepEqual([first!.underWayBytes, second!.underWayBytes, third!.underWayBytes], [128 * 1024, 128 * 1024, 0])
  first!.leftBytes = 0
  first!.underWayBytes = 0
  world.uplink.add(first!, -128 * 1024)
  world.uplink.forget(first!, world.now)
  assert.deepEqual([first!.underWayBytes, third!.underWayBytes], [0, 128 * 1024])
})

test("a relay's long links have only their own windows, unless the kernel sees a queue", () => {
  for (const [networkWaitMs, receivedAt, isFree] of [
    [5, 0, true],
    [200, 0, false],
    [5, -Infinity, false],
  ] as const) {
    const { senders, uplink, now } = new World(0, 4)
    uplink.receivedAt = now + receivedAt
    for (const sender of senders) Object.assign(sender, { networkWaitMs }).pump()
    assert.equal(
      senders.every(({ underWayBytes }) => underWayBytes === 128 * 1024),
      isFree,
    )
  }
})

test('while the queue is full, frames that were sent under a far higher limit do not raise the limit again', () => {
  const uplink = new Uplink<UplinkUser>(() => undefined)
  uplink.receivedAt = 1000
  const { limitBytes } = uplink.meshLoad(1000)
  uplink.measured(FRAME_BYTES, 1_000_000, 1500, 1000, 1, 1000)
  assert.equal(uplink.limitBytes, limitBytes)
})
