/** Applies the table of `send`'s flags to those of a command: its refusals, and the flags that decide the way over ssh. */
import { OTHER_FLAGS, SEND_FLAGS, type FlagName, type FlagRow } from './send-flags.ts'

/** The values of a command's flags, as Commander gives them. */
type Values = { readonly [Name in FlagName]?: unknown }

interface GivenFlag {
  /** As it was typed, without its value. */
  readonly flag: string
  readonly value: unknown
  readonly row: FlagRow
}

/** Refuses a flag that needs `--ssh`, or that needs agents. `command` is the last word of the command's name. Errors: usage. */
export async function refuseByWay(command: string, values: Values): Promise<void> {
  const isOverSsh = values.ssh !== undefined
  for (const { flag, value, row } of givenFlags(values, { ...SEND_FLAGS, ...OTHER_FLAGS[command] })) {
    const effect = isOverSsh ? row.relayed : row.agents
    if (effect.kind === 'refused' && value !== (row.holds ?? false))
      await refuse(`${flag} ${isOverSsh ? 'cannot be combined with' : 'needs'} --ssh, because ${effect.reason}. ${effect.next}`)
  }
  const idle = (values.allow as string[] | undefined)?.find((code) => code === 'absent-members' || code === 'selector-unmatched')
  if (isOverSsh && idle !== undefined)
    await refuse(`--allow ${idle} cannot be combined with --ssh, because every listed host counts. Leave out hosts with --ssh-except.`)
}

/** Refuses flags of `send` that contradict each other, or that lack another one. Errors: usage. */
export async function refuseCombinations(values: Values): Promise<void> {
  const isSet = (name: string): boolean => (values[name as FlagName] ?? false) !== false
  for (const { flag, row } of givenFlags(values).filter(({ value }) => value !== false)) {
    const { needs, excludes = {} } = row
    if (needs?.oneOf.some(isSet) === false) {
      const others = needs.oneOf.map((other) => flagOf(other)).join(' or ')
      await refuse(`${flag} needs ${others}, because ${needs.reason}. Add ${others}, or leave out ${flag}.`)
    }
    for (const [other, why] of Object.entries(excludes))
      if (isSet(other)) await refuse(`${flag} cannot be combined with ${flagOf(other)}, because ${why}`)
  }
}

/** The flags that have this effect on the direct way. */
export function flagsOnDirectWay(kind: 'relays' | 'prefers', values: Values): { flag: string; reason: string }[] {
  return givenFlags(values).flatMap(({ flag, value, row }) => {
    const { direct } = row
    if (direct.kind !== kind || value === false) return []
    if (direct.values === undefined) return { flag, reason: direct.reason }
    return direct.values.includes(String(value)) ? { flag: `${flag} ${String(value)}`, reason: direct.reason } : []
  })
}

/** `--dry-run` for `dryRun`, and `--no-hook-output` for a `hookOutput` that is false. */
export function flagOf(name: string, value?: unknown): string {
  return `--${value === false ? 'no-' : ''}${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
}

function givenFlags(values: Readonly<Record<string, unknown>>, rows: Readonly<Record<string, FlagRow>> = SEND_FLAGS): GivenFlag[] {
  return Object.entries(rows).flatMap(([name, row]) => {
    const value = values[name]
    return value === undefined ? [] : { flag: flagOf(name, value), value, row }
  })
}

async function refuse(reason: string): Promise<never> {
  const { failure } = await import('../client/failure.ts')
  throw await failure('usage', { reason })
}
