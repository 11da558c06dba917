/**
 * The log of revoked certificates. A line has one of three forms:
 *
 *   SERIAL NAME TIME      revokes one certificate, such as that of an access token
 *   * NAME TIME           revokes every certificate issued to NAME up to that time, as for a stolen machine
 *   replaced NAME TIME    says that the `*` line of this name and time is a replacement: another machine has taken the name
 *
 * A replacement takes two lines: one ends the earlier certificates, one says that none was stolen. Revocations are never removed. Of
 * replacements only the last one of each name is kept, and only while the certificates that it ends could still be used.
 */

export interface Revocations {
  /** Serial numbers, in lower-case hex. */
  readonly revoked: readonly string[]
  /** By name, ms since 1970: certificates issued up to that time are revoked. */
  readonly revokedNames: ReadonlyMap<string, number>
  /** By name, ms since 1970: certificates issued up to that time belong to an earlier holder of the name. */
  readonly replacedNames: ReadonlyMap<string, number>
}

const LINE = /^(?<what>[0-9a-f]+|\*) (?<name>\S+) (?<time>\S+)$/
const REPLACED = 'replaced'
const DAY_MS = 86_400_000
/** A certificate lives for at most a year, and a member may renew it up to a year after that. */
const REVOCATION_MS = 2 * 366 * DAY_MS
/** A member's certificate is accepted by other members for 30 days, and by seeds for a further year, in which it can be renewed. */
const REPLACEMENT_MS = { node: 31 * DAY_MS, seed: 397 * DAY_MS } as const

export function readRevocations(log: string): Revocations {
  const lines = log.split(/\r?\n/)
  const isReplacement = replacementTest(lines)
  const revoked: string[] = []
  const revokedNames = new Map<string, number>()
  const replacedNames = new Map<string, number>()
  for (const line of lines) {
    const { what, name = '', time = '' } = LINE.exec(line)?.groups ?? {}
    const times = isReplacement(line) ? replacedNames : revokedNames
    if (what === '*') times.set(name, Math.max(Date.parse(time), times.get(name) ?? 0))
    else if (what !== undefined) revoked.push(what)
  }
  return { revoked, revokedNames, replacedNames }
}

/** The lines that may still concern a certificate which a member of this role would otherwise accept. Others need not be passed on. */
export function linesOfUse(lines: readonly string[], now: number, role: 'node' | 'seed'): string[] {
  const isReplacement = replacementTest(lines)
  return lines.filter((line) => timeOf(line) > now - (isReplacement(line) ? REPLACEMENT_MS[role] : REVOCATION_MS))
}

/**
 * Joins two logs, without the replacements that a later one has made needless or that are too old. Age is measured from the newest
 * replacement, so that a wrong clock on this machine drops nothing.
 */
export function mergeRevocations(known: readonly string[], told: readonly string[]): string[] {
  const lines = [...new Set([...known, ...told])]
  const isReplacement = replacementTest(lines)
  const { replacedNames } = readRevocations(lines.join('\n'))
  const newest = replacedNames.values().reduce((a, b) => Math.max(a, b), 0)
  const isNeeded = (line: string): boolean =>
    timeOf(line) === replacedNames.get(line.split(' ')[1] ?? '') && timeOf(line) > newest - REPLACEMENT_MS.seed
  return lines.filter((line) => !isReplacement(line) || isNeeded(line))
}

/** The line that revokes one certificate or, without a serial number, all certificates of a name. */
export function revocation(name: string, now: number, serial: string = '*'): string {
  return `${serial} ${name} ${new Date(now).toISOString()}`
}

/** The lines that end the certificates of a name's earlier holders. The mark comes first, so a cut write leaves no bare revocation. */
export function replacement(name: string, at: number): string[] {
  return [revocation(name, at, REPLACED), revocation(name, at)]
}

/** Returns a function that says whether a line of this log is one of the two lines of a replacement. */
export function replacementTest(lines: readonly string[]): (line: string) => boolean {
  const marks = lines.filter((line) => line.startsWith(`${REPLACED} `))
  const pairs = new Set(marks.flatMap((line) => [line, `*${line.slice(REPLACED.length)}`]))
  return (line) => pairs.has(line)
}

function timeOf(line: string): number {
  return Date.parse(line.slice(line.lastIndexOf(' ') + 1))
}
