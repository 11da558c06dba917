/**
 * Writes the generated pages of docs/reference. With `--check` it only lists those that are out of date (exit 1).
 *
 * The pages come entirely from the tables in the code: to change a page, change its table. A new page is a line in `PAGES`.
 */
import { mkdir, readFile, readdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { Command, type Option } from 'commander'
import { flagText } from '#src/agent/operations/config/flags.js'
import type { OptionRow } from '#src/agent/operations/config/option.js'
import { OPTION_NAMES, optionRow, RESERVED_ENVIRONMENT } from '#src/agent/operations/config/options.js'
import { ERRORS, type ErrorRow } from '#src/system/error-table.js'
import { HAZARDS, type HazardRow } from '#src/core/lib/hazards/hazard-table.js'
import { LOG_CODES, type LogCodeRow } from '#src/agent/monitoring/log-code-table.js'
import { DATA_FILES } from '#src/agent/transfer/store/disk/data-files.js'
import { openapiReference } from '#src/agent/api/http/openapi.js'
import { BUCKETS, METRIC_NAMES, metricRow, type MetricName } from '#src/agent/monitoring/metrics.js'
import { common, SELECTOR_HELP } from '#src/cli/arguments/shared-flags.js'
import { createProgram } from '#src/cli/program.js'
import { flagOf } from '#src/cli/send/flag-rules.js'
import { SEND_FLAGS, type DirectEffect, type FlagEffect, type FlagName, type FlagRow } from '#src/cli/send/send-flags.js'
import { manPage } from './man-page.ts'
import { factsOf, nameOf, notesOf, ownOptions, sentence, usageOf, withSubcommands } from './reference-words.ts'

const FOLDER = path.resolve(import.meta.dirname, '../../docs/reference')

/** Each is given the page's present text. */
const PAGES: Readonly<Record<string, (former: string | undefined) => string | Promise<string>>> = {
  'cli.md': cliPage,
  'configuration.md': configurationPage,
  'data-directory.md': dataDirectoryPage,
  'errors.md': errorsPage,
  'hazards.md': hazardsPage,
  'log-codes.md': logCodesPage,
  'metrics.md': metricsPage,
  'openapi.json': openapiReference,
  'polycast.1': manPage,
  'send-flags.md': sendFlagsPage,
}

/** The pages of that folder that people write. */
const WRITTEN = ['behaviour.md', 'compatibility.md', 'limits.md', 'threats.md']

const NOTE = 'Generated from the code by `npm run docs`: changes here are lost.'

const COMMON = common(new Command()).options

/** An option that this many commands have in the same words is described at the top of the page. */
const MIN_SHARING_COMMANDS = 4

/** These stand for the two lists at the top of the page, in place of the name of a command. */
const SHARED = '(shared)'
const SSH = '(ssh)'

/** Most errors have this HTTP status, so only the others name theirs. */
const USUAL_STATUS = 409

/** Many log codes and hazards have these sentences in their advice. Their pages say the same once, at the top. */
const EXPLAIN_ADVICE = /(?:For details, r|R)un polycast explain with the value of the field code\./
const NO_CHANGE_ADVICE = /^Nothing was (?:changed there|delivered|sent)\. /

async function cliPage(): Promise<string> {
  const program = await createProgram(true)
  const commands = program.commands.flatMap(withSubcommands)
  const shared = sharedOptions(commands)
  const forSsh = sshOptions(commands)
  const isForSsh = (option: Option): boolean => forSsh.some((other) => optionLine(other) === optionLine(option))
  const describedAt = new Map(shared.map((option) => [optionLine(option), isForSsh(option) ? SSH : SHARED]))
  return [
    '# Command line',
    NOTE,
    'Exit codes: 0 done, 1 failed, 2 usage, 3 some members failed, 4 cannot reach the agent, 130 interrupted. With `--json` a command writes JSON to standard output, also for an error; what the codes of errors mean is in [errors.md](errors.md). Progress goes to standard error.',
    `The flag \`--to\` takes ${SELECTOR_HELP}.`,
    'Every command that talks to an agent has these options:',
    optionList(COMMON),
    'Many commands share these, and name them after "Also":',
    optionList(shared.filter((option) => !isForSsh(option))),
    'A command with "the options for ssh" has all of these:',
    optionList(forSsh),
    ...commands.map((command) => commandText(command, describedAt)),
  ].join('\n\n')
}

/** A command's options, without those of all commands that talk to an agent. */
function listedOptions(command: Command): Option[] {
  const options = ownOptions(command)
  const isCommon = ({ flags }: Option): boolean => COMMON.some((option) => option.flags === flags)
  return options.filter(isCommon).length === COMMON.length ? options.filter((option) => !isCommon(option)) : options
}

function sharedOptions(commands: readonly Command[]): Option[] {
  const options = commands.flatMap(listedOptions)
  const lines = options.map(optionLine)
  const isShared = (line: string): boolean => lines.filter((other) => other === line).length >= MIN_SHARING_COMMANDS
  return options.filter((option, index) => lines.indexOf(optionLine(option)) === index && isShared(optionLine(option)))
}

/** The options that every command with `--ssh` has, and no other command. */
function sshOptions(commands: readonly Command[]): Option[] {
  const has = (command: Command, option: Option): boolean => listedOptions(command).map(optionLine).includes(optionLine(option))
  const takesSsh = (command: Command): boolean => command.options.some(({ long }) => long === '--ssh')
  return sharedOptions(commands).filter((option) => commands.every((command) => has(command, option) === takesSsh(command)))
}

/** `describedAt` has, for each line of an option and each note, the first command that printed it. Later commands link to that one. */
function commandText(command: Command, describedAt: Map<string, string>): string {
  const byCommand = new Map<string, Option[]>()
  for (const option of listedOptions(command)) {
    const first = describedAt.get(optionLine(option)) ?? nameOf(command)
    describedAt.set(optionLine(option), first)
    byCommand.set(first, [...(byCommand.get(first) ?? []), option])
  }
  const own = byCommand.get(nameOf(command))
  const borrowed = [...byCommand].filter(([name]) => name !== nameOf(command)).map(([name, shared]) => borrowedText(name, shared))
  const more = command.name() === 'agent' ? '\n\nAnd a flag for each option of [configuration.md](configuration.md).' : ''
  return [
    `## ${nameOf(command)}`,
    ...(command.registeredArguments.length === 0 ? [] : [`\`${usageOf(command).replace(' [options]', '')}\``]),
    `${sentence(command.description())}${more}`,
    ...(own === undefined ? [] : [optionList(own)]),
    ...(borrowed.length === 0 ? [] : [borrowed.join(' ')]),
    ...notesOf(command).map((note) => noteText(note, nameOf(command), describedAt)),
  ].join('\n\n')
}

function noteText(note: string, name: string, describedAt: Map<string, string>): string {
  const first = describedAt.get(note) ?? name
  describedAt.set(note, first)
  // An indented line of the help is an example.
  return first === name ? note.replaceAll(/^ {2}(.*)/gm, '- `$1`') : `See the notes on ${commandLink(first)}.`
}

function commandLink(name: string): string {
  return `[${name}](#${name.replaceAll(' ', '-')})`
}

function borrowedText(name: string, options: readonly Option[]): string {
  if (name === SSH) return 'It has the options for ssh.'
  const names = options.map(({ long, flags }) => `\`${long ?? flags}\``)
  return `${name === SHARED ? 'Also' : `As for ${commandLink(name)}`}: ${names.join(', ')}.`
}

function optionList(options: readonly Option[]): string {
  return options.map(optionLine).join('\n')
}

function optionLine({ flags, description, mandatory }: Option): string {
  return `- \`${flags}\`: ${description.replace(SELECTOR_HELP, 'names or tags')}${mandatory ? ' (required)' : ''}`
}

async function sendFlagsPage(): Promise<string> {
  const { options } = (await createProgram(false)).commands.find((command) => command.name() === 'send')!
  const flags = Object.entries(SEND_FLAGS).map(([name, row]) => {
    const spellings = options.filter((option) => option.attributeName() === name).map(({ long }) => `\`${long}\``)
    const [agents, relayed, direct] = [row.agents, row.relayed, row.direct].map(effectText)
    const cells = [agents, relayed, direct === relayed && direct !== 'yes' ? 'the same' : direct, ruleText(name, row)]
    return { spellings, effects: cells.join(' | ') }
  })
  const rows = [...Map.groupBy(flags, ({ effects }) => effects)].map(
    ([effects, alike]) => `| ${alike.flatMap(({ spellings }) => spellings).join(', ')} | ${effects} |`,
  )
  return [
    '# The flags of `send` on each way',
    NOTE,
    '`send --to` delivers through agents. With `--ssh`, each host takes [the relayed or the direct way](../operating/ssh.md#two-ways-direct-or-peer-to-peer). [The commands](cli.md#send) say what each flag means.',
    'A refused flag ends the command with exit code 2, before anything is sent. So does a flag that its source does not read, such as `--header` with a path, or `--times` with a URL. A flag whose promise holds anyway passes, such as `--require-all` or `--no-standing` over ssh. `image send`, `undo`, `releases` and `up` refuse the flags that they share with `send` in the same way.',
    'A flag that *needs the relayed way* takes all hosts there, so a host that cannot run the program fails. If a flag only *prefers* that way, such a host is served directly.',
    ['| flags | agents | relayed | direct | rules |', '| --- | --- | --- | --- | --- |', ...rows].join('\n'),
  ].join('\n\n')
}

function effectText(effect: FlagEffect | DirectEffect): string {
  if (effect.kind === 'works') return effect.how ?? 'yes'
  const values = 'values' in effect && effect.values ? `${effect.values.map((value) => `\`${value}\``).join(' or ')} ` : ''
  const words = { refused: 'refused', relays: 'needs the relayed way', prefers: 'prefers the relayed way' }
  return `${values}${words[effect.kind]}: ${effect.reason.replaceAll(/--[a-z-]+/g, '`$&`')}`
}

/** An exclusion has one entry in the table, and is shown at both flags. */
function ruleText(name: string, { needs, excludes = {} }: FlagRow): string {
  const excluding = Object.entries(SEND_FLAGS).flatMap(([other, row]) => (row.excludes?.[name as FlagName] === undefined ? [] : other))
  const excluded = [...Object.keys(excludes), ...excluding]
  const rules = [
    ...(needs === undefined ? [] : [`needs ${needs.oneOf.map((other) => flagOf(other)).join(' or ')}`]),
    ...(excluded.length === 0 ? [] : [`not with ${excluded.map((other) => flagOf(other)).join(', ')}`]),
  ]
  return rules.join('; ').replaceAll(/--[a-z-]+/g, '`$&`')
}

function configurationPage(): string {
  const rows = OPTION_NAMES.map(optionRow)
  const groups = [...new Set(rows.map((row) => row.group))]
  const variables = Object.entries(RESERVED_ENVIRONMENT).map(([name, text]) => `- \`${name}\`: ${text}`)
  return [
    '# Configuration of the agent',
    NOTE,
    `An option has one value, from the highest of: flags, environment variables, the configuration file (YAML), the default. \`polycast agent --print-config\` prints every option with its value and where that comes from, as a file that can be used as one.`,
    'The heading of an option is its key in the file. Its flag is `--` and the key, unless the entry names another. Its variable is `POLYCAST_` and the key in capitals, with `_` for `-`: `POLYCAST_LOG_LEVEL`. An option without a default is empty. A running agent applies a *reloadable* option on SIGHUP, and the others at its next start.',
    `Sizes are \`10GB\` (powers of 1000) or \`10GiB\`, \`10G\` (powers of 1024); rates too, or bits as \`50mbit\`; times are \`30s\`, \`5m\`, \`1h30m\`, \`7d\`, and seconds where there is no unit. The command line takes the same. In paths \`~\` is the home directory of the agent's user. An example of a file is in [the manual](../operating/cluster.md#configure-an-agent).`,
    `These variables are also read, but are not options:\n\n${variables.join('\n')}`,
    ...groups.flatMap((group) => [`## ${group}`, ...rows.filter((row) => row.group === group).map(optionText)]),
  ].join('\n\n')
}

function optionText(row: OptionRow): string {
  // A kind without bounds or choices says no more than the flag's placeholder.
  const telling = factsOf(row).filter((fact) => fact !== row.kind && fact !== 'default none')
  const [flag, placeholder] = flagText(row).split(' ')
  const hasBounds = factsOf(row)[0] !== row.kind
  const usage = flag === `--${row.key}` ? (hasBounds ? undefined : placeholder) : flagText(row)
  const facts = [...(usage === undefined ? [] : [`\`${usage}\``]), ...telling, ...(row.isLive === true ? ['reloadable'] : [])]
  return `### ${row.key}\n\n${row.doc}\n\n${facts.join('; ')}`
}

function dataDirectoryPage(): string {
  const rows = DATA_FILES.map(({ paths, holds, isSecret, backup, deletion }, index) => {
    const isRepeated = deletion.includes(':') && deletion === DATA_FILES[index - 1]?.deletion
    const backedUp = backup === 'store' ? 'for the chosen contents' : backup === undefined ? 'no' : 'yes'
    return `| \`${paths.join('`, `')}\` | ${holds} | ${isSecret ? 'yes' : 'no'} | ${backedUp} | ${isRepeated ? 'the same' : deletion} |`
  })
  const head = ['| path | holds | secret | backed up | may be deleted while the agent is stopped |', '| --- | --- | --- | --- | --- |']
  return [
    '# The data directory',
    NOTE,
    'The directory can be on any file system, even one without hard links. A second agent is refused while the first lives, also on a shared disk.',
    "A secret file holds a key or a token. Only the agent's user can read `trust/`. [Backups](../operating/cluster.md#back-up) hold secrets too.",
    '`ID`, `DEST` and `CHAIN` stand for hexadecimal names, and `…` for any text. A file is replaced by way of a temporary one, whose name has a further suffix.',
    [...head, ...rows].join('\n'),
    '## Data that is not migrated',
    '[Migrations](compatibility.md#versions-of-the-data-directory) leave these as they are, and every released form is read:',
    [
      "- Files elsewhere: release histories, temporary files at destinations, hard links to the store's files, and the record of the engines' setup.",
      '- Records that peers also send: orders, archived releases, tokens and names.',
      '- Files that are read before migrations run: the store and `gossip/tags`.',
      '- Files whose missing facts cannot be recovered: `catalog` (ranks, paths), `placed/` (checksums), `trust/names` and `gossip/retired`.',
    ].join('\n'),
  ].join('\n\n')
}

function errorsPage(): string {
  const entries = Object.entries(ERRORS) as [string, ErrorRow][]
  return [
    '# Errors',
    NOTE,
    'Every operation that fails gives one of these codes: in the JSON of the HTTP API, in the `--json` output of the command line, in receipts, and in the metric `polycast_errors_total`. Codes stay as they are; messages may be worded better. [The commands](cli.md) explain the exit codes.',
    `Each entry has the usual message and advice; an error may word them for its own cause. The HTTP status is ${USUAL_STATUS} and the exit code 1, unless an entry names another. After a *retryable* error the same call may succeed later; after any other it fails again. A [hazard](hazards.md) is refused before anything changes, and \`--allow CODE\` lifts that.`,
    ...entries.map(([code, row]) => errorText(code, row)),
  ].join('\n\n')
}

function errorText(code: string, row: ErrorRow): string {
  // The error's advice adds the effect of `--allow` to the hazard's, and the page of hazards has that effect already.
  const hazard = (HAZARDS as Readonly<Record<string, HazardRow>>)[code]
  const advice = hazard?.advice.replace(NO_CHANGE_ADVICE, '') ?? row.advice
  const facts = [
    ...(hazard === undefined ? [] : ['[hazard](hazards.md)']),
    ...(row.status === USUAL_STATUS ? [] : [`HTTP ${row.status}`]),
    ...((row.exitCode ?? 1) === 1 ? [] : [`exit ${row.exitCode}`]),
    ...(row.isRetryable ? ['retryable'] : []),
  ]
  const parts = [`## ${code}`, row.message.replace(/\{\?\w+\}/g, ''), /^\{\??\w+\}$/.test(advice) ? '' : advice, facts.join(', ')]
  return parts.filter((part) => part !== '').join('\n\n')
}

function hazardsPage(): string {
  const cell = (text: string): string => text.replaceAll('|', '\\|')
  return [
    '# Hazards',
    NOTE,
    'A hazard is a situation in which a command would lose data or give a wrong result, although nothing has failed. Polycast refuses it before anything changes on that machine, and a dry run shows the same refusal.',
    '`--allow CODE` lifts one refusal for one command. The flag takes several codes with commas, and may be repeated. In the API, the codes go into the field `allow`. Each code links to the way out.',
    [
      '| code | refused when | with `--allow`, Polycast |',
      '| --- | --- | --- |',
      ...Object.entries<HazardRow>(HAZARDS).map(
        ([code, { check, allowed }]) => `| [\`${code}\`](errors.md#${code}) | ${[check, allowed].map(cell).join(' | ')} |`,
      ),
    ].join('\n'),
  ].join('\n\n')
}

function logCodesPage(): string {
  return [
    '# Log codes',
    NOTE,
    "Every warning and error in an agent's log has one of these codes in its field `logCode`. Codes stay as they are. A field `code` in the same line names the [error](errors.md) behind it. `polycast explain CODE` explains codes of both kinds. The level is `warn` unless an entry names another.",
    ...Object.entries<LogCodeRow>(LOG_CODES).map(([code, { level, meaning, advice, page }]) => {
      const more = page === undefined ? '' : ` [More](${path.posix.relative('docs/reference', page)})`
      const steps = advice.replace(EXPLAIN_ADVICE, "Follow the error's advice.")
      return `## ${code}\n\n${meaning}${level === 'warn' ? '' : ` Its level is \`${level}\`.`}\n\n${steps}${more}`
    }),
  ].join('\n\n')
}

function metricsPage(): string {
  const buckets = Object.entries(BUCKETS).map(([name, bounds]) => `- ${name}: ${bounds.join(', ')}`)
  return [
    '# Metrics',
    NOTE,
    "Served at `/metrics` of the agent's HTTP address in the text format of Prometheus.",
    ['| metric | type | labels | what it counts |', '| --- | --- | --- | --- |', ...METRIC_NAMES.map(metricLine)].join('\n'),
    `Upper bounds of histogram buckets, in seconds:\n\n${buckets.join('\n')}`,
  ].join('\n\n')
}

function metricLine(name: MetricName): string {
  const { type, buckets, labels = [], help } = metricRow(name)
  return `| \`${name}\` | ${buckets === undefined ? type : `${type} (${buckets})`} | ${labels.join(', ')} | ${help.replaceAll('|', '\\|')} |`
}

async function main(isCheck: boolean): Promise<number> {
  await mkdir(FOLDER, { recursive: true })
  const stale: string[] = []
  for (const [name, render] of Object.entries(PAGES)) {
    const file = path.join(FOLDER, name)
    const found = await readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined
      throw error
    })
    const wanted = `${await render(found)}\n`
    if (found === wanted) continue
    stale.push(name)
    if (!isCheck) await writeFile(file, wanted)
  }
  const unknown = (await readdir(FOLDER)).filter((name) => !(name in PAGES) && !WRITTEN.includes(name))
  for (const name of stale) process.stdout.write(`docs/reference/${name}: ${isCheck ? 'not up to date, run `npm run docs`' : 'written'}\n`)
  for (const name of unknown)
    process.stdout.write(`docs/reference/${name}: nothing generates it; it belongs elsewhere, or into tools/docs.ts\n`)
  return isCheck && stale.length + unknown.length > 0 ? 1 : 0
}

process.exitCode = await main(process.argv.includes('--check'))
