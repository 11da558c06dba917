/**
 * Finds machines with a slow link, from the speeds of the last transfers between members. These are pure functions.
 *
 * A transfer is as slow as the slower of its two machines, and simultaneous transfers share a machine's capacity. So that capacity is at
 * least the speed of the machine's fastest link, and at least the speed of all its links together. This estimate is compared with those of
 * the other machines, separately for each direction.
 *
 * Machines that multicast serves have no such links, so there may be none to compare with. A machine is then slow if several members
 * together stayed below a fixed rate to it, or if multicast has expelled it as slow.
 *
 * A link between two sites makes the machines at both ends look slow. So a machine is named only if it explains all transfers that were
 * slow at that time. Otherwise the finding names the transfers, and blames no machine.
 */
import type { Finding } from '../../cluster/gossip/examination/findings.ts'
import type { LinkSpeed, MachineSpeed } from './report.ts'

/**
 * A machine is slow if it is this many times slower than the others, and below 100 Mbit/s. Above that rate a busy machine looks the same as
 * a slow link.
 */
const FACTOR = 4
const MAX_BYTES_PER_SEC = 12_500_000
/** The threshold when there are too few machines to compare with: 10 Mbit/s. */
const MAX_ALONE_BYTES_PER_SEC = 1_250_000
/** A verdict needs at least this many transferred bytes, and a comparison needs at least this many other machines. */
const MIN_BYTES = 512 * 1024
const MIN_OTHERS = 2
/** Another transfer counts as equally slow if its speed is less than this multiple of the suspect machine's. */
const RIVAL_FACTOR = 1.5
/** The most members that a finding names. */
const MAX_NAMED = 8
/** Older transfers say nothing about the present and are ignored. */
export const INTEREST_MS: number = 60 * 60_000

/** A machine that looks slow in one direction. `usual` is the median of the others, bytes/s; undefined if there are too few others. */
interface Suspect {
  readonly speed: MachineSpeed
  readonly end: 'from' | 'to'
  readonly usual: number | undefined
  /** Multicast has left this receiver behind. */
  readonly isOutpaced: boolean
}

export interface SlowLinks {
  /** The finding for each member whose own link is slow, by name. */
  readonly machines: ReadonlyMap<string, Finding>
  /** The finding on slow transfers that no single machine explains. */
  readonly shared: Finding | undefined
}

/**
 * Returns a finding for each member with a slow link.
 *
 * Machines with the most partners are judged first. A link to a machine that was found slow says nothing about its other end, and is
 * ignored there. So a machine that sent only to a slow one does not count as slow.
 */
export function slowLinks(links: readonly LinkSpeed[], now: number, outpaced: ReadonlySet<string> = new Set()): SlowLinks {
  const recent = links.filter(({ at }) => now - at < INTEREST_MS)
  const suspects = [...suspectsOf(recent, 'to', outpaced), ...suspectsOf(recent, 'from', new Set())]
  const findings = new Map<string, Finding>()
  const unexplained = new Set<LinkSpeed>()
  for (const candidate of suspects.toSorted((a, b) => b.speed.members - a.speed.members)) {
    const { end } = candidate
    const { name } = candidate.speed
    if (findings.has(name)) continue
    const other = end === 'to' ? 'from' : 'to'
    const telling = recent.filter((link) => link[end] === name && !findings.has(link[other]))
    const [machine] = machineSpeeds(telling, end)
    const suspect = machine && { ...candidate, speed: machine }
    if (suspect === undefined || !isSlow(suspect)) continue
    const meanwhile = recent.filter(
      (link) => !findings.has(link.from) && !findings.has(link.to) && telling.some((own) => overlap(own, link)),
    )
    const rivals = rivalsOf(suspect, meanwhile)
    if (rivals.length === 0 && isAlone(suspect, meanwhile)) findings.set(name, findingOf(suspect))
    else for (const link of [...telling, ...rivals]) unexplained.add(link)
  }
  const left = [...unexplained].filter(({ from, to }) => !findings.has(from) && !findings.has(to))
  const [last] = left.toSorted((a, b) => b.at - a.at)
  return { machines: findings, shared: last && sharedFinding(left.filter((link) => overlap(link, last))) }
}

/** The transfers between other machines that were as slow as the suspect. */
function rivalsOf({ speed }: Suspect, links: readonly LinkSpeed[]): LinkSpeed[] {
  const apart = links.filter(({ from, to }) => from !== speed.name && to !== speed.name)
  return apart.filter(({ bytes, bytesPerSec }) => bytes >= MIN_BYTES && bytesPerSec < RIVAL_FACTOR * speed.bytesPerSec)
}

/**
 * Whether the suspect itself is slow, and did not merely carry the traffic between two sites. A receiver may have carried that traffic if
 * it was the only supplier of another member. A sender may have, unless one of its partners received quickly from an outsider. If a
 * receiver had only one sender, there must also be a sign that the receiver was the slower of the two.
 */
function isAlone({ speed, end, isOutpaced }: Suspect, links: readonly LinkSpeed[]): boolean {
  const isFast = ({ bytesPerSec }: LinkSpeed): boolean => bytesPerSec > FACTOR * speed.bytesPerSec
  const onward = links.filter(({ from }) => from === speed.name)
  const partners = new Set(onward.map(({ to }) => to))
  const outside = links.filter(({ from, to }) => partners.has(to) && from !== speed.name && !partners.has(from))
  if (end === 'from') return outside.some(isFast)
  const sender = links.find(({ to }) => to === speed.name)?.from
  if (speed.members === 1 && !isOutpaced && !links.some((link) => link.from === sender && isFast(link))) return false
  return outside.length > 0 || onward.every(({ bytes }) => bytes < speed.bytes / 2)
}

function sharedFinding(links: readonly LinkSpeed[]): Finding {
  const names = [...new Set(links.map(({ to }) => to))].toSorted()
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''
  const largest = links.toSorted((a, b) => b.bytes - a.bytes).slice(0, MAX_NAMED)
  return {
    code: 'shared-link-slow',
    severity: 'warning',
    sentence: `The last deliveries to ${names.slice(0, MAX_NAMED).join(', ')}${more} were slow, and the evidence names no single machine. They may cross a slow link, such as one between sites.`,
    evidence: largest.map(({ from, to, bytesPerSec }) => `from ${from} to ${to}: ${mbits(bytesPerSec)} Mbit/s`),
    advice: 'Run polycast why: it also sees where packets waited. If there are several sites, give each its own tag zone.',
  }
}

function overlap(a: LinkSpeed, b: LinkSpeed): boolean {
  return beginOf(a) <= b.at && beginOf(b) <= a.at
}

/** The latest time at which the transfer can have begun. */
export function beginOf({ bytes, bytesPerSec, at }: LinkSpeed): number {
  return at - (1000 * bytes) / Math.max(1, bytesPerSec)
}

function suspectsOf(links: readonly LinkSpeed[], end: 'from' | 'to', outpaced: ReadonlySet<string>): Suspect[] {
  const machines = machineSpeeds(links, end)
  return machines.flatMap((speed, k) => {
    // The machines are sorted by speed, so the median of the others follows from the indexes.
    const middle = Math.floor((machines.length - 1) / 2)
    const usual = machines.length - 1 < MIN_OTHERS ? undefined : machines[middle < k ? middle : middle + 1]!.bytesPerSec
    return [{ speed, end, usual, isOutpaced: outpaced.has(speed.name) }].filter(isSlow)
  })
}

function isSlow({ speed: { bytes, bytesPerSec, members }, usual, isOutpaced }: Suspect): boolean {
  if (bytes < MIN_BYTES) return false
  if (isOutpaced) return bytesPerSec < MAX_BYTES_PER_SEC && bytesPerSec * RIVAL_FACTOR < (usual ?? Infinity)
  if (usual === undefined) return members > 1 && bytesPerSec < MAX_ALONE_BYTES_PER_SEC
  return bytesPerSec < MAX_BYTES_PER_SEC && bytesPerSec * FACTOR < usual
}

function findingOf({ speed, end, usual, isOutpaced }: Suspect): Finding {
  const { name, members, bytesPerSec } = speed
  const [moved, partners] = end === 'to' ? ['took', 'from'] : ['sent', 'to']
  return {
    code: 'link-slow',
    severity: 'warning',
    sentence: `The link of ${name} is slow: it ${moved} the last deliveries at ${mbits(bytesPerSec)} Mbit/s.`,
    evidence: [
      `${partners} ${members} ${members === 1 ? 'member' : 'members'}: ${mbits(bytesPerSec)} Mbit/s`,
      ...(usual === undefined ? [] : [`other machines: typically ${mbits(usual)} Mbit/s`]),
      ...(isOutpaced ? ['multicast left it behind, because it could not keep up with the others'] : []),
    ],
    advice: `See what the interface of ${name} has negotiated (ethtool), its cable and switch port, its Wi-Fi, limits of its virtual machine, and polycast rate there.`,
  }
}

/** How fast each machine received (`to`) or sent (`from`) in its last transfers, slowest first. */
export function machineSpeeds(links: readonly LinkSpeed[], end: 'from' | 'to'): MachineSpeed[] {
  const machines = new Map<string, LinkSpeed[]>()
  for (const link of links) {
    const known = machines.get(link[end])
    if (known === undefined) machines.set(link[end], [link])
    else known.push(link)
  }
  const speeds = [...machines].map(([name, own]): MachineSpeed => {
    const bytes = own.reduce((sum, link) => sum + link.bytes, 0)
    const together = Math.round((1000 * bytes) / Math.max(1, busyMs(own)))
    const bytesPerSec = Math.max(together, ...own.map((link) => link.bytesPerSec))
    return { name, bytesPerSec, bytes, members: own.length, at: Math.max(...own.map(({ at }) => at)) }
  })
  return speeds.toSorted((a, b) => a.bytesPerSec - b.bytesPerSec)
}

/** For how long at least one of the links was busy, ms. */
function busyMs(links: readonly LinkSpeed[]): number {
  const times = links.map((link) => ({ from: beginOf(link), to: link.at }))
  let sum = 0
  let end = -Infinity
  for (const { from, to } of times.toSorted((a, b) => a.from - b.from)) {
    sum += Math.max(0, to - Math.max(from, end))
    end = Math.max(end, to)
  }
  return sum
}

function mbits(bytesPerSec: number): string {
  return ((bytesPerSec * 8) / 1e6).toFixed(1)
}
