/**
 * The events of a delivery with `--ssh`, whichever ways its hosts take. They are those of an agent's delivery, with the field `sshWay` in
 * the delivery and in each receipt. Their times count from the command's start.
 */
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { deserialiseError, type ErrorBody } from '../../../system/errors.ts'
import type { DeliveryEvent, DeliveryInfo, Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'

export type SshWay = 'direct' | 'relay'

/** A delivery over ssh. It has no way if no host was reached. */
export type SshDelivery = DeliveryInfo & { readonly sshWay?: SshWay | 'both' }

export type LastEvent = Extract<DeliveryEvent, { event: 'done' | 'error' }>

export interface SshCommand {
  /** The name of this machine. */
  readonly origin: string
  /** As it was given. A temporary cluster knows only the time that was left when it began. */
  readonly timeoutMs?: number
  /** Undefined for a host that has not taken a way. */
  readonly wayOf: (host: string) => SshWay | undefined
}

const STARTED_AT = Math.round(performance.timeOrigin)

/** An agent's receipt has its fields in the order of its schema. Loading that schema would slow a small delivery down. */
const FIELDS = {
  receipt: `member status error contentId path totalBytes receivedBytes wireBytes multicastBytes reusedBytes difference noDifference files
    preview previousPath hook rollbackHook beforeHook onceHook differingFiles switchedBy otherPlatform engine shadowedBy version durationMs at`,
  files: 'written unchanged removed changedHere rescued left opened found writtenBy warnings',
  preview: 'written replaced adjusted removed unchanged lackingBytes rescued left opened warning',
}

/** An event as the command shows it. */
export function overSsh<Event extends DeliveryEvent>(event: Event, command: SshCommand): Event {
  const { origin, timeoutMs, wayOf } = command
  if (event.event === 'progress') return event
  if (event.event === 'receipt') return { ...event, receipt: shownReceipt(event.receipt, command) }
  const { id, state, ...rest } = event.delivery
  const members = rest.members.map((one) => (one.receipt === undefined ? one : { ...one, receipt: shownReceipt(one.receipt, command) }))
  const [way, otherWay] = new Set(members.flatMap(({ name }) => wayOf(name) ?? []))
  const delivery: SshDelivery = {
    ...{ id, state, origin, ...defined(rest), createdAt: STARTED_AT, timeoutMs: timeoutMs ?? rest.timeoutMs, members },
    sshWay: way && (otherWay === undefined ? way : 'both'),
  }
  return { ...event, delivery }
}

function shownReceipt(receipt: Receipt, { timeoutMs, wayOf }: SshCommand): Receipt & { readonly sshWay?: SshWay } {
  const { member, error, files, preview } = receipt
  const sshWay = wayOf(member)
  const parts = {
    error: error?.code === 'delivery-timeout' && timeoutMs !== undefined ? timedOutAfter(timeoutMs, error) : error,
    files: files && inOrder(files, 'files'),
    preview: preview && inOrder(preview, 'preview'),
  }
  return { sshWay, ...inOrder({ multicastBytes: 0, ...receipt, ...parts }, 'receipt') }
}

/** The message may go on after the sentence about the timeout. */
function timedOutAfter(timeoutMs: number, error: ErrorBody): ErrorBody {
  const params = { ...error.params, timeoutMs }
  const [told, whole] = [error.params, params].map((one) => deserialiseError({ ...error, params: one }).message)
  return { ...error, message: error.message.replace(told!, () => whole!), params }
}

function inOrder<T extends object>(value: T, kind: keyof typeof FIELDS): T {
  const known = FIELDS[kind].split(/\s+/).filter((field) => field in value)
  return { ...Object.fromEntries(known.map((field) => [field, undefined])), ...value }
}
