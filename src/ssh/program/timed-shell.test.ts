import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../agent/base/testing/manual-clock.ts'
import type { RemoteShell } from '../connection/remote-shell.ts'
import { TimedShell } from './timed-shell.ts'

test('a download may take any time while its script prints, and fails its host when it falls silent', () => {
  const [clock, failures] = [new ManualClock(), [] as string[]]
  let print = (): void => undefined
  const run = (_script: string, _input: undefined, onOutput: () => void): Promise<never> => new Promise(() => (print = onOutput))
  const shell = { target: { name: 'web1' }, run, abort: ({ message }: Error) => failures.push(message) }
  void new TimedShell(shell as unknown as RemoteShell, clock).runWhileHeard('the download', '')
  for (let round = 0; round < 10; round++) {
    clock.advance(44_000)
    print()
  }
  assert.equal(failures.length, 0)
  clock.advance(45_000)
  assert.match(failures.join(), /the download has hung for 45/)
})
