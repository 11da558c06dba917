import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ReachAnswer } from '../../credentials/certificates/join-client.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { OrdinaryMark } from './ordinary-mark.ts'
import { ReachWatch, type GossipView } from './reach-watch.ts'

const PLACE = { address: '192.168.1.11', gossipPort: 7946, swarmPort: 7947 }
const REACHED: ReachAnswer = {
  ...{ member: 'hq', isSeed: true, knowsOutbound: true, seenAddress: PLACE.address },
  ...{ listed: { ...PLACE, isLive: true }, closed: [] },
}
const SHUT: ReachAnswer = { ...REACHED, closed: ['swarm', 'gossip-tcp', 'gossip-udp'] }
const BEHIND_NAT: ReachAnswer = { ...SHUT, seenAddress: '203.0.113.7' }
const HOUR_MS = 3_600_000

/** A member whose seeds give the answers that the test sets. */
class Kiosk {
  readonly clock = new ManualClock()
  readonly watch: ReachWatch
  view: GossipView = { own: { name: 'kiosk', ...PLACE, interfaces: [], file: '' }, incarnation: 1, memberCount: 2, hasLiveSeed: true }
  answers: ReachAnswer[]
  isCertified = false
  mark: OrdinaryMark = {}
  trials = 0
  isOutbound = false

  constructor(...answers: ReachAnswer[]) {
    this.answers = answers
    this.watch = new ReachWatch({
      view: () => this.view,
      ask: async () => (this.trials++, this.answers),
      isCertified: async () => this.isCertified,
      readMark: async () => this.mark,
      changeMark: async (change) => void Object.assign(this.mark, change),
      becomeOutbound: async () => void (this.isOutbound = true),
      clock: this.clock,
      log: { debug: () => undefined, info: () => undefined, warn: () => undefined },
    })
  }

  /** Lets the watch work for a time, and returns the code of its problem and whether the machine has become outbound. */
  async after(ms: number): Promise<[string | undefined, boolean]> {
    for (const end = this.clock.now() + ms; this.clock.now() <= end && !this.isOutbound;) this.clock.advance(await this.watch.look())
    return [this.watch.problem?.code, this.isOutbound]
  }
}

test('a machine that starts behind NAT becomes outbound once the fault has lasted, and later if gossip does not get through', async () => {
  const kiosk = new Kiosk(BEHIND_NAT)
  assert.deepEqual(await kiosk.after(4000), [undefined, false])
  assert.deepEqual(await kiosk.after(4000), ['behind-nat', true])
  const unheard = new Kiosk({ ...BEHIND_NAT, listed: undefined, closed: [] })
  assert.deepEqual(await unheard.after(50_000), [undefined, false])
  assert.deepEqual(await unheard.after(50_000), ['members-not-met', true])
})

test('a member at a known address asks only on a sign of trouble, or after about an hour', async () => {
  const kiosk = Object.assign(new Kiosk(REACHED), { isCertified: true })
  await kiosk.after(HOUR_MS / 4)
  assert.equal(kiosk.trials, 0)
  for (const change of [{ incarnation: 2 }, { hasLiveSeed: false }]) {
    const before: number = kiosk.trials
    kiosk.view = { ...kiosk.view, ...change }
    await kiosk.after(0)
    assert.equal(kiosk.trials, before + 1)
  }
  kiosk.view = { ...kiosk.view, hasLiveSeed: true }
  kiosk.answers = [{ ...REACHED, closed: ['swarm'] }]
  assert.deepEqual(await kiosk.after(2 * HOUR_MS), ['ports-closed', false])
})

test('an outage of any length is reported while it lasts, and makes no outbound member where a seed has seen or reached it', async () => {
  const inRack = Object.assign(new Kiosk(REACHED), { isCertified: true })
  const forwarded = new Kiosk({ ...BEHIND_NAT, closed: [] })
  for (const kiosk of [inRack, forwarded]) {
    const { answers } = kiosk
    await kiosk.after(0)
    for (const [answer, code] of [[SHUT, 'ports-closed'] as const, [BEHIND_NAT, 'behind-nat'] as const]) {
      kiosk.answers = [answer]
      assert.deepEqual(await kiosk.after(2 * HOUR_MS), [code, false])
    }
    kiosk.answers = answers
    assert.deepEqual(await kiosk.after(0), [undefined, false])
  }
})

test('only the word of seeds counts, and only if none of them reaches the machine or sees its own address', async () => {
  assert.deepEqual(await new Kiosk().after(HOUR_MS), [undefined, false])
  assert.deepEqual(await new Kiosk({ ...BEHIND_NAT, isSeed: false }).after(HOUR_MS), [undefined, false])
  assert.deepEqual(await new Kiosk(BEHIND_NAT, REACHED).after(HOUR_MS), [undefined, false])
  assert.deepEqual(await new Kiosk(BEHIND_NAT, SHUT).after(HOUR_MS), ['behind-nat', false])
  assert.deepEqual(await new Kiosk(BEHIND_NAT, { ...REACHED, isSeed: false }).after(HOUR_MS), ['behind-nat', true])
})

test('after --no-outbound, and while up decides, the NAT is only reported', async () => {
  assert.deepEqual(await Object.assign(new Kiosk(BEHIND_NAT), { mark: { isWanted: true } }).after(HOUR_MS), ['behind-nat', false])
  const held = new Kiosk(BEHIND_NAT)
  held.mark = { heldUntil: held.clock.now() + 60_000 }
  assert.deepEqual(await held.after(50_000), ['behind-nat', false])
  assert.deepEqual(await held.after(50_000), ['behind-nat', true])
})
