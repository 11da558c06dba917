/** Says why one thread was fully busy although the machine had cores to spare, and how the work can be spread. */
import { MIN_LANE_CONTENT_BYTES } from '../../../transfer/data-plane/lanes/content-lanes.ts'
import { QUICK_BYTES_PER_SEC } from '../../../transfer/data-plane/lanes/lane-bundle.ts'
import type { LaneFacts } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import type { Witness } from './evidence.ts'
import type { Scene } from './scene.ts'
import { MIN_SHARE, perSecond } from './shares.ts'

export type Explanation = readonly [reason: string, advice: string]

/** A peer explains the load of a thread if it exchanged at least this share of the thread's bytes. */
const MIN_PARTNER_SHARE = 0.25

export function busyLane({ name, activeMs, source, receivedBytes }: Witness, { times, threads, cores }: LaneFacts): Explanation {
  const areAllBusy = times.every(({ runMs, queuedMs }) => runMs + queuedMs >= MIN_SHARE * activeMs)
  const allBusy = times.length === 1 ? 'its only lane was fully busy' : `all its ${times.length} lanes were busy`
  if (areAllBusy && times.length >= threads && threads < cores)
    return [allBusy, `Raise the option threads on ${name}: it is ${threads}, and the agent may use ${cores} cores.`]
  if ((source?.digestMs ?? 0) >= MIN_SHARE * activeMs)
    return [
      'the digest kept one lane fully busy',
      `A digest is computed in order, so more threads do not help. Give one of BLAKE3, which is quicker, or use a faster core on ${name}.`,
    ]
  if (areAllBusy) return [allBusy, `Only more or faster cores on ${name} help, or fewer transfers at a time.`]
  const reason = 'one lane was fully busy while others had time'
  return receivedBytes > 0
    ? [reason, `Each connection is read by one lane. Raise the option threads on the members that send to ${name}, so that they open more.`]
    : [reason, `Only a faster core on ${name} helps, or fewer transfers at a time.`]
}

export function busyDataThread(witness: Witness, scene: Scene): Explanation {
  const { name, activeMs, source, receivedBytes, sentBytes } = witness
  const totalBytes = scene.delivery?.totalBytes ?? Math.max(receivedBytes, source?.bytes ?? 0)
  const isLarge = totalBytes >= MIN_LANE_CONTENT_BYTES
  if (isLarge && source?.isOneStream === true && source.readMs >= MIN_SHARE * activeMs)
    return [
      'the source came as a single stream, which one thread reads and cuts',
      'Lanes share that work for a large file, a directory of large files, and a URL whose server gives ranges. Send it as one of these.',
    ]
  const isQuick = perSecond(Math.max(receivedBytes, sentBytes), activeMs) >= QUICK_BYTES_PER_SEC
  const obstacle = isLarge && isQuick ? obstacleOf(witness, scene) : undefined
  if (obstacle !== undefined) return [`one thread moved the bytes without lanes, because ${obstacle[0]}`, obstacle[1]]
  return ['the thread that moves the bytes was fully busy', `Only a faster core on ${name} helps, or fewer transfers at a time.`]
}

/** The reason why a member had no lanes with one of its main peers. Either end may know it. */
function obstacleOf(witness: Witness, { witnesses }: Scene): Explanation | undefined {
  const minBytes = MIN_PARTNER_SHARE * (witness.receivedBytes + witness.sentBytes)
  for (const { peer } of witness.links.filter((link) => link.receivedBytes + link.sentBytes >= minBytes)) {
    const other = witnesses.find(({ name }) => name === peer)
    const found = knownAt(witness, peer) ?? (other && knownAt(other, witness.name))
    if (found !== undefined) return found
  }
  return undefined
}

function knownAt({ name, lanes }: Witness, peer: string): Explanation | undefined {
  const reason = lanes?.obstacles.find((obstacle) => obstacle.peer === peer)?.reason
  if (reason === undefined) return undefined
  return reason === 'unsupported'
    ? [`${name} cannot hand connections to them`, `Lanes need Linux and the optional package koffi. Install the agent on ${name} with it.`]
    : [
        `their connections between ${name} and ${peer} failed`,
        `Look for lanes-failed in the log of ${name}. Both members must be able to open several connections to each other's swarm port.`,
      ]
}
