/**
 * Says what limited a delivery. This is a pure function of the gathered evidence.
 *
 * A delivery ends with its slowest receiver, so that one's transfer is judged. The causes are tried in a fixed order, and the first one
 * that accounts for most of the time is the verdict. A cause that can imitate another comes before it: a starved CPU makes the disk look
 * slow, and a slow disk makes the link look slow. Without enough evidence the verdict is `unknown`, and never a guess.
 */
import { differenceSentences } from '../../../../core/lib/difference-terms.ts'
import { yieldingText } from '../../../../core/lib/yielding-words.ts'
import { formatBytes, formatDuration, someNames } from '../../../../core/lib/quantities.ts'
import { choiceText } from '../../../../core/multicast/choice/choice-words.ts'
import type { Bound, Gap, Verdict, WhyReport } from '../why-report.ts'
import { boundOf, verdictWith } from './bound.ts'
import { cpuMs, crowdedCpu, frozenAgent, starvedCpu } from './cpu-causes.ts'
import type { Evidence, Witness } from './evidence.ts'
import { disk, rateLimit, source } from './machine-causes.ts'
import { linksOf } from './measured-links.ts'
import { lostFeedback, multicast } from './multicast-causes.ts'
import { fullLinks, loss, surelyFullLinks } from './network-causes.ts'
import { failure, hasFailed, outsideTransfer } from './order-causes.ts'
import { sceneOf, withoutPauses, type Scene } from './scene.ts'
import { onWire } from './on-wire.ts'
import { sharedLink } from './shared-link.ts'
import { bytesIn, timeShare } from './shares.ts'
import { slowEnd } from './slow-end.ts'
import { socketBuffers } from './socket-buffers.ts'
import { wrongZone } from './wrong-zone.ts'
import { mostlyYielding, partlyYielding, yieldingElsewhere } from './yielding-cause.ts'

/** A transfer that is shorter than this many ms consists mostly of its start, and shows no limit. */
const MIN_JUDGED_MS = 1000

type Cause = (scene: Scene) => Verdict | undefined

const MACHINE_LIMITS = [source, disk, frozenAgent, partlyYielding]
const NETWORK_LIMITS = [lostFeedback, loss, wrongZone, socketBuffers, sharedLink, slowEnd]

const GAP_WORDS: Readonly<Record<Gap['reason'], string>> = {
  silent: 'no answer',
  'no-record': 'the agent moved no bytes for it, has restarted since, or has had many other transfers',
}

export function judge(gathered: Evidence): WhyReport {
  const evidence = { ...gathered, witnesses: gathered.witnesses.map(onWire) }
  const { subject, delivery, witnesses, gaps } = evidence
  const scene = sceneOf(evidence)
  const verdict = scene === undefined ? nobody(evidence) : boundVerdictOf(scene)
  const figures = Object.fromEntries(Object.entries(verdict.figures).map(([key, value]) => [key, Math.round(100 * value) / 100]))
  const isRunning = delivery === undefined ? witnesses.some(({ isWhole }) => !isWhole) : delivery.endedAt === undefined
  return { subject, isRunning, summary: summaryOf(evidence, scene), ...verdict, figures, gaps, notes: notesOf(evidence, scene?.origin) }
}

function boundVerdictOf(scene: Scene): Verdict & { bound?: Bound } {
  const outside = outsideTransfer(scene) ?? tooShort(scene)
  if (outside !== undefined) return outside
  const verdict = verdictOf(scene)
  const bound = verdict.cause === 'yielding' ? undefined : boundOf(scene, verdict)
  return bound === undefined ? verdict : { ...verdictWith(bound, verdict, scene), bound }
}

function verdictOf(scene: Scene): Verdict {
  const isFull = isFullyWitnessed(scene)
  const limits = isFull ? [...MACHINE_LIMITS, ...NETWORK_LIMITS] : MACHINE_LIMITS
  const verdict =
    firstOf([mostlyYielding, rateLimit, starvedCpu, ...limits], scene) ??
    betweenPauses([rateLimit, ...limits], scene) ??
    firstOf(isFull ? [surelyFullLinks, crowdedCpu, multicast, fullLinks] : [crowdedCpu], scene) ??
    yieldingElsewhere(scene)
  // A connection that yields sees only the queue on its line, and not whose traffic is in it. If no other traffic was measured, the
  // delivery's own connections may have filled the queue, so those causes are tried first.
  if (verdict?.cause === 'yielding' && verdict.figures['trafficBytesPerSec'] === 0 && scene.delivery?.priority !== 'low')
    return firstOf([wrongZone, sharedLink, surelyFullLinks], scene) ?? verdict
  if (verdict !== undefined) return verdict
  return scene.standing !== undefined && hasFailed(scene.standing) ? failure(scene.standing) : unknown(scene)
}

function firstOf(causes: readonly Cause[], scene: Scene): Verdict | undefined {
  for (const cause of causes) {
    const verdict = cause(scene)
    if (verdict !== undefined) return verdict
  }
  return undefined
}

/**
 * Judges only the time in which bytes arrived, and mentions the pauses in the evidence. The CPU cannot be judged this way, because its
 * times include the pauses.
 */
function betweenPauses(causes: readonly Cause[], scene: Scene): Verdict | undefined {
  const moving = withoutPauses(scene)
  const verdict = moving && firstOf(causes, moving)
  if (verdict === undefined) return undefined
  const { pausedMs } = scene.receiver!
  const evidence = [...verdict.evidence, `this leaves out ${timeShare(pausedMs, scene.ms)} in which ${scene.name} got nothing`]
  return { ...verdict, evidence, figures: { ...verdict.figures, pausedMs } }
}

/** The network is blamed only if the receiver and the origin could say that they were not the cause themselves. */
function isFullyWitnessed({ receiver, origin }: Scene): boolean {
  return receiver !== undefined && origin !== undefined
}

function tooShort({ name, standing, receiver, origin, ms }: Scene): Verdict | undefined {
  const totalMs = ms + (origin?.source?.openMs ?? 0)
  if (totalMs >= MIN_JUDGED_MS && standing?.state !== 'waiting') return undefined
  if (standing !== undefined && hasFailed(standing)) return failure(standing)
  const bytes = receiver?.receivedBytes ?? standing?.receipt?.receivedBytes ?? 0
  const evidence = [`${name} got ${formatBytes(bytes)} over the network in ${formatDuration(ms)}`]
  const figures = { bytes, totalMs }
  return (receiver?.isWhole ?? standing?.state === 'ended')
    ? { cause: 'nothing', sentence: 'Nothing held it back: the transfer took less than a second.', evidence, figures, advice: 'Nothing.' }
    : { cause: 'unknown', sentence: 'It is too early to tell.', evidence, figures, advice: 'Ask again in a few seconds.' }
}

function unknown(scene: Scene): Verdict {
  const { name, standing, receiver, origin, gaps, ms } = scene
  const bytes = receiver?.receivedBytes ?? standing?.receipt?.receivedBytes ?? standing?.haveBytes ?? 0
  const figures = { bytes, totalMs: ms }
  const got = `${name} got ${bytesIn(bytes, ms)}`
  if (receiver === undefined || origin === undefined) {
    const lacking = receiver === undefined ? name : receiver.origin || 'its origin'
    const reason = gaps.find(({ member }) => member === lacking)?.reason ?? 'no-record'
    const advice = {
      silent: `Run polycast doctor ${lacking}`,
      'no-record': 'Ask again during or after the next delivery.',
    }[reason]
    const sentence = `The evidence is missing: there are no measurements from ${lacking}.`
    return { cause: 'unknown', sentence, evidence: [got], figures, advice }
  }
  const { diskMs, placingMs, pausedMs, reusedBytes } = receiver
  return {
    cause: 'unknown',
    sentence: 'No single cause accounts for most of the time.',
    evidence: [
      got,
      ...(pausedMs > 0 ? [`it got nothing for ${timeShare(pausedMs, ms)}`] : []),
      ...(reusedBytes > 0 ? [`it found or rebuilt ${formatBytes(reusedBytes)} from its own disk`] : []),
      ...(origin.source ? [`${origin.name} waited for the source for ${timeShare(origin.source.waitMs, ms + origin.source.openMs)}`] : []),
      `it waited for its disk for ${timeShare(diskMs + placingMs, ms)}`,
      `its busiest thread ran or waited for the CPU for ${timeShare(cpuMs(receiver), receiver.activeMs)}`,
    ],
    figures,
    advice: `Run polycast doctor ${name}, and watch the next delivery with polycast top --node ${name}`,
  }
}

function nobody({ delivery }: Evidence): Verdict {
  const error = delivery?.error
  if (error !== undefined) return { cause: 'failure', sentence: error.message, evidence: [], figures: {}, advice: error.advice }
  const sentence = 'The evidence is missing: no member has measurements of a transfer.'
  return { cause: 'unknown', sentence, evidence: [], figures: {}, advice: 'Ask again during or after the next delivery or pull.' }
}

function summaryOf({ subject, delivery, witnesses, now }: Evidence, scene: Scene | undefined): string {
  const isAsked = subject.kind === 'member' && subject.name === scene?.name
  const judged = scene === undefined ? '' : isAsked ? ` This is about ${scene.name}.` : ` The slowest is ${scene.name}.`
  if (delivery === undefined) return `${subject.name}: pulled by ${membersText(witnesses.length)} of those asked.${judged}`
  const { id, name, totalBytes, members, createdAt, endedAt, state } = delivery
  const size = totalBytes === undefined ? '' : `${formatBytes(totalBytes)} `
  const time = `${state} ${endedAt === undefined ? 'for' : 'after'} ${formatDuration(Math.max(0, (endedAt ?? now) - createdAt))}`
  return `${name} (${id}): ${size}to ${membersText(members.length)}, ${time}.${judged}`
}

function notesOf({ delivery, witnesses, gaps, unasked, blobs = 0 }: Evidence, origin: Witness | undefined): string[] {
  const notes = Object.entries(GAP_WORDS).flatMap(([reason, words]) => {
    const names = gaps.filter((gap) => gap.reason === reason).map(({ member }) => member)
    return names.length === 0 ? [] : [`No measurements from ${someNames(names)}: ${words}.`]
  })
  if (delivery?.notice !== undefined) notes.push(delivery.notice)
  if (delivery?.yielding !== undefined) notes.push(`At the moment it is ${yieldingText(delivery.yielding)}.`)
  const failed = delivery?.members.filter(hasFailed).map(({ name }) => name) ?? []
  if (failed.length > 0) notes.push(`${someNames(failed)} did not get it. See: polycast deliveries show ${delivery!.id}`)
  const receipts = delivery?.members.flatMap(({ receipt }) => (receipt?.status === 'done' ? receipt : [])) ?? []
  notes.push(...differenceSentences(receipts).map((sentence) => `${sentence}.`))
  if (origin?.choice !== undefined) notes.push(`${origin.name} ${choiceText(origin.choice)}.`)
  const unanswered = witnesses.filter((one) => one.isMulticastUnanswered === true).map(({ name }) => name)
  if (unanswered.length > 0)
    notes.push(`${someNames(unanswered)} heard a multicast session, and could not join it: the sender did not answer.`)
  if (blobs > 1) notes.push(`This is about the slowest of ${blobs} blobs. polycast image why lists them all.`)
  if (unasked > 0) notes.push(`Not asked, to keep the question cheap: ${membersText(unasked)}.`)
  const used = linksOf(witnesses).filter(({ sentBytes }) => sentBytes > 0)
  if (used.length > 0 && used.every(({ tcp }) => tcp === undefined))
    notes.push('Packet loss was not measured: that needs Linux and the optional package koffi.')
  return notes
}

function membersText(count: number): string {
  return `${count} member${count === 1 ? '' : 's'}`
}
