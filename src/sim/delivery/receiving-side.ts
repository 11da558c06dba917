/** Drives the `Receiver` of a simulated node, as the agent's `Inbounds` does. */
import type { Answer } from '../../core/delivery/coordinator/coordinator-types.ts'
import type { MemberReceipt } from '../../core/delivery/receipt.ts'
import { ReceiverLedger } from '../../core/delivery/receiver/receiver-ledger.ts'
import type { Inbound, ReceiverEntry } from '../../core/delivery/receiver/receiver-ledger.ts'
import type { Consent, ReceiverInput, ReceiverOutput, Step, StepResult, WindowState } from '../../core/delivery/receiver/receiver-types.ts'
import { Receiver } from '../../core/delivery/receiver/receiver.ts'
import { isSeed } from './delivery-model.ts'
import type { MemberAnswer, MemberCall, SimLife, SimTerms } from './delivery-model.ts'
import type { DurableLog } from './durable-log.ts'
import type { Refusal, Reply } from './delivery-cluster.ts'

export type InboundEntry = ReceiverEntry<SimTerms, MemberReceipt>
export type SimInbound = Inbound<SimTerms, MemberReceipt>
export type SimLedger = ReceiverLedger<SimTerms, MemberReceipt>

/** The work that the `Receiver` asks of one process. */
export interface MemberWork {
  windowAt(now: number): WindowState
  /** The reason to refuse an offer. */
  check(id: string): Refusal | undefined
  begin(run: number, record: SimInbound): void
  step(run: number, step: Step, end: StepEnd): void
  drop(run: number): void
  /** The receipt that replaces `done`. */
  audit(record: SimInbound, failure: Refusal | undefined): MemberReceipt | undefined
  receiptRecorded(id: string, receipt: MemberReceipt): void
  tookOver?(): void
  /** The returned function is called if the cancel is not refused. */
  cancelComes?(id: string): () => void
}

export interface StepEnd {
  readonly done: (result: StepResult<MemberReceipt>) => void
  readonly fail: (code: string) => void
}

type Output = ReceiverOutput<SimTerms, MemberReceipt>

export class ReceivingSide {
  readonly ledger: SimLedger = new ReceiverLedger()
  readonly #life: SimLife
  readonly #log: DurableLog<InboundEntry>
  readonly #work: MemberWork
  readonly #handle: (input: ReceiverInput<SimTerms, MemberReceipt>) => void
  readonly #replies = new Map<number, (reply: Reply<MemberAnswer>) => void>()
  #lastRequest = 0

  constructor(life: SimLife, log: DurableLog<InboundEntry>, workOf: (ledger: SimLedger) => MemberWork) {
    this.#life = life
    this.#log = log
    for (const entry of log.open(life)) this.ledger.apply(entry)
    this.#work = workOf(this.ledger)
    const options = { ledger: this.ledger, random: life.cluster.random, maxInbound: 100, isSecured: false }
    const machine = new Receiver({
      ...options,
      reliableFromMs: 0,
      formatTime: String,
      isSelected: ({ id }) => this.#work.check(id) === undefined,
      windowAt: (_window, now) => this.#work.windowAt(now),
    })
    this.#handle = life.drive(machine, (output) => this.#carryOut(output))
  }

  start(): void {
    this.#handle({ type: 'start' })
  }

  retagged(): void {
    this.#handle({ type: 'retagged' })
  }

  memberChanged(name: string): void {
    if (this.#life.status(name) === 'live') this.#handle({ type: 'member-alive' })
  }

  serve({ method, from, ...call }: MemberCall, reply: (reply: Reply<MemberAnswer>) => void): void {
    const input = { ...call, request: ++this.#lastRequest, from: { name: from, address: from, hasSeedRole: isSeed(from) } }
    this.#replies.set(input.request, reply)
    const onTaken = method === 'cancel' ? this.#work.cancelComes?.(call.id) : undefined
    this.#handle({ ...input, type: method, error: { code: 'cancelled', params: {} } })
    // A refusal has been sent by now.
    if (this.#life.isUp && this.#replies.has(input.request)) onTaken?.()
  }

  #carryOut(output: Output): void {
    const life = this.#life
    switch (output.type) {
      case 'answer':
      case 'refuse':
        if (output.type === 'answer' && 'tookOver' in output.result && output.result.tookOver !== undefined) this.#work.tookOver?.()
        this.#replies.get(output.request)!(output.type === 'answer' ? { value: output.result } : { failure: output.failure })
        return void this.#replies.delete(output.request)
      case 'check': {
        const { id, request, terms } = output.offer
        return life.after(life.cluster.between(0, 20), () => {
          const failure = this.#work.check(id)
          this.#handle({
            type: 'checked',
            request,
            result: failure === undefined ? { terms: { ...terms, path: terms.dest } } : { failure },
          })
        })
      }
      case 'call':
        return this.#call(output)
      case 'record': {
        const { entry, write } = output
        const recorded = (): void => {
          if (entry.t === 'inbound-receipt') this.#work.receiptRecorded(entry.id, entry.receipt)
          this.#handle({ type: 'recorded', write })
        }
        this.#log.append(life, entry)
        return output.isSynced ? this.#log.sync(life, recorded) : life.after(0, recorded)
      }
      case 'audit':
        return life.after(life.cluster.between(0, 200), () =>
          this.#handle({ type: 'audited', id: output.record.id, loss: this.#work.audit(output.record, output.failure) }),
        )
      case 'begin':
        return this.#work.begin(output.run, output.record)
      case 'step': {
        const about = { run: output.run, step: output.step.name }
        return this.#work.step(output.run, output.step, {
          done: (result) => this.#handle({ type: 'step-done', ...about, result }),
          fail: (code) => this.#handle({ type: 'step-failed', ...about, failure: { code, params: {} } }),
        })
      }
      case 'drop':
        return this.#work.drop(output.run)
      case 'unconfirmed':
    }
  }

  #call({ call, to, method, params }: Extract<Output, { type: 'call' }>): void {
    const member = this.#life.name
    this.#life.call<typeof params, Answer>(
      to.name,
      params,
      ({ sending }, { id, ...sent }, reply) =>
        sending.serve(id, { ...sent, type: method, member } as Parameters<typeof sending.serve>[1], reply),
      (reply) => {
        const answer = 'failure' in reply ? reply : reply.value.state === 'recorded' ? {} : { consent: reply.value as Consent }
        this.#handle({ type: 'answered', call, ...answer })
      },
    )
  }
}
