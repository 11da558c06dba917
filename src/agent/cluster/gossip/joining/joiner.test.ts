import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { Joiner } from './joiner.ts'

interface Attempt {
  readonly at: number
  readonly address: string
  readonly onlyMissing: boolean
}

function joinerWith(
  answers: (address: string, attempt: number) => string | undefined,
  members: number = 2,
): {
  joiner: Joiner
  clock: ManualClock
  attempts: Attempt[]
} {
  const clock = new ManualClock()
  const start = clock.now()
  const attempts: Attempt[] = []
  const joiner = new Joiner({
    clock,
    random: () => 0.5,
    retryMinMs: 1000,
    retryMaxMs: 8000,
    recheckMs: 30_000,
    countMembers: () => members,
    attempt: (address, onlyMissing) => {
      attempts.push({ at: clock.now() - start, address, onlyMissing })
      return Promise.resolve({
        address,
        error: answers(address, attempts.length),
        isSelf: false,
        ...(address === 'balancer' ? { isForwarded: true } : {}),
      })
    },
    onFailure: () => undefined,
  })
  return { joiner, clock, attempts }
}

const settle = async (): Promise<void> => {
  for (let i = 0; i < 10; i++) await Promise.resolve()
}

test('a silent address is retried with growing pauses, and one that answered is checked again', async () => {
  const { joiner, clock, attempts } = joinerWith((_address, attempt) => (attempt < 6 ? 'no answer' : undefined))
  const [outcome] = await joiner.join(['a'])
  assert.equal(outcome!.error, 'no answer')
  for (let step = 0; step < 80; step++) {
    clock.advance(1000)
    await settle()
  }
  assert.deepEqual(
    attempts.map(({ at }) => at),
    [0, 1000, 3000, 7000, 15_000, 23_000, 53_000],
  )
  assert.deepEqual(
    attempts.map(({ onlyMissing }) => onlyMissing),
    [false, true, true, true, true, true, true],
  )
})

test('a load balancer is asked again soon by a node that is alone, and seldom by those of a large cluster', async () => {
  for (const [address, members, pauseMs] of [
    ['balancer', 1, 3000],
    ['balancer', 2, 30_000],
    ['balancer', 3200, 3_000_000],
    ['a', 3200, 30_000],
  ] as const) {
    const { joiner, clock, attempts } = joinerWith(() => undefined, members)
    await joiner.join([address])
    clock.advance(pauseMs - 1)
    assert.equal(attempts.length, 1)
    clock.advance(1)
    assert.equal(attempts.length, 2)
  }
})

test('a removed address is not retried, even if a request to it is in flight', async () => {
  const { joiner, clock, attempts } = joinerWith(() => 'no answer')
  void joiner.join(['a', 'b'])
  joiner.forget(['a'])
  await settle()
  joiner.forget(['b'])
  clock.advance(60_000)
  await settle()
  assert.equal(attempts.length, 2)
})

test('after the stop nothing is tried any more', async () => {
  const { joiner, clock, attempts } = joinerWith(() => 'no answer')
  await joiner.join(['a', 'b'])
  joiner.stop()
  clock.advance(100_000)
  await settle()
  assert.equal(attempts.length, 2)
})
