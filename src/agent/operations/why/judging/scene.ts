/** Picks the receiver whose transfer is judged, and the members that it depended on. */
import type { DeliveryInfo, DeliveryMember } from '../../../deliveries/orders/delivery-info.ts'
import type { Evidence, Witness } from './evidence.ts'

/** A peer counts as a supplier if it gave at least this share of the receiver's bytes. */
const MIN_SUPPLIER_SHARE = 0.25
/** Two transfers took about as long if their times differ by no more than this share. */
const MAX_LAG_SHARE = 0.2
/** A transfer is judged without its pauses only if at least this share of its time remains. */
const MIN_MOVING_SHARE = 1 / 3
/** A member that received for at least this share of the time is assumed to have done so while the limit applied. */
const MIN_SIMULTANEOUS_SHARE = 0.75

export interface Scene extends Evidence {
  /** The member that was asked about, or else the slowest receiver. */
  readonly name: string
  /** That member's state in the delivery and its measurements, if there are any. */
  readonly standing: DeliveryMember | undefined
  readonly receiver: Witness | undefined
  /** The time that is to be explained: the receiver's transfer, with the writing of its destination. */
  readonly ms: number
  readonly origin: Witness | undefined
  /** The origin, and the peers that supplied a large share of the receiver's bytes. */
  readonly suppliers: readonly Witness[]
  /** The receiver, and then the members that took about as long. One of them may have been the receiver's only way to some chunks. */
  readonly laggards: readonly Witness[]
}

/** Picks the receiver to judge. Returns undefined if no member has received anything or is expected to. */
export function sceneOf(evidence: Evidence): Scene | undefined {
  const { subject, delivery } = evidence
  const isAsked = subject.kind === 'member' && delivery?.members.some(({ name }) => name === subject.name) === true
  const name = isAsked ? subject.name : slowestOf(evidence)
  return name === undefined ? undefined : sceneAt(name, evidence)
}

function sceneAt(name: string, evidence: Evidence): Scene {
  const { delivery, witnesses, now } = evidence
  const standing = delivery?.members.find((member) => member.name === name)
  const receiver = witnesses.find((witness) => witness.name === name)
  const unmeasuredMs = standing?.receipt?.durationMs ?? (delivery?.endedAt ?? now) - (delivery?.createdAt ?? now)
  const originName = receiver?.origin || witnesses.find((witness) => witness.origin !== '')?.origin
  const origin = witnesses.find((witness) => witness.name === originName)
  const givenBy = (peer: string): number => receiver?.links.find((link) => link.peer === peer)?.receivedBytes ?? 0
  const isSupplier = (witness: Witness): boolean =>
    witness === origin || givenBy(witness.name) > MIN_SUPPLIER_SHARE * (receiver?.receivedBytes ?? 0)
  const suppliers = witnesses.filter((witness) => witness !== receiver && isSupplier(witness))
  const ms = receiver === undefined ? unmeasuredMs : transferMs(receiver)
  const isAsSlow = (one: Witness): boolean => one !== receiver && one.sentBytes > 0 && Math.abs(transferMs(one) - ms) <= MAX_LAG_SHARE * ms
  const laggards = receiver === undefined ? [] : [receiver, ...witnesses.filter(isAsSlow)]
  return { ...evidence, name, standing, receiver, ms, origin, suppliers, laggards }
}

/**
 * The same scene without the receiver's pauses; undefined if there were none, or if too little time remains to matter.
 * A run that does not arrive is requested some seconds later, and that wait would hide the limit of a short transfer.
 */
export function withoutPauses(scene: Scene): Scene | undefined {
  const pausedMs = scene.receiver?.pausedMs ?? 0
  if (pausedMs === 0 || scene.ms - pausedMs < MIN_MOVING_SHARE * scene.ms) return undefined
  const witnesses = scene.witnesses.map((one) => ({
    ...one,
    activeMs: Math.max(0, one.activeMs - pausedMs),
    receivingMs: Math.max(0, one.receivingMs - one.pausedMs),
    pausedMs: 0,
  }))
  return sceneAt(scene.name, { ...scene, witnesses })
}

/** The members of a delivery, the slowest first: those that still receive, those that have not begun, and the others by their time. */
export function slowestFirst({ members }: DeliveryInfo): DeliveryMember[] {
  const rank = ({ state }: DeliveryMember): number => (state === 'receiving' ? 0 : state === 'waiting' ? 1 : 2)
  const ms = ({ receipt }: DeliveryMember): number => receipt?.durationMs ?? 0
  return members.toSorted((a, b) => rank(a) - rank(b) || ms(b) - ms(a) || a.haveBytes - b.haveBytes)
}

export function transferMs({ receivingMs, placingMs }: Pick<Witness, 'receivingMs' | 'placingMs'>): number {
  return receivingMs + placingMs
}

function slowestOf({ delivery, witnesses }: Evidence): string | undefined {
  const isReceiver = ({ name }: Witness): boolean => delivery?.members.some((member) => member.name === name) ?? true
  const measured = witnesses.filter(isReceiver).toSorted((a, b) => transferMs(b) - transferMs(a))
  if (delivery === undefined) return measured[0]?.name
  const [slowest] = slowestFirst(delivery)
  // In a rolling delivery a receipt's time includes the wait for the member's turn.
  return delivery.rollout !== undefined && slowest?.state === 'ended' ? (measured[0] ?? slowest).name : slowest?.name
}

/** The members whose machines may have limited the transfer. */
export function involved({ laggards, suppliers }: Scene): Witness[] {
  return [...new Set([...laggards, ...suppliers])]
}

/** The ends of links that may have limited the transfer: the receiving ends of the laggards, then the sending ends of their suppliers. */
export function suspectsOf({ laggards, suppliers }: Scene): { name: string; end: 'from' | 'to' }[] {
  return [...laggards.map(({ name }) => ({ name, end: 'to' as const })), ...suppliers.map(({ name }) => ({ name, end: 'from' as const }))]
}

/**
 * Whether a member received during most of the judged transfer. A member that came late may have received after a queue had drained, so its
 * links cannot clear any machine.
 */
export function isSimultaneous(name: string, { witnesses, ms }: Scene): boolean {
  return witnesses.some((one) => one.name === name && one.receivingMs >= MIN_SIMULTANEOUS_SHARE * ms)
}
