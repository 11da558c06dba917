/** Applies the table of `send`'s flags to those of a command: its refusals, its notes, and the flags that decide the way over ssh. */
import { isAbsolute } from 'node:path'
import { OTHER_FLAGS, SEND_FLAGS, type DirectEffect, type FlagName, type FlagRow, type FlagScope } from './send-flags.ts'

/** The values of a command's flags, as Commander gives them. */
type Values = { readonly [Name in FlagName]?: unknown }

interface GivenFlag {
  /** As it was typed, without its value. */
  readonly flag: string
  readonly value: unknown
  readonly row: FlagRow
}

/** `source` is that of the order: an absolute path, a URL or a content. */
const SCOPES: Record<FlagScope, (source: string, values: Values) => boolean> = {
  paths: isPath,
  URLs: isUrl,
  'URLs other than hf://': (source) => isUrl(source) && !/^hf:/i.test(source),
  'paths and URLs': (source) => isPath(source) || isUrl(source),
  'paths, contents and s3:// prefixes': (source) => !isUrl(source) || /^s3:\/\/(?:[^/]*|.*\/)$/i.test(source),
  's3:// sources': (source) => /^s3:\/\//i.test(source),
  'deliveries without --release': (_source, { release }) => release === undefined,
  // A release that fails may run the hooks of the one before it.
  hooks: (_source, { then, check, release }) => (then ?? check ?? release) !== undefined,
}

/** Refuses a flag that needs `--ssh`, or that needs agents. `command` is the last word of the command's name. Errors: usage. */
export async function refuseByWay(command: string, values: Values): Promise<void> {
  const isOverSsh = values.ssh !== undefined
  for (const { flag, row } of givenFlags(values, { ...SEND_FLAGS, ...OTHER_FLAGS[command] })) {
    const effect = isOverSsh ? row.relayed : row.agents
    if (effect.kind === 'refused')
      await refuse(`${flag} ${isOverSsh ? 'cannot be combined with' : 'needs'} --ssh, because ${effect.reason}. ${effect.next}`)
  }
}

/** Refuses flags of `send` that contradict each other, or that lack another one. Errors: usage. */
export async function refuseCombinations(values: Values): Promise<void> {
  for (const { flag, row } of givenFlags(values)) {
    const { needs, excludes = {} } = row
    if (needs?.oneOf.every((other) => values[other] === undefined) === true) {
      const others = needs.oneOf.map((other) => flagOf(other)).join(' or ')
      await refuse(`${flag} needs ${others}, because ${needs.reason}. Add ${others}, or leave out ${flag}.`)
    }
    for (const [other, why] of Object.entries(excludes))
      if (values[other as FlagName] !== undefined) await refuse(`${flag} cannot be combined with ${flagOf(other)}, because ${why}`)
  }
}

/** A sentence for each flag that has no effect on this delivery, whichever way its hosts take. */
export function idleFlagNotes(source: string, values: Values): string[] {
  return givenFlags(values).flatMap(({ flag, row }) => {
    if (!isInScope(row, source, values)) return `${flag} has no effect here, because it is only for ${row.scope}.`
    const effect = values.ssh === undefined ? row.agents : row.relayed
    return effect.kind === 'idle' ? `${flag} has no effect here, because ${effect.reason}.` : []
  })
}

/** The flags that have this effect on the direct way, except those that `idleFlagNotes` names. */
export function flagsOnDirectWay(
  kind: Exclude<DirectEffect['kind'], 'works'>,
  source: string,
  values: Values,
): { flag: string; reason: string }[] {
  return givenFlags(values).flatMap(({ flag, value, row }) => {
    const { relayed, direct } = row
    if (direct.kind !== kind || relayed.kind === 'idle' || !isInScope(row, source, values)) return []
    if (!('values' in direct)) return { flag, reason: direct.reason }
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

function isInScope({ scope }: FlagRow, source: string, values: Values): boolean {
  return scope === undefined || SCOPES[scope](source, values)
}

function isPath(source: string): boolean {
  return isAbsolute(source) || /^file:\/\//i.test(source)
}

function isUrl(source: string): boolean {
  return !isPath(source) && source.includes('://')
}

async function refuse(reason: string): Promise<never> {
  const { failure } = await import('../client/failure.ts')
  throw await failure('usage', { reason })
}
