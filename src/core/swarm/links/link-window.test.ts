/** The tests model a sender that always has data, and its receiver, on a path with a rate and a delay. Time is simulated. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EventQueue } from '../../lib/event-queue.ts'
import { Random } from '../../lib/random.ts'
import type { LinkMessage } from './link-frames.ts'
import type { LinkMachine } from './link-machine.ts'
import { LinkWindow } from './link-window.ts'
import { Uplink } from '../uplink.ts'
import { LinksMachine } from './links-machine.ts'

const KIB = 1024
const MIB = 1024 * KIB
/** 10 Gbit/s in bytes per ms. */
const FAST = 1_250_000

interface PathOptions {
  /** Bytes per ms. */
  readonly rate: number
  readonly tripMs: number
  readonly runBytes?: number
  readonly maxWindowBytes?: number
  /** With lanes, each run arrives up to 30 ms late. */
  readonly lanes?: number
  /** The queue that the kernel reports, ms. */
  readonly networkWaitMs?: number
  /** Whether the kernel reports that all packets have arrived. */
  readonly isPathEmpty?: boolean
}

class Path {
  rate: number
  readonly #options: PathOptions
  readonly #events: EventQueue<() => void> = new EventQueue()
  readonly #random: Random = new Random('path')
  readonly #nodes: LinksMachine[]
  readonly #sender: LinkMachine
  readonly #receiver: LinkMachine
  #now = 1000
  #freeAt = 0
  #seen = { bytes: 0, acks: 0, mostBytes: 0 }

  constructor(options: PathOptions) {
    const { maxWindowBytes = 512 * MIB, lanes = 0 } = options
    this.rate = options.rate
    this.#options = options
    this.#nodes = [0, 1].map(() => new LinksMachine({ minWindowBytes: Math.min(256 * KIB, maxWindowBytes), maxWindowBytes }))
    this.#sender = this.#open(0, () => this.#receiver)
    this.#receiver = this.#open(1, () => this.#sender)
    this.#sender.window.lanes = lanes
    this.#sender.window.networkWaitMs = options.networkWaitMs ?? Infinity
    this.#sender.window.isPathEmpty = () => options.isPathEmpty === true
    this.#sender.start()
    this.#receiver.start()
    this.#fill()
  }

  /** Lets time pass. Returns the share of the rate that was used, the bytes for each acknowledgement, and the most bytes under way. */
  run(ms: number): { readonly used: number; readonly bytesPerAck: number; readonly mostBytes: number } {
    this.#seen = { bytes: 0, acks: 0, mostBytes: 0 }
    for (const end = this.#now + ms; this.#now < end;) {
      this.#now = Math.min(end, this.#events.peekTime(), ...this.#nodes.map((node) => node.nextDeadline()))
      if (this.#events.peekTime() <= this.#now) this.#events.pop()!()
      for (const node of this.#nodes) node.handleTimeout(this.#now)
    }
    const { bytes, acks, mostBytes } = this.#seen
    return { used: bytes / ms / this.rate, bytesPerAck: bytes / acks, mostBytes }
  }

  #open(node: number, other: () => LinkMachine): LinkMachine {
    const self = { name: `n${node}`, address: `n${node}:1`, instance: new Uint8Array(16) }
    const ignore = (): void => undefined
    const say = (said: LinkMessage): void => {
      if (said.type === 'ack') this.#seen.acks++
      this.#events.push(this.#now + this.#options.tripMs / 2, () => {
        other().heard(this.#now)
        other().handle(said, this.#now)
      })
    }
    const outlet = { say, onRoom: () => this.#fill(), onEnd: assert.fail, onHello: ignore, onAcknowledged: ignore, onSilence: ignore }
    return this.#nodes[node]!.open({ self }, outlet, this.#now)
  }

  #fill(): void {
    const { runBytes = MIB, tripMs, lanes } = this.#options
    while (this.#sender.window.hasRoom(this.#now)) {
      this.#sender.sent(runBytes, this.#now)
      this.#seen.mostBytes = Math.max(this.#seen.mostBytes, this.#sender.window.underWayBytes)
      this.#freeAt = Math.max(this.#freeAt, this.#now) + runBytes / this.rate
      this.#events.push(this.#freeAt + tripMs / 2 + (lanes === undefined ? 0 : 30 * this.#random.float()), () => {
        this.#seen.bytes += runBytes
        this.#receiver.heard(this.#now)
        this.#receiver.received(runBytes, this.#now)
      })
    }
  }
}

/** A path that has had `ms` to find its window. */
function settled(options: PathOptions, ms: number): Path {
  const path = new Path(options)
  path.run(ms)
  return path
}

test('a long path is full within a second, and its window stays near three times the bandwidth-delay product', () => {
  const path = settled({ rate: FAST, tripMs: 80 }, 1000)
  assert.ok(path.run(200).used > 0.98)
  const { used, mostBytes } = path.run(30_000)
  assert.ok(used > 0.99, `${used} of the rate`)
  assert.ok(mostBytes < 3.3 * FAST * 80, `${mostBytes} bytes under way`)
})

test('a window shrinks when its long path becomes slower', () => {
  const path = settled({ rate: FAST, tripMs: 80 }, 2000)
  path.rate = FAST / 10
  path.run(6000)
  const { used, mostBytes } = path.run(2000)
  assert.ok(used > 0.98, `${used} of the rate`)
  assert.ok(mostBytes < 3.5 * path.rate * 80, `${mostBytes} bytes under way`)
})

test("a window keeps growing while frames wait for TCP's own window, but not while they wait in the network", () => {
  const heldMs = (networkWaitMs: number): number =>
    settled({ rate: 1000, tripMs: 300, runBytes: 64 * KIB, networkWaitMs }, 6000).run(2000).mostBytes / 1000
  const [free, queued, unknown] = [heldMs(0), heldMs(400), heldMs(Infinity)]
  assert.ok(free > 1.1 * queued && free < 2000, `${free} ms without a queue, and ${queued} ms with one`)
  assert.equal(queued, unknown)
})

test('a window stays larger while its frames wait in the kernel of a busy receiver, but not for longer than a second', () => {
  const heldMs = (isPathEmpty: boolean): number =>
    settled({ rate: 2000, tripMs: 0.4, runBytes: 64 * KIB, isPathEmpty }, 6000).run(2000).mostBytes / 2000
  const [busy, queued] = [heldMs(true), heldMs(false)]
  assert.ok(busy > 1.5 * queued && busy < 1300, `${busy} ms for a busy receiver, and ${queued} ms for a queue`)
})

test('a short path has at most 8 MiB under way, however long it stays full', () => {
  for (const rate of [FAST / 100, FAST / 10, FAST]) {
    const { used, mostBytes } = new Path({ rate, tripMs: 0.4 }).run(25_000)
    assert.ok(used > 0.98, `${used} of the rate`)
    assert.ok(mostBytes <= 9 * MIB, `${mostBytes} bytes under way`)
  }
})

test('lanes whose runs arrive late and out of order fill a quick link, with an acknowledgement for every 4 MiB', () => {
  for (const rate of [1_000_000, 3_000_000]) {
    for (const runBytes of [MIB, 4 * MIB, 16 * MIB]) {
      const { used, bytesPerAck, mostBytes } = settled({ rate, tripMs: 0.2, lanes: 8, runBytes }, 400).run(2000)
      const what = `${used} of ${rate} with runs of ${runBytes}: ${mostBytes} bytes under way, ${bytesPerAck} for each acknowledgement`
      assert.ok(used > 0.95 && bytesPerAck > 3.9 * MIB, what)
      assert.ok(mostBytes >= Math.max(32 * MIB, 2 * 8 * runBytes), what)
    }
  }
})

test('a small window does not keep waiting for the timer of the acknowledgements', () => {
  for (const maxWindowBytes of [64 * KIB, 512 * KIB, 2 * MIB]) {
    const { used } = settled({ rate: FAST / 10, tripMs: 0.2, runBytes: 16 * KIB, maxWindowBytes }, 500).run(500)
    assert.ok(used > 0.95, `${used} of the rate with a window of ${maxWindowBytes}`)
  }
})

test('after a pause, a full window still grows', () => {
  const window = new LinkWindow({ minWindowBytes: 256 * KIB, maxWindowBytes: MIB }, new Uplink(() => undefined), () => undefined)
  window.sent(64 * KIB, 1000)
  window.acknowledged(64 * KIB, 1100, 1050)
  for (const bytes of [64 * KIB, 64 * KIB]) window.sent(bytes, 9000)
  assert.equal(window.hasRoom(9000), false)
  window.acknowledged(128 * KIB, 9100, 9050)
  assert.equal(window.sizeBytes, 192 * KIB)
})

test('after a slow start, a window that runs empty after each long frame still grows', () => {
  const window = new LinkWindow({ minWindowBytes: 256 * KIB, maxWindowBytes: 8 * MIB }, new Uplink(() => undefined), () => undefined)
  let total = 0
  for (let part = 0; part < 8; part++) window.sent(16 * KIB, 1000)
  for (let now = 1100; now <= 1800; now += 100) window.acknowledged((total += 16 * KIB), now, now)
  for (let now = 2000; now < 3000; now += 100) {
    const bytes = Math.max(window.sizeBytes, 256 * KIB)
    window.sent(bytes, now)
    window.hasRoom(now)
    window.acknowledged((total += bytes), now + 50, now + 25)
  }
  assert.equal(window.sizeBytes, 8 * MIB)
})

test("a hello that has waited for the CPU does not keep a mesh's uplink small, if the kernel knows the path", () => {
  const limitWith = (kernelMs: number): number => {
    const uplink = new Uplink<LinkWindow>(() => undefined)
    const open = (helloMs: number): LinkWindow => {
      const window = new LinkWindow({ minWindowBytes: 256 * KIB, maxWindowBytes: 8 * MIB }, uplink, () => undefined)
      window.greeted(0, 0, helloMs)
      window.kernelMs = kernelMs
      return window
    }
    // The link that was opened in time leads to a slow receiver. The other's frames arrive at once, and are acknowledged 60 ms later.
    const [slow, quick] = [open(1), open(80)]
    for (let turn = 0, now = 1000; turn < 40; turn++, now += 200) {
      const [window, tripMs, oneWayMs] = turn % 4 === 0 ? [slow, 190, 150] : [quick, 60, 0]
      const frames = Math.min(64, Math.ceil(uplink.meshLoad((uplink.receivedAt = now)).limitBytes / (16 * KIB)))
      for (let frame = 0; frame < frames; frame++) window.sent(16 * KIB, now)
      window.acknowledged(window.arrivedBytes + frames * 16 * KIB, now + tripMs, now + oneWayMs)
    }
    return uplink.limitBytes
  }
  assert.ok(limitWith(Infinity) < 64 * KIB)
  assert.ok(limitWith(0.1) > 256 * KIB)
})
