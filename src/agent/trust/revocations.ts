/**
 * The log of certificates that count no more, which is only ever added to. A line is
 *
 *   SERIAL NAME TIME      this one certificate, as of a token for orders
 *   * NAME TIME           each that was issued to NAME until then, as of a machine that was stolen
 */

export interface Revocations {
  /** Hex, lower case. */
  readonly revoked: readonly string[]
  /** By name, ms since 1970: certificates that were issued until then count no more. */
  readonly revokedNames: ReadonlyMap<string, number>
}

const LINE = /^(?<what>[0-9a-f]+|\*) (?<name>\S+) (?<time>\S+)$/gm

export function readRevocations(log: string): Revocations {
  const revoked: string[] = []
  const revokedNames = new Map<string, number>()
  for (const { groups } of log.matchAll(LINE)) {
    const { what = '', name = '', time = '' } = groups ?? {}
    if (what === '*') revokedNames.set(name, Math.max(Date.parse(time), revokedNames.get(name) ?? 0))
    else revoked.push(what)
  }
  return { revoked, revokedNames }
}

/** Certificates live for a year at the most, and members may renew theirs for another one. */
const OF_USE_MS = 2 * 366 * 86_400_000

/** Whether a line can still be about a certificate that would count without it: others need not be passed on. */
export function isOfUse(line: string, now: number): boolean {
  return Date.parse(line.slice(line.lastIndexOf(' ') + 1)) > now - OF_USE_MS
}

/** The line by which one certificate counts no more, or without a serial number all of a name. */
export function revocation(name: string, now: number, serial: string = '*'): string {
  return `${serial} ${name} ${new Date(now).toISOString()}`
}
