import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RateLimit } from '../rates/rate-limit.ts'
import { LimitShares } from './limit-shares.ts'

const LIMIT = 1_000_000
const STEP_MS = 50
const RUN_BYTES = 32_768
/** The part of a session's rate that the limit counts. The rest is headers. */
const PAYLOAD_SHARE = 0.97

class Session {
  bytesPerSec = 0
  readonly wantsBytesPerSec: number
  readonly #shares: LimitShares

  constructor(shares: LimitShares, wantsBytesPerSec: number) {
    this.#shares = shares
    this.wantsBytesPerSec = wantsBytesPerSec
    this.shareChanged()
  }

  shareChanged(): void {
    this.bytesPerSec = this.#shares.bytesPerSec
  }
}

class Node {
  now = 0
  readonly limit: RateLimit = new RateLimit(LIMIT, () => this.now)
  readonly shares: LimitShares = new LimitShares(this.limit)
  readonly sessions: Session[] = []

  begin(wantsBytesPerSec: number = Infinity): void {
    const session = new Session(this.shares, wantsBytesPerSec)
    this.sessions.push(session)
    this.shares.add(session, this.now)
  }

  /** Gives the tenths of the limit that the links and each session have used in this time. */
  run(ms: number, { areLinksBusy = false } = {}): number[] {
    const sent = [0, ...this.sessions.map(() => 0)]
    for (const until = this.now + ms; this.now < until; this.now += STEP_MS) {
      for (const [k, session] of this.sessions.entries()) {
        const bytes = (PAYLOAD_SHARE * Math.min(session.bytesPerSec, session.wantsBytesPerSec) * STEP_MS) / 1000
        sent[k + 1]! += bytes
        this.limit.take(bytes)
        this.shares.sent(session, bytes, this.now)
      }
      for (; areLinksBusy && this.limit.waitMs() === 0; sent[0]! += RUN_BYTES) this.limit.take(RUN_BYTES)
    }
    return sent.map((bytes) => Math.round((10_000 * bytes) / ms / LIMIT))
  }
}

test('a session has the whole limit, gives half of it to busy links, and gets it back', () => {
  const node = new Node()
  node.begin()
  assert.deepEqual(node.run(2000), [0, 10])
  node.run(1500, { areLinksBusy: true })
  assert.deepEqual(node.run(4000, { areLinksBusy: true }), [5, 5])
  node.run(4000)
  assert.deepEqual(node.run(2000), [0, 10])
})

test('sessions share the limit from their start, and with the links', () => {
  const node = new Node()
  node.begin()
  node.begin()
  assert.deepEqual(node.run(2000), [0, 5, 5])
  node.run(1500, { areLinksBusy: true })
  assert.deepEqual(node.run(4000, { areLinksBusy: true }).slice(1), [3, 3])
  node.run(6000)
  node.shares.remove(node.sessions.pop()!)
  assert.deepEqual(node.run(2000), [0, 10])
})

test('a session with a slow source leaves the rest to another', () => {
  const node = new Node()
  node.begin(LIMIT / 10)
  node.begin()
  node.run(3000)
  assert.deepEqual(node.run(2000), [0, 1, 8])
})

test('without a limit no session is limited', () => {
  const node = new Node()
  node.limit.set(0)
  node.begin(LIMIT)
  node.begin(LIMIT)
  assert.deepEqual(node.run(2000), [0, 10, 10])
  assert.equal(node.shares.bytesPerSec, Infinity)
})
