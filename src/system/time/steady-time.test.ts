import assert from 'node:assert/strict'
import test from 'node:test'
import type { Clock } from './clock.ts'
import { ManualClock } from '../testing/manual-clock.ts'
import { SteadyTime, systemUptime } from './steady-time.ts'
import type { TimeMark } from './steady-time.ts'

const MINUTE = 60_000
const YEAR = 365 * 24 * 60 * MINUTE

/** A machine whose clock can be set and which can be switched off. */
class Machine {
  readonly real: ManualClock = new ManualClock(1_700_000_000_000)
  readonly clock: Clock = {
    now: () => this.real.now() + this.setBy,
    schedule: (delayMs, callback) => this.real.schedule(delayMs, callback),
  }
  setBy = 0
  #boot = 1
  #bootedAt = this.real.now()

  reboot(offMs: number): void {
    this.real.advance(offMs)
    this.#boot++
    this.#bootedAt = this.real.now()
  }

  time(mark?: TimeMark): SteadyTime {
    const [boot, bootedAt] = [String(this.#boot), this.#bootedAt]
    return new SteadyTime(this.clock, { boot, now: () => this.real.now() - bootedAt }, mark)
  }
}

test('setting the clock changes no duration, nor does a restart of the process', () => {
  for (const jump of [60 * MINUTE, -60 * MINUTE, 50 * YEAR, -50 * YEAR]) {
    const machine = new Machine()
    const time = machine.time()
    const start = time.now()
    assert.equal(start, machine.clock.now(), 'a new ledger begins with the time of the clock')
    machine.real.advance(MINUTE)
    machine.setBy = jump
    assert.equal(time.now() - start, MINUTE)
    const mark = time.mark()
    machine.setBy = -jump
    machine.real.advance(MINUTE)
    const next = machine.time(mark)
    assert.equal(next.now() - start, 2 * MINUTE)
    assert.equal(next.reliableFromMs, 0)
    assert.equal(next.clockAt(next.now() - MINUTE), machine.clock.now() - MINUTE)
  }
})

test('after a reboot the clock tells how long the machine was off', () => {
  const machine = new Machine()
  const time = machine.time()
  const mark = time.mark()
  machine.reboot(10 * MINUTE)
  const next = machine.time(mark)
  assert.equal(next.now() - mark.steadyMs, 10 * MINUTE)
  assert.equal(next.reliableFromMs, 0)
})

test('a clock that stood still or went back while the machine was off is not believed', () => {
  for (const setBy of [-10 * MINUTE, -YEAR]) {
    const machine = new Machine()
    const mark = machine.time().mark()
    machine.reboot(10 * MINUTE)
    machine.setBy = setBy
    machine.real.advance(500)
    const next = machine.time(mark)
    assert.equal(next.now() - mark.steadyMs, 500, 'it was away for as long as it is up, at the least')
    assert.equal(next.reliableFromMs, next.now())
    const later = machine.time(next.mark())
    assert.equal(later.reliableFromMs, next.reliableFromMs, 'which is remembered')
  }
})

test('a callback comes at its time, also where no timer is as long', () => {
  const machine = new Machine()
  // Like the timers of Node, these last some weeks at most.
  const clock: Clock = {
    now: () => machine.clock.now(),
    schedule: (delayMs, callback) => machine.clock.schedule(Math.min(delayMs, 24 * MINUTE), callback),
  }
  const time = new SteadyTime(clock, { boot: '1', now: () => machine.real.now() })
  let calls = 0
  time.wakeAt(time.now() + 60 * MINUTE, () => calls++)
  const cancel = time.wakeAt(time.now() + 60 * MINUTE, () => assert.fail('it was cancelled'))
  machine.real.advance(30 * MINUTE)
  cancel()
  machine.real.advance(30 * MINUTE - 1)
  assert.equal(calls, 0)
  machine.real.advance(1)
  assert.equal(calls, 1)
  machine.real.advance(YEAR)
  assert.equal(calls, 1)
})

test('the uptime of this machine goes forward', () => {
  const before = systemUptime.now()
  assert.ok(systemUptime.now() >= before && before > 0)
})
