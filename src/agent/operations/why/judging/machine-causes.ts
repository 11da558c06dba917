/**
 * The causes that lie in one machine: a rate limit, a disk, the source. `cpu-causes.ts` has the CPU.
 *
 * Each of them also makes links look slow, so they are tried before the network. A cause has to account for most of the time.
 */
import { formatBytes, formatDuration, formatLinkRate } from '../../../../core/lib/quantities.ts'
import type { LimitFacts, SourceFacts } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import type { Verdict } from '../why-report.ts'
import { cpuMs, isSleepless } from './cpu-causes.ts'
import { involved, type Scene } from './scene.ts'
import { bytesIn, MIN_SHARE, perSecond, timeShare } from './shares.ts'

/** The name of each limit, and the way to change it. */
const LIMITS: Readonly<Record<LimitFacts['kind'], (name: string) => readonly [words: string, advice: string]>> = {
  delivery: () => ["The delivery's own rate", 'Order it with a higher --rate, or with none.'],
  upload: (name) => [`The upload-rate of ${name}`, rateAdvice(name, 'upload')],
  download: (name) => [`The download-rate of ${name}`, rateAdvice(name, 'download')],
  'offsite-upload': (name) => [`The offsite-rate of ${name}`, rateAdvice(name, 'offsite')],
  'offsite-download': (name) => [`The offsite-rate of ${name}`, rateAdvice(name, 'offsite')],
  multicast: (name) => [`The multicast-rate of ${name}`, `Raise the option multicast-rate on ${name}, and reload its agent.`],
}

export function rateLimit(scene: Scene): Verdict | undefined {
  const near = involved(scene)
  const reached = [...new Set([...near, ...scene.witnesses])].flatMap((witness) => {
    const wholeMs = witness === scene.receiver ? scene.ms : Math.max(scene.ms, witness.activeMs)
    // A limit on sending counts only at the members that supplied the receiver.
    const counts = ({ kind }: LimitFacts): boolean => (kind === 'download' ? near : scene.suppliers).includes(witness)
    // An offsite limit counts at any member, because all bytes of a site may pass through one member that is far from the receiver.
    const limits = [...witness.limits.filter(counts), ...(witness.offsiteLimits ?? [])]
    return limits.filter((limit) => limit.ms >= MIN_SHARE * wholeMs).map((limit) => ({ witness, limit, wholeMs }))
  })
  const [first] = reached.toSorted((a, b) => b.limit.ms / b.wholeMs - a.limit.ms / a.wholeMs)
  if (first === undefined) return undefined
  const { witness, limit, wholeMs } = first
  const [words, advice] = LIMITS[limit.kind](witness.name)
  const isTaking = limit.kind === 'download' || limit.kind === 'offsite-download'
  const bytes = isTaking ? witness.receivedBytes + (witness.source?.bytes ?? 0) : witness.sentBytes
  return {
    cause: 'rate-limit',
    member: limit.kind === 'delivery' ? undefined : witness.name,
    sentence: `${words} limited it: it ${limit.isChanged === true ? 'was changed meanwhile, and was as low as' : 'is set to'} ${formatLinkRate(limit.bytesPerSec)}.`,
    evidence: [
      `${witness.name} ${isTaking ? 'took' : 'sent'} ${bytesIn(bytes, wholeMs)}`,
      `at the limit, its transfers need ${timeShare(limit.ms, wholeMs)}`,
    ],
    figures: { limitBytesPerSec: limit.bytesPerSec, bytes, limitedMs: limit.ms, totalMs: wholeMs },
    advice,
  }
}

export function disk({ receiver, witnesses, ms }: Scene): Verdict | undefined {
  // A member passes chunks on before it syncs them, so another member's disk is rarely the cause.
  if (receiver === undefined || isSleepless(receiver, ms) || receiver.diskMs + receiver.placingMs < MIN_SHARE * ms) return undefined
  const { name, diskMs, placingMs } = receiver
  const others = witnesses.filter((one) => one !== receiver && one.receivedBytes > 0).map((one) => one.diskMs + one.placingMs)
  const place = diskMs >= placingMs ? 'data directory' : 'destination'
  return {
    cause: 'disk',
    member: name,
    sentence: `The disk of ${name} limited it: the one that holds its ${place}.`,
    evidence: [
      `it waited for the disk of its data directory for ${timeShare(diskMs, ms)}`,
      ...(placingMs > 0 ? [`writing the destination took ${timeShare(placingMs, ms)}`] : []),
      ...(others.length > 0 ? [`other receivers waited for their disks for at most ${formatDuration(Math.max(...others))}`] : []),
    ],
    figures: { diskMs, placingMs, totalMs: ms },
    advice: `Look at that disk with iostat -x on ${name}: other writers, a limit of its volume, or a fault. Or move the ${place} to a faster one.`,
  }
}

export function source({ delivery, origin, ms }: Scene): Verdict | undefined {
  if (origin?.source === undefined || isSleepless(origin, origin.source.readMs)) return undefined
  const { name } = origin
  const { bytes, readMs, openMs, waitMs, heldMs = 0 } = origin.source
  // Receivers begin when the source is open.
  const totalMs = Math.max(readMs, openMs + ms)
  const figures = { bytes, readMs, waitMs, totalMs }
  // Reading a cached local file takes only CPU, and the waits for that are no fault of the file.
  const isLocal = delivery?.source.startsWith('/') === true
  if (waitMs - (isLocal ? cpuMs(origin) : 0) >= MIN_SHARE * totalMs) {
    const isLate = openMs > readMs / 2 && bytes > 0
    const [fewEvidence, fewAdvice] = fewConnections(origin.source, name) ?? []
    return {
      cause: 'source',
      member: name,
      sentence: `The source limited it: ${name} got it at ${formatLinkRate(perSecond(bytes, readMs))}.`,
      evidence: [
        `${name} read ${bytesIn(bytes, readMs)}`,
        `it waited for the source for ${timeShare(waitMs, totalMs)}`,
        ...(isLate ? [`${formatDuration(openMs)} passed before other members could begin`] : []),
        ...(fewEvidence === undefined ? [] : [fewEvidence]),
      ],
      figures,
      advice:
        fewAdvice ??
        `Use a faster or nearer source, or check the way from ${name} to it. Or fetch it ahead of time, with polycast get or image pull.`,
    }
  }
  // The reading waits for nothing but the source, the peers, the CPU and the store's disk.
  const diskMs = readMs - waitMs - heldMs - cpuMs(origin)
  if (diskMs < MIN_SHARE * totalMs) return undefined
  return {
    cause: 'disk',
    member: name,
    sentence: `The disk of ${name} limited it: it took the source's bytes more slowly than they came.`,
    evidence: [`${name} stored ${formatBytes(bytes)}, and waited for its disk for ${timeShare(diskMs, totalMs)}`],
    figures: { ...figures, diskMs },
    advice: `Look at the disk of its data directory with iostat -x on ${name}, or move the data directory to a faster one.`,
  }
}

/** The evidence and advice for a source that more connections might have read faster. */
function fewConnections({ connectionLimit, isWithoutRanges }: SourceFacts, name: string): [evidence: string, advice: string] | undefined {
  if (isWithoutRanges === true)
    return [
      'it was read over one connection, because the server gave no ranges',
      'Let the server answer range requests, with a length and a strong ETag or Last-Modified: several connections then read it.',
    ]
  if (connectionLimit === undefined) return undefined
  return [
    `it used all the connections that source-connections allows: ${connectionLimit}`,
    `Raise the option source-connections on ${name}, unless its own link is full.`,
  ]
}

function rateAdvice(name: string, way: 'upload' | 'download' | 'offsite'): string {
  return `On ${name}, polycast rate --${way} 0 lifts it. If the configuration sets ${way}-rate, change it there too.`
}
