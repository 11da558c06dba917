/**
 * Refuses the arguments that no command could carry out: an empty value, as an unset variable leaves it; a second value of a flag that
 * takes one; and a flag together with its negation. The values are not shown, because they may be secrets.
 */
import type { EventEmitter } from 'node:events'
import type { Command, Option } from 'commander'

/** The arguments whose empty value has a meaning: an empty message or value, and every key. */
const MAY_BE_EMPTY: ReadonlySet<string> = new Set(['payload', 'value', 'prefix'])

/** Adds the check to all commands. It runs before their own checks, and fails with the error usage. */
export function refuseIdleArguments(program: Command): void {
  const problems: string[] = []
  const watch = (command: Command): void => {
    watchFlags(command, (problem) => problems.push(problem))
    command.commands.forEach(watch)
  }
  watch(program)
  program.hook('preAction', async (_program, command) => {
    const reason = problems[0] ?? emptyOperandOf(command)
    if (reason !== undefined) throw await (await import('../client/failure.ts')).failure('usage', { reason })
  })
}

function watchFlags(command: Command, report: (problem: string) => void): void {
  const first = new Map<string, { readonly option: Option; readonly value: unknown }>()
  for (const option of command.options) {
    const isGathered = gathers(command, option)
    command.on(`option:${option.name()}`, (text?: string | null) => {
      if (text?.trim() === '' && !mayBeEmpty(command, option)) report(isEmpty(option.long!))
      const name = option.attributeName()
      const value: unknown = command.getOptionValue(name)
      const earlier = first.get(name)
      if (earlier === undefined) first.set(name, { option, value })
      else if (earlier.option !== option)
        report(`${earlier.option.long} and ${option.long} contradict each other. Leave out one of the two.`)
      else if (!isGathered && earlier.value !== value) report(`${option.long} takes one value, and was given several. ${adviceFor(option)}`)
    })
  }
}

/** A flag gathers its values by a parser that takes the earlier ones, or by a listener besides Commander's own. */
function gathers(command: Command, option: Option): boolean {
  return (
    option.variadic ||
    (option.argChoices === undefined && (option.parseArg?.length ?? 0) > 1) ||
    (command as unknown as EventEmitter).listenerCount(`option:${option.name()}`) > 1
  )
}

/** An empty `--config` names no file. The agent's options have their own readers, and an empty flag may take back the file's value. */
function mayBeEmpty(command: Command, option: Option): boolean {
  return command.name() === 'agent' || option.description.includes('POLYCAST_CONFIG')
}

function adviceFor({ flags, long, description }: Option): string {
  if (flags.endsWith('<selector>') || description.includes('comma-separated')) return `Join them with a comma: ${long} A,B`
  return /<(?:hook|command)>$/.test(flags) && long !== '--ssh-command' ? 'Give it once; join two commands with &&.' : 'Give it once.'
}

function emptyOperandOf({ registeredArguments, processedArgs }: Command): string | undefined {
  const empty = registeredArguments.find((one, index) => [processedArgs[index]].flat().includes('') && !MAY_BE_EMPTY.has(one.name()))
  return empty && isEmpty(`The argument <${empty.name()}>`)
}

function isEmpty(what: string): string {
  return `${what} is empty, perhaps because a variable is not set. Give it a value.`
}
