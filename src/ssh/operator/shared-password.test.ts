import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ManualClock } from '../../system/testing/manual-clock.ts'
import type { PolycastError } from '../../system/errors.ts'
import { SharedPassword, type PasswordSource, type PasswordTry } from './shared-password.ts'

/** Four hosts ask at once. `tries` and `errors` fill as they get their turns. */
async function asking(read: PasswordSource['read'] = async () => 'secret') {
  const clock = new ManualClock()
  const password = new SharedPassword({ of: 'sudo', read }, clock)
  const tries: PasswordTry[] = []
  const errors: string[] = []
  const ask = (name: string): Promise<unknown> =>
    password.take({ name, host: name, user: undefined, port: undefined }, new AbortController().signal).then(
      (given) => tries.push(given!),
      ({ message }: PolycastError) => errors.push(message),
    )
  const end = async (verdict?: 'accepted' | 'refused'): Promise<number> => {
    tries.at(-1)!.end(verdict)
    await nextTurn()
    return tries.length
  }
  for (const name of ['web1', 'web2', 'web3', 'web4']) void ask(name)
  await nextTurn()
  return { clock, tries, errors, ask, end }
}

test('a password that two hosts have refused goes to no third one, and to no host twice', async () => {
  const { tries, errors, ask, end } = await asking()
  assert.deepEqual([tries.length, await end('refused'), await end('refused')], [1, 2, 2])
  await ask('web1')
  assert.equal(errors[1], 'sudo has failed on web4: the password was not tried, because web1 and web2 have refused it.')
  assert.equal(errors[2], 'sudo has failed on web1: it does not accept the password.')
})

test('when the first host has another password and the second accepts, all others go on at once', async () => {
  const { end } = await asking()
  assert.deepEqual([await end('refused'), await end('accepted')], [2, 4])
})

test('a host that is lost or hangs passes its turn on', async () => {
  const { clock, tries, end } = await asking()
  assert.equal(await end(), 2)
  clock.advance(5000)
  await nextTurn()
  assert.equal(tries.length, 3)
})

test('after a typo the question comes again, and the host that has refused may try the new password', async () => {
  const { tries, ask, end } = await asking(async (refusedBy) => (refusedBy === 'web1' ? 'secret' : 'typo'))
  await end('refused')
  await end('accepted')
  await ask('web1')
  assert.equal(tries.map(({ password }) => password).join(' '), 'typo secret secret secret secret')
})
