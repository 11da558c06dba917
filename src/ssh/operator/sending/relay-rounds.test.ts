import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { gate, turns } from '../../../system/testing/test-time.ts'
import { RelayRounds } from './relay-rounds.ts'

function roundsOf(hosts: number) {
  const [clock, begun, [ended, end]] = [new ManualClock(), [] as string[], gate()]
  const rounds = new RelayRounds(hosts, clock, (targets) => (begun.push(targets.map(({ name }) => name).join('')), ended))
  const join = (name: string): Promise<void> => rounds.join({ name, host: name, user: undefined, port: undefined })
  return { clock, begun, end, rounds, join }
}

test('a round begins at once when no other host can join it', async () => {
  const { begun, end, rounds, join } = roundsOf(3)
  const joined = [join('a'), join('b')]
  await turns()
  assert.deepEqual(begun, [])
  rounds.pass()
  end()
  await Promise.all(joined)
  assert.deepEqual(begun, ['ab'])
})

test('a round waits only a while for silent hosts, and those that come during it share the next one', async () => {
  const { clock, begun, end, rounds, join } = roundsOf(4)
  rounds.noteLogin(3000)
  const joined = [join('a')]
  clock.advance(5999)
  joined.push(join('b'))
  clock.advance(6000)
  await turns()
  joined.push(join('c'))
  clock.advance(60_000)
  await turns()
  joined.push(join('d'))
  assert.deepEqual(begun, ['ab'])
  end()
  await Promise.all(joined)
  assert.deepEqual(begun, ['ab', 'cd'])
})
