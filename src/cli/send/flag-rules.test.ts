import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from 'commander'
import { createProgram } from '../program.ts'
import { flagsOnDirectWay, refuseByWay, refuseCombinations } from './flag-rules.ts'
import { SEND_FLAGS } from './send-flags.ts'

async function commandOf(name: string): Promise<Command> {
  let command = await createProgram(false)
  for (const word of name.split(' ')) command = command.commands.find((one) => one.name() === word)!
  return command
}

async function valuesOf(flags: string): Promise<object> {
  const command = await commandOf('send')
  command.parseOptions(flags.split(' '))
  return command.opts()
}

/** Runs a command's checks without its action. */
async function check(name: string, args: string): Promise<void> {
  const command = await commandOf(name)
  await command.action(() => undefined).parseAsync(args.split(' '), { from: 'user' })
}

test('the table has a row for each flag of send, and no other', async () => {
  const names = new Set((await commandOf('send')).options.map((option) => option.attributeName()))
  names.delete('h')
  assert.deepEqual([...names].toSorted(), Object.keys(SEND_FLAGS).toSorted())
})

test('each flag that comes with --ssh is refused without it, in every command', async () => {
  for (const name of ['send', 'image send', 'undo', 'releases', 'up']) {
    const command = await commandOf(name)
    for (const option of command.options.filter((one) => one.helpGroupHeading === 'Over ssh:' && one.long !== '--ssh')) {
      const values = { [option.attributeName()]: true }
      await assert.rejects(refuseByWay(command.name(), values), {
        message: new RegExp(`^${option.long} needs --ssh, because .+\\. .+\\.$`),
      })
      await refuseByWay(command.name(), { ...values, ssh: ['web1'] })
    }
  }
})

test('a flag that needs agents is refused with --ssh, with the reason and the next step', async () => {
  await assert.rejects(check('send', 'a --ssh web1 --standing'), /--standing cannot be combined with --ssh, because no agent .* up --ssh/)
  await assert.rejects(check('undo', 'a --ssh web1 --allow absent-members'), /every listed host counts/)
  const refused = {
    'send a': 'to=all here detach watch pause=1s upload agent-path api=a token-file=a window=a skip-absent require-inventory',
    'image send a': 'to=all standing detach upload api=a token-file=a',
    'undo a': 'to=all detach api=a token-file=a',
    'releases a': 'all api=a token-file=a',
    'up ': 'name=a data=a config=a',
  }
  for (const [usage, flags] of Object.entries(refused))
    for (const flag of flags.split(' ')) {
      const [, name, operand] = /^(.*) (.*)$/.exec(usage)!
      const message = new RegExp(`^--${flag.split('=')[0]} cannot be combined with --ssh, because .+\\. .+\\.$`)
      await assert.rejects(check(name!, `--ssh web1 --${flag} ${operand}`.trim()), { message })
    }
})

test('flags that contradict each other, or lack another one, are refused', async () => {
  const refusals = {
    '--watch -n': /--watch cannot be combined with --dry-run, because/,
    '--then a --no-then': /--no-then cannot be combined with --then/,
    '--max-failed 1': /--max-failed needs --batch or --once, because .* Add --batch or --once/,
    '--shared a': /--shared needs --release/,
  }
  for (const [flags, message] of Object.entries(refusals)) await assert.rejects(refuseCombinations(await valuesOf(flags)), message)
  for (const flags of ['--max-failed 1 --once a --release', '--watch --pause 1s', '--release --delete --force'])
    await refuseCombinations(await valuesOf(flags))
})

test('a flag whose promise holds anyway passes, and one that needs the memory of agents is refused over ssh', async () => {
  await check('send', 'a --ssh web1 --require-all --no-stale-if-error --relay-port 1 --hook-timeout 1s')
  for (const flag of ['--stale-if-error', '--source-key=a'])
    await assert.rejects(check('send', `https://example.com/a --ssh web1 ${flag}`), /only installed agents remember/)
})

test('only the flags and values that a shell cannot carry out change the way', async () => {
  const named = async (kind: 'relays' | 'prefers', flags: string): Promise<string> =>
    flagsOnDirectWay(kind, await valuesOf(flags))
      .map(({ flag }) => flag)
      .join()
  for (const flags of ['--priority low', '--priority high', '--release', '--replace']) assert.equal(await named('relays', flags), flags)
  assert.equal(await named('relays', '--batch 1'), '--batch')
  assert.equal(await named('relays', '--priority Normal --differences always --then a --check a --delete'), '')
  assert.equal(await named('prefers', '--differences always'), '--differences always')
  assert.equal(await named('prefers', '--differences off'), '')
})
