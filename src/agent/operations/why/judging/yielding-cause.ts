/**
 * A delivery that left its links to other traffic, or to a higher priority. That traffic fills the queues and causes loss, so the links
 * look slow and faulty although they are not.
 */
import { rivalText } from '../../../../core/lib/yielding-words.ts'
import { someNames } from '../../../../core/lib/quantities.ts'
import { MIN_YIELDED_SHARE, yieldedMs } from '../../../transfer/data-plane/meters/yield-meter.ts'
import type { Verdict } from '../why-report.ts'
import type { Witness } from './evidence.ts'
import { involved, type Scene } from './scene.ts'
import { MIN_SHARE, timeShare } from './shares.ts'

/** The receiver or one of its suppliers yielded for most of the time. */
export function mostlyYielding(scene: Scene): Verdict | undefined {
  return verdictOn(involved(scene), MIN_SHARE, scene)
}

/** The receiver or one of its suppliers yielded for so long that the network cannot be judged. */
export function partlyYielding(scene: Scene): Verdict | undefined {
  return verdictOn(involved(scene), MIN_YIELDED_SHARE, scene)
}

/** Any member yielded for most of the time. It may have been a relay further up. */
export function yieldingElsewhere(scene: Scene): Verdict | undefined {
  return verdictOn(scene.witnesses, MIN_SHARE, scene)
}

function verdictOn(suspects: readonly Witness[], minShare: number, { delivery, ms: totalMs }: Scene): Verdict | undefined {
  // The member that saw the most of the other traffic is the nearest to it.
  const seen = ({ yielded = [] }: Witness): number => yielded.reduce((sum, { ms, bytesPerSec }) => sum + ms * (bytesPerSec || 1), 0)
  const [witness, ...others] = suspects.filter((one) => yieldedMs(one) > minShare * totalMs).toSorted((a, b) => seen(b) - seen(a))
  if (witness === undefined) return undefined
  const { name, yielded = [] } = witness
  const main = yielded[0]!
  const when = yieldedMs(witness) > MIN_SHARE * totalMs ? '' : ' for a part of the time'
  const higher = main.to === 'traffic' && delivery?.priority === 'low' ? 'normal' : 'high'
  return {
    cause: 'yielding',
    member: name,
    sentence: `It was yielding to ${rivalText(main)} at ${name}${when}.`,
    evidence: [
      ...yielded.map((one) => `${name} left room for ${rivalText(one)} for ${timeShare(one.ms, totalMs)}`),
      ...(others.length > 0 ? [`${someNames(others.map((one) => one.name))} yielded too`] : []),
      ...(delivery?.priority === undefined ? [] : [`its priority is ${delivery.priority}`]),
    ],
    figures: { [`${main.to}BytesPerSec`]: main.bytesPerSec, yieldedMs: yieldedMs(witness), totalMs },
    advice:
      delivery?.priority === 'high'
        ? `Reduce the other traffic at ${name}, or deliver at a quieter time.`
        : `Nothing, if it can wait. Otherwise order it with --priority ${higher}.`,
  }
}
