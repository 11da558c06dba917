/**
 * Each spelling of a flag or an option that the last release accepts still gives the same value. The expected values come from the
 * released code, which runs here beside today's.
 */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import type { Command, Option } from 'commander'
import type * as FileModule from '#src/agent/operations/config/file.js'
import type * as FlagsModule from '#src/agent/operations/config/flags.js'
import type { Kind, OptionRow } from '#src/agent/operations/config/option.js'
import type * as OptionsModule from '#src/agent/operations/config/options.js'
import type * as ResolveModule from '#src/agent/operations/config/resolve.js'
import { modulesOf, skipWithout, VERSION_0_6 } from './testing/released-programs.ts'

/** The parts of a version that parse. */
type Parsers = typeof FileModule & typeof FlagsModule & typeof OptionsModule & typeof ResolveModule & { program: Command; agent: Command }

/** Values for any flag of a command. */
const TEXTS = ['2', '0', '90s', '10%', 'a', 'a,b', 'a b', 'k=v,l=w', 'a:b/c', '@a', 'LOW', '', '-']

const TIMES = ['0', '2', '90', '1.5s', '250ms', '5m', '1h30m', '7d', '10 s']
const SIZES = ['0', '65536', '512K', '64MB', '64MiB', '1.5G', '10gb']
const RATES = ['0', '1000000', '20mbit', '1gbit', '5MB/s', '5MiB/s', '2M', '100Mbps']
/** Values for the options of each kind. The flag is also repeated with the first two. */
const VALUES: Record<Kind, readonly string[]> = {
  text: ['a', 'eu-1', '007', 'a,b', '', 'off', '239.255.0.0/16', 'eth0', 'https://example.com', '[a-z]+'],
  integer: ['1', '4', '0', '016', '100', '1400', '10000'],
  port: ['7000', '0', '07001'],
  bytes: SIZES,
  space: [...SIZES, '50%', '2.5 %'],
  rate: RATES,
  'timed-rate': [...RATES, '08:00,10mbit 18:00,off', 'Mon-08:00,1MB Sat-00:00,off', '08:00,pause 18:00,1M'],
  duration: TIMES,
  boolean: ['true', 'false', 'yes', 'No', 'on', 'off', '1', '0'],
  choice: ['true', 'false', 'AUTO'],
  ip: ['127.0.0.2', '::1', '0.0.0.0'],
  address: ['127.0.0.1:7000', '[::1]:7001', '7002', ':7003', 'localhost:7004', '', 'off'],
  path: ['/a/b', 'a', '~/a', '/a,b', '/a b/', ''],
  proxy: ['http://proxy:3128', 'proxy:3128', 'http://user:a,b@proxy', 'socks5://proxy:1080', '', 'off'],
  catalog: ['embedded', 'Embedded', 'etcd://a:2379', 'etcd://a:2379,b:2379/prefix'],
  'host-list': ['a', 'b:7000', 'a,b:7000', 'a, b,', '[::1]:7000', ''],
  'name-list': ['a.example', '10.0.0.1', 'a,b', ''],
  'pattern-list': ['a', 'a.*', 'a,b', '>', ''],
  'origin-list': ['https://a.example', 'HTTP://B.example:80/', 'https://a.example,https://b.example', '*', ''],
  'path-list': ['/a', 'b', '/a,/b', '~/a', ''],
  tags: ['a=1', 'b=2', 'a=1,b=2', ' a = 1 ,', ''],
  'handler-list': ['user:a=echo a,b', 'echo b', 'member-join,member-leave=echo a', 'echo a\necho b', ''],
  'hook-list': ['a=echo a,b', 'b=X=1 echo b', 'a=echo a\nb=echo b', ''],
  'upstream-list': ['pypi=https://a.example', 'npm=https://b.example/', 'pypi=https://a.example,npm=https://b.example', ''],
  'upstream-names': ['pypi', 'NPM', 'pypi,npm', 'pypi, npm,', '*', ''],
}

const HOST = {
  ...{ hostName: 'host', isRoot: false, homeDirectory: '/home/user', stateDirectory: '/home/user/state', currentDirectory: '/cwd' },
  ...{ interfaceAddresses: ['10.0.0.1'], isSecured: () => true },
}
/** Options that others depend on. */
const BESIDE: Record<string, Record<string, string>> = {
  'cache-via-seeds': { POLYCAST_CACHE: 'pypi=https://a.example,npm=https://b.example' },
  'play-bind': { POLYCAST_PLAY_STREAMS: '*' },
}

/** The commands whose state before any parsing has been saved. */
const saved = new WeakSet<Command>()
const today = await parsersIn(path.join(import.meta.dirname, '../..'))

test('the spellings of 0.6.0 keep their values', { skip: skipWithout(VERSION_0_6) }, async () => {
  const released = await parsersIn(modulesOf(VERSION_0_6))
  const changes = [
    ...changedFlags(released.program, today.program),
    ...released.OPTION_NAMES.flatMap((name) => changedSpellings(released, released.optionRow(name))),
  ]
  assert.deepEqual(changes, [])
})

async function parsersIn(dist: string): Promise<Parsers> {
  const load = (file: string): Promise<object> => import(pathToFileURL(path.join(dist, file)).href)
  const files = ['cli/program.js', ...['file', 'flags', 'options', 'resolve'].map((name) => `agent/operations/config/${name}.js`)]
  const parts = Object.assign({}, ...(await Promise.all(files.map(load))))
  const program: Command = await parts.createProgram(true, true)
  return { ...parts, program, agent: program.commands.find((command) => command.name() === 'agent') }
}

/** Describes each spelling of this command's flags, and of those of its subcommands, that today's command reads in another way. */
function changedFlags(released: Command, current: Command | undefined): string[] {
  if (current === undefined) return [`${released.name()} is gone`]
  // The agent's other flags are its options, which are compared by their values in the configuration.
  const isCompared = ({ long = '', short }: Option): boolean =>
    released.name() === 'agent' ? long.endsWith('config') : long !== '--version' && short !== '-h'
  const spellings = released.options.filter(isCompared).flatMap(spellingsOf)
  return [
    ...spellings.flatMap((args) => difference(`${released.name()} ${args.join(' ')}`, parsed(released, args), parsed(current, args))),
    ...released.commands.flatMap((below) =>
      [below.name(), ...below.aliases()].flatMap((name) =>
        changedFlags(
          below,
          current.commands.find((one) => one.name() === name || one.aliases().includes(name)),
        ),
      ),
    ),
  ]
}

function spellingsOf({ long, short, required, optional, argChoices = [] }: Option): string[][] {
  return [long, short].flatMap((flag) => {
    if (flag === undefined) return []
    if (!required && !optional) return [[flag, 'operand']]
    const values = [...argChoices, ...TEXTS]
    const joined = flag === long ? [[`${flag}=${values[0]}`]] : []
    return [...values.map((value) => [flag, value, 'operand']), ...joined, [flag, values[0]!, flag, values[1]!], [flag]]
  })
}

/** The values that the arguments give, and the arguments that are left. Undefined if they are refused. */
function parsed(command: Command, args: readonly string[]): unknown {
  const rest = parseAnew(command, args)
  const given = Object.entries(command.opts()).filter(([name]) => command.getOptionValueSource(name) === 'cli')
  return rest && { ...rest, ...Object.fromEntries(given) }
}

function parseAnew(command: Command, args: readonly string[]): object | undefined {
  command.exitOverride().configureOutput({ writeErr: () => undefined })
  if (saved.has(command)) command.restoreStateBeforeParse()
  else command.saveStateBeforeParse()
  saved.add(command)
  return unlessRefused(() => command.parseOptions([...args]))
}

/** Describes each spelling of a released option that gives another value today. */
function changedSpellings(released: Parsers, row: OptionRow): string[] {
  const flag = `--${released.flagName(row)}`
  const values = [...(row.choices ?? []), ...VALUES[row.kind], ...[row.default, row.min, row.max].flatMap(textOf)]
  const two = values.slice(0, 2)
  const flags =
    row.kind === 'boolean'
      ? [[flag], [flag.replace('--', '--no-')]]
      : [...values.map((value) => [flag, value]), [flag, ...two], two.flatMap((value) => [flag, value])]
  const lists = typeof row.default === 'object' ? [...values.map((value) => [value]), two] : []
  const inFile = [...values, ...[...values, ...lists].map((value) => JSON.stringify(value)), '{ a: b }', '{ pypi: "https://a.example" }']
  const spellings: Spelling[] = [
    ...flags.map((args) => ({ args })),
    ...values.map((value) => ({ environment: { [released.environmentName(row)]: value } })),
    ...inFile.map((value) => ({ text: `${row.key}: ${value}\n` })),
  ]
  const accepted = spellings.flatMap((spelling) => {
    const value = valueOf(released, row.key, spelling)
    return value === undefined ? [] : { spelling, value }
  })
  if (accepted.length === 0) return [`${row.key} accepts none of the values of this test`]
  return accepted.flatMap(({ spelling, value }) => difference(JSON.stringify(spelling), value, valueOf(today, row.key, spelling)))
}

interface Spelling {
  readonly args?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  readonly text?: string
}

/** The value of an option in the agent's configuration. Undefined if the spelling is refused. */
function valueOf(version: Parsers, key: string, { args = [], environment, text }: Spelling): unknown {
  const name = version.OPTION_NAMES.find((one) => version.optionRow(one).key === key)
  if (name === undefined || !isDeepStrictEqual(parseAnew(version.agent, args), { operands: [], unknown: [] })) return undefined
  return unlessRefused(() => {
    const at = '/etc/agent.yaml'
    const file = text === undefined ? {} : { file: { path: at, entries: version.readConfigText(at, text) } }
    const sources = { ...file, environment: { ...BESIDE[key], ...environment }, flags: version.readOptionFlags(version.agent), host: HOST }
    return version.resolveConfig(sources).config[name]
  })
}

function textOf(value: unknown): string[] {
  return typeof value === 'string' || typeof value === 'number' ? [String(value)] : []
}

function unlessRefused<Value>(parse: () => Value): Value | undefined {
  try {
    return parse()
  } catch (error) {
    // The errors of Commander and of Polycast have a code.
    if (error instanceof Error && 'code' in error) return undefined
    throw error
  }
}

function difference(spelling: string, released: unknown, current: unknown): string[] {
  if (released === undefined || isDeepStrictEqual(released, current)) return []
  return [`${spelling} gave ${JSON.stringify(released)}, and now ${JSON.stringify(current) ?? 'is refused'}`]
}
