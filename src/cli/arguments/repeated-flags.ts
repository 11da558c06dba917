/** Warns of a flag that takes one value and is given several. Only the last counts, which scripts rely on to override a default. */
import type { EventEmitter } from 'node:events'
import type { Command, Option } from 'commander'

export function warnOfRepeatedFlags(command: Command, warn: (text: string) => void): void {
  for (const option of command.options.filter((one) => takesOneValue(command, one))) {
    const values = new Set<string>()
    const advice = option.description.includes('comma-separated') ? `; to give several, write --${option.name()} A,B with a comma` : ''
    command.on(`option:${option.name()}`, (value: string) => {
      // The values are not shown, because they may be secrets.
      if (!values.has(value) && values.add(value).size === 2)
        warn(`polycast: --${option.name()} takes one value and is given several, so only the last counts${advice}\n`)
    })
  }
}

/** A flag gathers its values by a parser that takes the earlier ones, or by a listener besides Commander's own. */
function takesOneValue(command: Command, option: Option): boolean {
  const isGathered =
    (option.argChoices === undefined && (option.parseArg?.length ?? 0) > 1) ||
    (command as unknown as EventEmitter).listenerCount(`option:${option.name()}`) > 1
  return (option.required || option.optional) && !option.variadic && !isGathered
}
