/** Helpers that the rows of the table of commands share. */
import type { Command } from 'commander'

/** Says with which exit code the command ended. */
export type Exit = (code: number) => void

/** Adds the flags that every command has. */
export function common(command: Command): Command {
  return command
    .option('--api <url>', 'the agent to talk to (POLYCAST_API; http://127.0.0.1:7948)')
    .option('--token-file <file>', 'a file with a token for it (POLYCAST_TOKEN; by default that of its data directory)')
    .option('--json', 'JSON: one document, or one per line for a running order')
}

/** Adds --verbose, for commands that end with a report on an order. */
export function verbose(command: Command): Command {
  return command.option('--verbose', 'also print ids, and each reason in full')
}

/** The help text on the syntax of selectors. */
export const SELECTOR_HELP =
  'names (name=n1,name=n2) or tags: different tags must all match (role=web,zone=eu), a repeated tag matches either value (role=web,role=db)'

/** For flags that may be repeated. */
export function collect(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value]
}
