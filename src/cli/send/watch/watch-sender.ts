/**
 * Orders the deliveries of one watch, one at a time: each new version for all members, and the newest one again for those that lack it.
 *
 * A delivery that waits only for absent members runs on while there is nothing else to do, and is cancelled as soon as there is.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { DeliveryEvent, DeliveryInfo } from '../../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { Member } from '../../../agent/cluster/membership/member.ts'
import { amountOf } from '../../../core/lib/amount.ts'
import type { Context } from '../../client/context.ts'
import { asFailure, explain, Failure, ignoring, INTERRUPTED } from '../../client/failure.ts'
import { formatDuration, printable } from '../../terminal/formatting.ts'
import { sparingSource } from './watch-here.ts'
import { Laggards, retryMsAfter } from './watch-members.ts'
import type { SourceWatch } from './watch-source.ts'
import type { AnswerOf, RouteName } from '../../../agent/api/http/route-types.ts'
import type { Request } from '../../client/api-client.ts'

/** Gives an order and shows it to its end. Returns the exit code that `send` would have. */
export type Deliver = (context: Context, id: string, order: SendOrder, observe: (event: DeliveryEvent) => void) => Promise<number>

const USAGE = 2
/** The token is read once, so waiting does not fix these. */
const FINAL_CODES: ReadonlySet<string> = new Set(['token-needed', 'token-refused', 'role-too-small'])
/** The list of members tells when these are over, so they need no growing pauses. */
const ABSENT: Partial<Record<string, string>> = { 'api-unreachable': 'the agent answers', 'selector-empty': 'a member is there' }
/** How often the agent is asked about its members and the delivery. It is busy while it reads the source, or a change has to wait. */
const IDLE_POLL_MS = 500
const BUSY_POLL_MS = 100
/** The answers of a large cluster are long, so it is asked less often. */
const POLL_MS_PER_MEMBER = 0.5
/** A member that has not taken an offer for this long counts as absent, whatever gossip says. */
const UNREACHED_MS = 2000
/** The most characters of names in one selector. Further members get the next delivery. */
const MAX_NAMES_CHARACTERS = 32 * 1024
const MAX_NAMED = 10

/** A delivery whose end has not been taken note of. */
interface Open {
  readonly id: string
  /** Resolves when the command has stopped showing it. */
  shown: Promise<void> | undefined
  /** When the agent had opened the source. */
  begunAt?: number
  isPaused: boolean
  isCancelledHere?: boolean
}

export class Sender {
  readonly #context: Context
  readonly #order: SendOrder
  readonly #source: SourceWatch
  readonly #deliver: Deliver
  /** The stamp of the newest version. */
  #stamp = ''
  #laggards = new Laggards()
  #open: Open | undefined
  /** The agent's name and whether it receives, as of the last order. Undefined until the agent has answered once. */
  #self: { readonly name: string; readonly here: boolean } | undefined
  /** Orders of this version that the agent has refused in a row. */
  #refusals = 0
  /** No member is tried again before this time. */
  #retryAt = 0
  #pollMs = 0
  #saidAway: ReadonlySet<string> = new Set()
  #hasSaidUnanswered = false
  #hasBegunAny = false
  /** The selector was good at first, and has since lost all machines of a term. */
  #hasGroupShrunk = false
  /** Set once the watch has to end: with this exit code, or this error. */
  #end: number | Failure | undefined

  constructor(context: Context, order: SendOrder, source: SourceWatch, deliver: Deliver) {
    this.#context = context
    this.#order = order
    this.#source = source
    this.#deliver = deliver
  }

  /** Runs until Ctrl-C or an error that waiting does not fix. `first` is the stamp of the source as it is now. */
  async run(first: string): Promise<number> {
    try {
      for (let stamp = first; this.#end === undefined;) {
        const canGoOn = await this.#step(stamp).catch((error: unknown) => this.#unanswered(error, stamp !== this.#stamp))
        const isBusy = this.#open?.shown !== undefined && (stamp !== this.#stamp || this.#source.isBeingRead)
        const waitMs = Math.max(isBusy ? BUSY_POLL_MS : IDLE_POLL_MS, this.#pollMs)
        if (stamp !== this.#stamp && !canGoOn) await this.#pause(waitMs)
        stamp = await this.#source.next(this.#stamp, canGoOn ? 0 : waitMs)
      }
    } catch (error) {
      if (!this.#context.interrupted.aborted) throw error
      // The delivery is being cancelled.
      await this.#open?.shown
    }
    if (this.#end instanceof Failure) throw this.#end
    return this.#end ?? INTERRUPTED
  }

  /** Ends early with the delivery that is being shown. */
  #pause(waitMs: number): Promise<void> {
    const paused = delay(waitMs, undefined, { signal: this.#context.interrupted })
    return Promise.race([paused, this.#open?.shown ?? paused])
  }

  /** Does what is due. Returns true if the next step is due at once. */
  async #step(stamp: string): Promise<boolean> {
    const isChanged = stamp !== this.#stamp
    const open = this.#open
    if (this.#end !== undefined) return true
    if (isChanged && (open === undefined || open.isPaused)) {
      await this.#begin(stamp)
      return false
    }
    const wasShown = open?.shown !== undefined
    // The agent would search the whole cluster for a delivery whose source it is still opening.
    if (wasShown && open.begunAt === undefined) return false
    // In this order, a member that has just come is never missing from a delivery that takes it in.
    const receivers = await this.#receivers()
    const delivery = open && (await this.#info(open))
    if (delivery !== undefined) this.#laggards.note(delivery, performance.now())
    this.#tellAway(receivers)
    const due = performance.now() < this.#retryAt ? [] : this.#laggards.due(receivers, performance.now())
    if (open === undefined) {
      if (due.length > 0) await this.#begin(stamp, this.#isForAll(due, receivers) ? undefined : due)
      return false
    }
    open.isPaused &&= delivery?.state === 'paused'
    if (!wasShown && delivery?.state !== 'running') return this.#conclude(open, delivery, receivers)
    if (delivery?.contentId !== undefined) this.#source.wasRead()
    if (delivery?.state === 'running') await this.#cancelIfInTheWay(open, delivery, receivers, isChanged ? undefined : due)
    // It may have ended while the agent was asked.
    return wasShown && open.shown === undefined
  }

  /** Orders a version for these members, or for all. */
  async #begin(stamp: string, names?: readonly string[]): Promise<void> {
    const order = await this.#sparingOrder()
    const { newId } = await import('../../../agent/deliveries/orders/ids.ts')
    const id = newId('send', Date.now())
    const selector = names && (await narrowed(order.selector, names))
    this.#context.interrupted.throwIfAborted()
    if (stamp !== this.#stamp) [this.#stamp, this.#laggards, this.#refusals, this.#retryAt] = [stamp, new Laggards(), 0, 0]
    const held = this.#source.take()
    const { standing: _standing, ...once } = order
    const open: Open = { id, shown: undefined, isPaused: false }
    this.#open = open
    open.shown = this.#show(open, {
      ...(selector === undefined ? order : { ...once, selector }),
      ...(held.length === 0 ? {} : { exclude: [...(order.exclude ?? []), ...held] }),
      id,
    })
  }

  /** The agent is asked each time: its tags and its roots may change while it runs. */
  async #sparingOrder(): Promise<SendOrder> {
    const agent = await this.#get('GET /v1/agent', {})
    const spared = await sparingSource(this.#order, agent)
    if (spared !== this.#order && this.#self?.here !== false)
      this.#tell('on this machine the destination is the watched path itself, so only the other members get deliveries')
    const here = (await import('../../../agent/cluster/membership/selector.ts')).isHereOf(spared)
    this.#self = { name: agent.name, here }
    // The watch itself serves each member when that is back, so no delivery has to wait for one.
    const order: SendOrder = { ...spared, here, requireAll: false }
    if (this.#hasGroupShrunk) order.allow = [...(order.allow ?? []), 'selector-unmatched']
    // A writer may begin before the agent lists the source.
    const { checkedAt } = this.#source
    return checkedAt === undefined ? order : { ...order, checkedAt }
  }

  /** Never rejects. */
  async #show(open: Open, order: SendOrder): Promise<void> {
    const observe = (event: DeliveryEvent): void => {
      open.begunAt ??= performance.now()
      this.#hasBegunAny = true
      const { contentId } = 'delivery' in event ? event.delivery : event.event === 'receipt' ? event.receipt : {}
      if (contentId !== undefined) this.#source.wasRead()
    }
    try {
      if ((await this.#deliver(this.#context, open.id, order, observe)) === USAGE) this.#end = USAGE
      this.#refusals = 0
    } catch (error) {
      const refusal = await asFailure(error)
      // A mistake in the ignore file is fixed by the next change to it.
      const isMistake = refusal.body.code === 'rules-unusable' && this.#hasBegunAny
      const isSlip = refusal.body.code === 'selector-unmatched' && !this.#hasBegunAny
      this.#hasGroupShrunk ||= refusal.body.code === 'selector-unmatched'
      // After Ctrl-C a refused order is as good as a cancelled one. Any other error means that the delivery may go on.
      const isRefused = open.begunAt === undefined && refusal.body.code !== 'api-unreachable'
      if (this.#context.interrupted.aborted) this.#end = isRefused ? INTERRUPTED : refusal
      else if (isSlip || (isFinal(refusal) && !isMistake)) this.#end = refusal
      else this.#refused(refusal)
    }
    this.#source.wasRead()
    open.shown = undefined
  }

  #refused({ body }: Failure): void {
    if (this.#context.isJson) this.#context.printJson({ error: body })
    else this.#context.note(explain(body))
    this.#hasSaidUnanswered = true
    const absent = ABSENT[body.code]
    const waitMs = retryMsAfter(absent === undefined ? ++this.#refusals : 1)
    this.#retryAt = performance.now() + waitMs
    this.#tell(absent === undefined ? retryText(waitMs) : `trying again when ${absent}`)
  }

  /** Takes note of a delivery that has ended, stands, has paused, or was never begun. Returns whether another one may follow. */
  #conclude(open: Open, delivery: DeliveryInfo | undefined, receivers: readonly Member[]): boolean {
    if (delivery?.state === 'paused') {
      if (open.isPaused) return false
      this.#tell('waiting for the next change, or until the delivery is resumed')
      return (open.isPaused = true)
    }
    this.#open = undefined
    if (delivery === undefined) return true
    const lacking = receivers.filter(({ name, status }) => status === 'alive' && !this.#laggards.has(name)).map(({ name }) => name)
    const isStopped = (delivery.state === 'cancelled' && open.isCancelledHere !== true) || hasTooManyFailedHooks(delivery)
    if (isStopped) this.#retryAt = Infinity
    const waitMs = isStopped ? Infinity : this.#laggards.waitMsOf(lacking)
    if (open.isCancelledHere === true || delivery.error === undefined || (lacking.length === 0 && !isStopped)) return true
    this.#tell(retryText(waitMs))
    return true
  }

  /** Cancels a delivery that waits only for absent members, if a new version is ready, or else if others are `due`. */
  async #cancelIfInTheWay(open: Open, delivery: DeliveryInfo, receivers: readonly Member[], due?: readonly string[]): Promise<void> {
    const awaited = new Map(delivery.members.filter(({ receipt }) => receipt === undefined).map(({ name, state }) => [name, state]))
    const isLate = performance.now() - (open.begunAt ?? 0) >= UNREACHED_MS
    const isAwaited = ({ name, status }: Member): boolean =>
      status === 'alive' && awaited.has(name) && !(isLate && awaited.get(name) === 'waiting')
    if (awaited.size === 0 || receivers.some(isAwaited)) return
    // A standing order is still needed, and batches have to count their failures to the end.
    const isNeeded = delivery.isStanding === true || delivery.rollout !== undefined
    if (due !== undefined && (isNeeded || due.every((name) => awaited.has(name)))) return
    if (open.isCancelledHere !== true) this.#tell(`no longer waiting for ${listed([...awaited.keys()])}`)
    open.isCancelledHere = true
    await this.#context.api.json('DELETE /v1/deliveries/{id}', { path: { id: open.id }, signal: this.#context.interrupted })
  }

  /** Whether the order can be given as it is, because nobody would get it a second time or it has to become the standing one. */
  #isForAll(due: readonly string[], receivers: readonly Member[]): boolean {
    if (this.#order.standing === true) return !this.#laggards.isStanding
    return !this.#laggards.hasServedAny && due.length === receivers.filter(({ status }) => status === 'alive').length
  }

  #tellAway(receivers: readonly Member[]): void {
    const isAway = ({ name, status, isStopped }: Member): boolean => (status === 'dead' || isStopped === true) && !this.#laggards.has(name)
    const away = receivers.filter(isAway).map(({ name }) => name)
    const news = away.filter((name) => !this.#saidAway.has(name))
    if (news.length > 0) this.#tell(`away, and getting the newest version when back: ${listed(news)}`)
    this.#saidAway = new Set(away)
  }

  /** The members that the order is meant for, be they alive or not. */
  async #receivers(): Promise<Member[]> {
    const { isReceiver, parseSelector } = await import('../../../agent/cluster/membership/selector.ts')
    const selector = parseSelector(this.#order.selector)
    const { members } = await this.#get('GET /v1/members', {})
    this.#pollMs = members.length * POLL_MS_PER_MEMBER
    const leftOut = this.#self?.here === false ? this.#self.name : undefined
    return members.filter((member) => member.name !== leftOut && isReceiver(selector, member, '', true))
  }

  /** Undefined if the agent has refused the order, or has lost it. */
  #info({ id }: Open): Promise<DeliveryInfo | undefined> {
    return this.#get('GET /v1/deliveries/{id}', { path: { id } }).catch(ignoring('delivery-not-found'))
  }

  async #get<Name extends RouteName>(route: Name, request: Request<Name>): Promise<AnswerOf<Name>> {
    const answer = await this.#context.api.json(route, { ...request, signal: this.#context.interrupted })
    this.#hasSaidUnanswered = false
    return answer
  }

  /** A question to the agent has failed. It is asked again at the next step, so that is worth a word only if a change has to wait. */
  async #unanswered(error: unknown, isChanged: boolean): Promise<false> {
    this.#context.interrupted.throwIfAborted()
    const refusal = await asFailure(error)
    if (isFinal(refusal) || this.#self === undefined) throw error
    if (isChanged && !this.#hasSaidUnanswered && this.#open?.shown === undefined) this.#refused(refusal)
    return false
  }

  #tell(text: string): void {
    this.#context.note(`polycast: ${text}\n`)
  }
}

function retryText(waitMs: number): string {
  return waitMs === Infinity ? 'waiting for the next change' : `trying again in ${formatDuration(waitMs)}, or at the next change`
}

function isFinal({ exitCode, body }: Failure): boolean {
  return exitCode === USAGE || FINAL_CODES.has(body.code)
}

/** The failures of a last batch pause nothing. A version that has broken the limit must still not reach further members. */
function hasTooManyFailedHooks({ rollout, members }: DeliveryInfo): boolean {
  if (rollout === undefined) return false
  const failed = members.filter(({ receipt }) => receipt?.hook?.problem !== undefined)
  return failed.length > amountOf(rollout.maxFailed, members.length)
}

/** A selector for these members. It keeps the tags, in case a member loses one before the order is given. */
async function narrowed(selector: string, names: readonly string[]): Promise<string> {
  const { parseSelector } = await import('../../../agent/cluster/membership/selector.ts')
  let characters = 0
  const terms = new Map(parseSelector(selector).terms)
  terms.set('name', new Set(names.filter((name) => (characters += `name=${name},`.length) <= MAX_NAMES_CHARACTERS)))
  return [...terms].flatMap(([key, values]) => [...values].map((value) => `${key}=${value}`)).join(',')
}

function listed(names: readonly string[]): string {
  const more = names.length - MAX_NAMED
  return printable(names.slice(0, MAX_NAMED).join(', ')) + (more > 0 ? ` and ${more} more` : '')
}
