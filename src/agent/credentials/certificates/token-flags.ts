/** Writes the terms of a token as the flags of `token create`, so that advice to make another one keeps its limits. */
import { shellWord } from '../../../core/lib/escaped-text.ts'
import type { TokenLimits } from './material.ts'
import type { MadeToken } from './token-log.ts'

/** The flags, by the limits that they set. */
const FLAGS: Readonly<Record<keyof TokenLimits, string>> = {
  to: '--to',
  destinations: '--dest',
  owners: '--owner',
  contents: '--content',
  publish: '--publish',
  subscribe: '--subscribe',
  sendStreams: '--send-stream',
  playStreams: '--play-stream',
}

/** The flags for a token's limits, group and tags. `written` changes each value. */
export function limitFlags(token: MadeToken, written: (value: string) => string = String): string[] {
  const { limits, group, tags = {}, memberLimits, resetsRights } = token
  const given: TokenLimits = limits ?? memberLimits ?? {}
  const keys = Object.keys(FLAGS) as (keyof TokenLimits)[]
  return [
    ...(resetsRights === true ? ['--reset-rights'] : []),
    ...(memberLimits === undefined ? [] : ['--limited', ...(memberLimits.services ?? []).map((service) => `--allow ${service}`)]),
    ...(group === undefined ? [] : [group.includes('=') ? '--group' : `--group ${group}`]),
    ...Object.entries(tags).map(([key, value]) => `--tag ${written(`${key}=${value}`)}`),
    ...keys.flatMap((key) => [given[key] ?? []].flat().map((value) => `${FLAGS[key]} ${written(value)}`)),
  ]
}

/** The command that makes a token with the same rights, for a shell. */
export function commandFor(token: MadeToken): string {
  const { role, name } = token
  const owner = [...(role === 'node' ? [] : [`--role ${role}`]), ...(name === undefined ? [] : [`--name ${name}`])]
  return ['polycast token create', ...owner, ...limitFlags(token, quoted)].join(' ')
}

function quoted(word: string): string {
  return /^[\w=,./:-]+$/.test(word) ? word : shellWord(word)
}
