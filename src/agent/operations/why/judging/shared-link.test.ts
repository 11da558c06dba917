/** The time and the rate of a link that several connections use in turns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recorded } from '../testing/recording.ts'
import type { Evidence, Witness } from './evidence.ts'
import { judge } from './judge.ts'

/** A mesh on the testbed. Six connections cross a link of 1 Mbit/s, and none is busy for half of the time. */
const IN_TURNS = recorded({
  h4: [
    [0, 14311, 58, 0, 365, 950],
    [
      ['h5', 943866, 145, 52, 672, 0, 3],
      ['h6', 628998, 142, 68, 447, 0, 7],
      ['h8', 379952, 5644, 6596, 275, 0, 344],
      ['h7', 346751, 5583, 5504, 245, 0, 357],
    ],
    { zone: 'near' },
  ],
  h5: [
    [881, 12831, 735, 0, 192, 376],
    [
      ['h6', 943866, 250, 88, 680, 0, 2],
      ['h7', 395863, 5905, 6208, 295, 0, 402],
      ['h8', 184247, 4961, 6132, 144, 0, 434],
    ],
    { zone: 'near' },
  ],
  h6: [
    [387, 14153, 257, 0, 183, 344],
    [
      ['h5', 628998, 619, 72, 462, 0, 3],
      ['h8', 209955, 5467, 5620, 156, 0, 370],
      ['h7', 110755, 4285, 4100, 81, 0, 479],
    ],
    { zone: 'near' },
  ],
  h7: [[13935, 13844, 13791, 0, 343, 672], [['h8', 818207, 947, 364, 657, 0, 3]], { zone: 'far' }],
  h8: [[13931, 13838, 13749, 0, 324, 694], [['h7', 719495, 832, 336, 582, 0, 11]], { zone: 'far' }],
})

function withFarMembers(more: Partial<Witness>): Evidence {
  return { ...IN_TURNS, witnesses: IN_TURNS.witnesses.map((one) => (one.zone === 'far' ? { ...one, ...more } : one)) }
}

test('when connections take turns on a shared link, the link is blamed and its own rate is reported', () => {
  const { cause, sentence, figures, bound } = judge(IN_TURNS)
  assert.equal(cause, 'shared-link')
  assert.match(sentence, /^The link from the zone near to the zone far limited it/)
  assertOneMbit(figures['bytesPerSec'])
  assertOneMbit(bound?.limits[0]?.bytesPerSec)
})

test("yielding on a shared link is the cause only if other traffic was measured, since the queue may be the delivery's own", () => {
  const causeWith = (bytesPerSec: number): string => {
    const yielded = [{ to: 'traffic' as const, ms: 4000, bytesPerSec }]
    return judge({ ...IN_TURNS, witnesses: IN_TURNS.witnesses.map((one) => (one.name === 'h4' ? { ...one, yielded } : one)) }).cause
  }
  assert.deepEqual([causeWith(0), causeWith(50_000)], ['shared-link', 'yielding'])
})

test('a pause does not count as time of the shared link', () => {
  for (const pausedMs of [5000, 20_000]) {
    const { cause, figures } = judge(withFarMembers({ receivingMs: 13_800 + pausedMs, pausedMs }))
    assert.equal(cause, 'shared-link')
    assertOneMbit(figures['bytesPerSec'])
  }
})

test('when packets were not queued, connections that take turns are not assumed to fill a shared link', () => {
  const witnesses = IN_TURNS.witnesses.map((one) => ({
    ...one,
    links: one.links.map((link) => ({ ...link, tcp: { ...link.tcp!, rttMs: 1 } })),
  }))
  assert.equal(judge({ ...IN_TURNS, witnesses }).cause, 'unknown')
})

function assertOneMbit(bytesPerSec = 0): void {
  assert.equal(((8 * bytesPerSec) / 1e6).toFixed(1), '1.0')
}
