import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Command } from 'commander'
import { createProgram } from '../program.ts'
import { refuseIdleArguments } from './idle-arguments.ts'

const allOf = (command: Command): Command[] => [command, ...command.commands.flatMap(allOf)]
const wordsOf = (command: Command): string[] => (command.parent === null ? [] : [...wordsOf(command.parent), command.name()])

/** Parses a command line without its action. `''` stands for an empty word. */
async function check(line: string): Promise<void> {
  const program = await createProgram(line.startsWith('agent'))
  for (const command of allOf(program)) {
    command.exitOverride().configureOutput({ writeErr: () => undefined })
    if (command.commands.length === 0 || command.name() === 'members') command.action(() => undefined)
  }
  refuseIdleArguments(program)
  const words = line.split(' ').map((word) => (word === "''" ? '' : word))
  await program.parseAsync(words, { from: 'user' })
}

test('every flag of every command refuses an empty value, except the one that names no configuration file', async () => {
  for (const command of allOf(await createProgram(false))) {
    const operands = command.registeredArguments.filter(({ required }) => required).map(() => 'a')
    const mandatory = command.options.flatMap((option) => (option.mandatory ? [option.long, 'a'] : []))
    for (const { long, description } of command.options.filter(({ required, optional }) => required || optional)) {
      const line = [...wordsOf(command), ...operands, long, "''", ...mandatory].join(' ')
      if (description.includes('POLYCAST_CONFIG')) await check(line)
      else await assert.rejects(check(line), /is empty|is invalid/, line)
    }
  }
})

test('an empty operand is refused, unless it is a message, a value or a prefix', async () => {
  for (const line of ["send a '' --to all", "undo ''", "content rm a ''", "deliveries show ''", "releases ''"])
    await assert.rejects(check(line), /The argument <\w+> is empty/, line)
  for (const line of ["pub a ''", "event a ''", "state set a ''", "state watch ''", "agent --http-proxy ''"]) await check(line)
})

test('a second value that would drop the first is refused, and so is a flag with its negation', async () => {
  const refusals = {
    'send a --then b --then c': /--then takes one value.*&&/,
    'send a --dest b --dest=c': /--dest takes one value/,
    'send a --priority low --priority high': /--priority takes one value/,
    'send a --ssh-way direct --ssh-way relay': /--ssh-way takes one value/,
    'event a --to b --to c': /comma: --to A,B/,
    'up --join a --join b': /comma: --join A,B/,
    'agent --name a --name b': /--name takes one value/,
    'send a --hook-output --no-hook-output': /--hook-output and --no-hook-output contradict/,
    'get a --no-overwrite --overwrite': /--no-overwrite and --overwrite contradict/,
    'agent --seed --no-seed': /contradict/,
  }
  for (const [line, message] of Object.entries(refusals)) await assert.rejects(check(line), message, line)
})

test('a flag may be repeated with the same value, or if it gathers its values', async () => {
  await check('send a --dest b --dest b --priority low --priority LOW --delete --delete')
  await check('send a --exclude b --exclude c --shared b --shared c --ssh b --ssh c --allow source-empty --allow dest-has-releases')
  await check('agent --join a --join b --cache-via-seeds a --cache-via-seeds b')
})
