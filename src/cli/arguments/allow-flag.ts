/** `--allow`: the one flag that lifts the refusal of a hazard. */
import { InvalidArgumentError, Option } from 'commander'
import { HAZARD_CODES, type Hazard } from '../../core/lib/hazards/hazard-table.ts'

/** The flag of a command that can meet these hazards. It takes codes with commas, and may be repeated. */
export function allowFlag(possible: readonly Hazard[] = HAZARD_CODES): Option {
  const help = 'go on in spite of this hazard; a refusal names its code; may be repeated'
  return new Option('--allow <code>', help).argParser((text, before: Hazard[] | undefined) => {
    const codes = text.split(',').map((word) => {
      const code = possible.find((one) => one === word.trim())
      if (code === undefined) throw new InvalidArgumentError(`The hazards of this command are ${possible.join(', ')}.`)
      return code
    })
    return [...new Set([...(before ?? []), ...codes])]
  })
}
