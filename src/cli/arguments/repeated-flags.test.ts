import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createProgram } from '../program.ts'
import { warnOfRepeatedFlags } from './repeated-flags.ts'

async function flagsWarnedOf(name: string, ...args: string[]): Promise<string[]> {
  const command = (await createProgram(name === 'agent')).commands.find((one) => one.name() === name)!
  const flags: string[] = []
  warnOfRepeatedFlags(command, (text) => flags.push(text.split(' ')[1]!))
  command.parseOptions(args)
  return flags
}

const twice = (flag: string, one = 'a', other = 'b'): string[] => [flag, one, flag, other]

test('a flag with one value is warned of once if its values differ', async () => {
  const args = [...twice('--dest'), '--dest=c', ...twice('--name', 'a', 'a'), ...twice('--priority', 'low', 'high')]
  assert.deepEqual(await flagsWarnedOf('send', ...args), ['--dest', '--priority'])
})

test('flags that gather their values may be repeated', async () => {
  assert.deepEqual(await flagsWarnedOf('send', ...['--exclude', '--shared', '--ssh'].flatMap((flag) => twice(flag))), [])
  assert.deepEqual(await flagsWarnedOf('agent', ...['--cache-via-seeds', '--join', '--name'].flatMap((flag) => twice(flag))), ['--name'])
})

test('the warning of a flag that takes a list mentions the comma', async () => {
  const command = (await createProgram(false)).commands.find((one) => one.name() === 'up')!
  const warnings: string[] = []
  warnOfRepeatedFlags(command, (text) => warnings.push(text))
  command.parseOptions([...twice('--join'), ...twice('--token')])
  assert.deepEqual(
    warnings.map((text) => text.split('last counts')[1]),
    ['; to give several, write --join A,B with a comma\n', '\n'],
  )
})
