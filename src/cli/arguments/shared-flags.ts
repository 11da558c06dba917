/** Helpers that the rows of the table of commands share. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import { DIFFERENCE_MODES } from '../../core/lib/difference-terms.ts'
import { PRIORITIES } from '../../core/lib/priority.ts'

/** Adds a command that talks to an agent. */
export function apiCommand(parent: Command, usage: string, description: string): Command {
  return common(parent.command(usage).description(description))
}

/** Adds the flags that every command has. */
export function common(command: Command): Command {
  return command
    .option('--api <url>', 'the agent to talk to; of several, with commas, the first that answers (POLYCAST_API; http://127.0.0.1:7948)')
    .option('--token-file <file>', 'read the API token from this file (POLYCAST_TOKEN; by default from the data directory)')
    .option('--json', 'print JSON: one document, or one per line while following progress')
}

/** Adds --verbose, for commands that end with a report on an order. */
export function verbose(command: Command): Command {
  return command.option('--verbose', 'also print ids, and each reason in full')
}

/** The help text on the syntax of selectors. */
export const SELECTOR_HELP =
  'names (web1,web2), a file of names (@FILE) or tags: different tags must all match (role=web,zone=eu), a repeated tag matches either value (role=web,role=db)'

export const REQUIRE_ALL_HELP = 'wait even for machines that are long gone, for --timeout or else 30s, and fail if one stays away'
export const NO_REQUIRE_ALL_HELP = 'the same as --allow absent-members: go on without machines that are off'
export const NO_HERE_HELP = 'leave this machine out, although the selector matches it'

/** `--priority`, in upper or lower case. */
export function priorityFlag(): Option {
  const help = "low yields to other traffic, high goes before other transfers; by default the agent's option priority"
  return new Option('--priority <level>', help).choices(PRIORITIES).argParser((text) => {
    const priority = PRIORITIES.find((one) => one === text.trim().toLowerCase())
    if (priority === undefined) throw new InvalidArgumentError('Give low, normal or high.')
    return priority
  })
}

export function differencesFlag(): Option {
  const help = "send an update as a delta where that saves time (auto), or bytes (always); by default the agents' option differences"
  return new Option('--differences <when>', help).choices(DIFFERENCE_MODES)
}

/** Collects the values of a flag that may be repeated. */
export function collect(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value]
}

/** Adds the flags that locate a machine's own files, for commands that run before its agent. */
export function ownFiles(command: Command): Command {
  return dataFlags(command).option('--name <name>', 'the name of this machine in the cluster; by default its host name')
}

/** Adds the flags that locate the data directory. */
export function dataFlags(command: Command): Command {
  return command
    .option('--data <dir>', 'the data directory of the agent')
    .option('--config <file>', 'configuration file of the agent (POLYCAST_CONFIG)')
}

/** The examples with which a command's help begins. */
export function examples(...lines: string[]): string {
  return `${['Examples:', ...lines].join('\n  ')}\n`
}
