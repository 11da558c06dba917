/**
 * Which machine has a slow link: from how fast members carried what they sent each other last, as pure functions.
 *
 * A link between two is as slow as the slower of them, and links at the same time share what a machine has. So a machine can do at least what
 * the fastest of its links did, and what all of them did together; by that it is judged, each direction for itself, against the others. Those
 * whom multicast serves have no such links: then a machine is slow that several members could not send more to.
 */
import type { Finding } from '../gossip/diagnosis.ts'
import type { LinkSpeed, MachineSpeed } from './report.ts'

/** Slower than the others by this factor, and than 100 Mbit/s: above, a busy machine looks the same as a slow link. */
const FACTOR = 4
const MAX_BYTES_PER_SEC = 12_500_000
/** Where there are no others to compare it with: 10 Mbit/s. */
const MAX_ALONE_BYTES_PER_SEC = 1_250_000
/** A machine is judged by no less than this, bytes, and compared with so many others. */
const LEAST_BYTES = 512 * 1024
const LEAST_OTHERS = 2
/** What was longer ago says nothing of now, ms. */
const INTEREST_MS = 60 * 60_000

/** A machine that looks slow in one direction, and how fast the others usually are, bytes/s; undefined where there are too few others. */
interface Suspect {
  readonly speed: MachineSpeed
  readonly end: 'from' | 'to'
  readonly usual: number | undefined
}

/**
 * By member: that its link is slow.
 *
 * Those with the most partners are judged first. A link to a machine that was found slow says nothing about its other end, so it doesn't count
 * there: a machine that sent to nobody but a slow one is not slow.
 */
export function slowLinks(links: readonly LinkSpeed[], now: number): ReadonlyMap<string, Finding> {
  const recent = links.filter(({ at }) => now - at < INTEREST_MS)
  const suspects = [...suspectsOf(recent, 'to'), ...suspectsOf(recent, 'from')]
  const findings = new Map<string, Finding>()
  for (const { speed, end, usual } of suspects.toSorted((a, b) => b.speed.members - a.speed.members)) {
    const { name } = speed
    if (findings.has(name)) continue
    const other = end === 'to' ? 'from' : 'to'
    const telling = recent.filter((link) => link[end] === name && !findings.has(link[other]))
    const [machine] = machineSpeeds(telling, end)
    if (machine !== undefined && isSlow(machine, usual)) findings.set(name, findingOf({ speed: machine, end, usual }))
  }
  return findings
}

function suspectsOf(links: readonly LinkSpeed[], end: 'from' | 'to'): Suspect[] {
  const machines = machineSpeeds(links, end)
  return machines.flatMap((speed, k) => {
    // The machines are in order of their speed, so the median of the others is found without looking at them.
    const middle = Math.floor((machines.length - 1) / 2)
    const usual = machines.length - 1 < LEAST_OTHERS ? undefined : machines[middle < k ? middle : middle + 1]!.bytesPerSec
    return isSlow(speed, usual) ? [{ speed, end, usual }] : []
  })
}

function isSlow({ bytes, bytesPerSec, members }: MachineSpeed, usual: number | undefined): boolean {
  if (bytes < LEAST_BYTES) return false
  if (usual === undefined) return members > 1 && bytesPerSec < MAX_ALONE_BYTES_PER_SEC
  return bytesPerSec < MAX_BYTES_PER_SEC && bytesPerSec * FACTOR < usual
}

function findingOf({ speed, end, usual }: Suspect): Finding {
  const { name, members, bytesPerSec } = speed
  const [moved, partners] = end === 'to' ? ['took', 'from'] : ['sent', 'to']
  return {
    code: 'link-slow',
    severity: 'warning',
    sentence: `The link of ${name} is slow: it ${moved} the last deliveries at ${mbits(bytesPerSec)} Mbit/s.`,
    evidence: [
      `${partners} ${members} ${members === 1 ? 'member' : 'members'}: ${mbits(bytesPerSec)} Mbit/s`,
      ...(usual === undefined ? [] : [`other machines: typically ${mbits(usual)} Mbit/s`]),
    ],
    advice: `See what the interface of ${name} has negotiated (ethtool), its cable and switch port, its Wi-Fi, limits of its virtual machine, and polycast rate there.`,
  }
}

/** How fast each machine could take (`to`) or send (`from`) what went over its links last, the slowest first. */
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
  const times = links.map(({ bytes, bytesPerSec, at }) => ({ from: at - (1000 * bytes) / Math.max(1, bytesPerSec), to: at }))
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
