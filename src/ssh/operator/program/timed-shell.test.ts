import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { RemoteShell } from '../../shared/remote-shell.ts'
import { TimedShell } from './timed-shell.ts'

function startDownload(): { failures: string[]; clock: ManualClock; printFor: (rounds: number) => void } {
  const [clock, failures] = [new ManualClock(), [] as string[]]
  let print = (): void => undefined
  const run = (_script: string, _input: undefined, onOutput: () => void): Promise<never> => new Promise(() => (print = onOutput))
  const shell = { target: { name: 'web1' }, run, abort: ({ message }: Error) => failures.push(message) }
  void new TimedShell(shell as unknown as RemoteShell, clock).runWhileHeard('the download', '', 600_000)
  const printFor = (rounds: number): void => {
    for (let round = 0; round < rounds; round++) {
      clock.advance(44_000)
      print()
    }
  }
  return { failures, clock, printFor }
}

test('a download may take long while its script prints, and fails its host when it falls silent', () => {
  const { failures, clock, printFor } = startDownload()
  printFor(10)
  assert.equal(failures.length, 0)
  clock.advance(45_000)
  assert.match(failures.join(), /the download has hung for 45/)
})

test('a download that prints for ever fails its host at its limit', () => {
  const { failures, printFor } = startDownload()
  printFor(14)
  assert.match(failures.join(), /the download has hung for 10/)
})
