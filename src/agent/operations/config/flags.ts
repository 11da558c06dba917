/** Turns the agent's options into flags of commander, and reads their values back. */

import { Option } from 'commander'
import { OPTION_NAMES, flagName, optionRow } from './options.ts'
import type { Command } from 'commander'
import type { RawValue } from './option-kinds.ts'
import type { Kind, KindValues, OptionRow } from './option.ts'

/** The kinds that have several values, so that their flags may be repeated. The compiler checks that none is missing. */
const REPEATED_KINDS: Record<{ [K in Kind]: KindValues[K] extends readonly unknown[] ? K : never }[Kind] | 'tags', true> = {
  'host-list': true,
  'name-list': true,
  'pattern-list': true,
  'origin-list': true,
  'path-list': true,
  'handler-list': true,
  'hook-list': true,
  'upstream-list': true,
  'upstream-names': true,
  tags: true,
}

/**
 * Adds a flag for every option to `command`. A boolean option also gets a `--no-` flag, which can override the file and the environment.
 */
export function addOptionFlags(command: Command): void {
  for (const name of OPTION_NAMES) {
    const row = optionRow(name)
    command.addOption(new Option(flagText(row), row.summary).helpGroup(`${row.group}:`))
    if (row.kind === 'boolean') command.addOption(new Option(`--no-${flagName(row)}`).hideHelp())
  }
}

/** The values from the command line by flag name, for `loadConfig`. Flags that were not given are absent. */
export function readOptionFlags(command: Command): Record<string, RawValue> {
  const flags: Record<string, RawValue> = {}
  for (const name of OPTION_NAMES) {
    const flag = flagName(optionRow(name))
    const attribute = flag.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase())
    if (command.getOptionValueSource(attribute) !== 'cli') continue
    const value: unknown = command.getOptionValue(attribute)
    flags[flag] = typeof value === 'boolean' ? String(value) : (value as RawValue)
  }
  return flags
}

/** How a flag is written: `--gossip-port <PORT>`. */
export function flagText(row: OptionRow): string {
  if (row.kind === 'boolean') return `--${flagName(row)}`
  const several = row.kind in REPEATED_KINDS
  return `--${flagName(row)} <${placeholderOf(row)}${several ? '...' : ''}>`
}

/** The placeholder for an option's value in help and reference. */
export function placeholderOf(row: OptionRow): string {
  if (row.placeholder !== undefined) return row.placeholder
  const byKind: Partial<Record<OptionRow['kind'], string>> = {
    bytes: 'SIZE',
    space: 'SIZE',
    rate: 'RATE',
    'timed-rate': 'RATE',
    duration: 'TIME',
    integer: 'N',
  }
  return byKind[row.kind] ?? 'VALUE'
}
