/**
 * The leadership machine of one node. It decides which node coordinates each delivery, by terms and quorums on replicated records.
 * docs/specs/17-records.md §8.
 *
 * Its work consists of jobs, each about one order. A job runs one of four procedures: replication.ts, standby.ts, claim.ts or
 * command-steering.ts. A procedure is a union of phases with a function that advances them. In each phase it waits for one result, of a
 * request to the driver or of another job. This file routes those results.
 */
import { assert } from '../../lib/assert.ts'
import type { Random } from '../../lib/random.ts'
import { Timers } from '../../lib/timers.ts'
import { advanceClaim, beginClaim, isForced } from './claim.ts'
import type { LeadershipInput, LeadershipOptions, LeadershipOutput, LeadershipView, Obstacle } from './leadership-types.ts'
import type { ReplicatedOrder, Result } from './leadership-types.ts'
import { DONE, failed, isCoordinator } from './procedure.ts'
import type { AnyJob, Context, Step } from './procedure.ts'
import { advanceReplication, beginCommit, beginLeading, beginRelease, beginWrite, orderChanged } from './replication.ts'
import { advanceStandby, beginCheck, beginRefresh, beginResume, replicaChanged } from './standby.ts'
import { reviewVoters } from './voters.ts'
import { advanceSteering, beginCommand, beginObeying } from './command-steering.ts'

interface Task {
  readonly id: string
  readonly job: AnyJob
  /** Takes the job's result. */
  readonly end?: (result: Result) => void
}

/** Of these jobs one runs at a time for each order, so that a node never competes with its own claim. */
const EXCLUSIVE: ReadonlySet<AnyJob['type']> = new Set(['check', 'refresh', 'take-over'])

export class Leadership<Order extends ReplicatedOrder> {
  readonly #context: Context
  /** The phases that wait for the driver, by the token of their request. */
  readonly #waiting = new Map<number, (result: Result) => void>()
  /** The exclusive tasks of each order. The first one runs. */
  readonly #queues = new Map<string, Task[]>()
  #outputs: LeadershipOutput[] = []
  #lastToken = 0

  constructor(options: LeadershipOptions, view: LeadershipView<Order>, random: Random) {
    this.#context = {
      ...{ ...options, view, random, now: 0, startedAt: Infinity, isStopped: false },
      ...{ watches: new Map(), checkTimers: new Timers(), due: new Map(), writeTimers: new Timers() },
      ...{ standing: new Set(), unverified: new Set() },
      emit: (output) => this.#outputs.push(output),
      spawn: (id, job) => this.#add({ id, job }),
    }
  }

  /** The number of orders that have no coordinator, as far as this node knows. */
  get withoutCoordinator(): number {
    return [...this.#context.watches.values()].filter(({ obstacle }) => obstacle !== undefined).length
  }

  obstacleOf(id: string): Obstacle | undefined {
    return this.#context.watches.get(id)?.obstacle
  }

  handle(input: LeadershipInput<Order>, now: number): void {
    const context = this.#context
    context.now = now
    switch (input.type) {
      case 'start':
        context.startedAt = now
        for (const id of input.pinned) context.spawn(id, { type: 'check' })
        return
      case 'stop':
        for (const id of [...context.due.keys()]) context.spawn(id, { type: 'write-due' })
        context.isStopped = true
        return
      case 'member-changed':
        for (const [id, { coordinator, obstacle }] of [...context.watches])
          if (coordinator === input.name || obstacle !== undefined) context.spawn(id, { type: 'check' })
        return reviewVoters(context)
      case 'replica-changed':
        return context.startedAt === Infinity ? undefined : replicaChanged(context, input.id)
      case 'order-changed':
        return orderChanged(context, input.id, input.member)
      case 'doubt':
        return context.spawn(input.id, { type: 'refresh' })
      case 'job':
        return this.#add({ id: input.id, job: input.job, end: (result) => context.emit({ type: 'answer', token: input.token, result }) })
      case 'result': {
        const advance = this.#waiting.get(input.token)
        assert(advance !== undefined, 'a request has one result')
        this.#waiting.delete(input.token)
        return advance(input.result)
      }
    }
  }

  handleTimeout(now: number): void {
    const context = this.#context
    context.now = now
    for (let id; (id = context.writeTimers.takeDue(now)) !== undefined;) context.spawn(id, { type: 'write-due' })
    for (let id; (id = context.checkTimers.takeDue(now)) !== undefined;) context.spawn(id, { type: 'check' })
  }

  nextDeadline(): number {
    const { isStopped, writeTimers, checkTimers } = this.#context
    return isStopped ? Infinity : Math.min(writeTimers.earliest(), checkTimers.earliest())
  }

  drain(): LeadershipOutput<Order>[] {
    const outputs = this.#outputs
    this.#outputs = []
    // Every order in an output is made from one of the view or of a read, and keeps all its fields.
    return outputs as LeadershipOutput<Order>[]
  }

  #add(task: Task): void {
    if (!EXCLUSIVE.has(task.job.type)) return this.#begin(task)
    const queue = this.#queues.get(task.id) ?? []
    // A check or a refresh that has not begun will see all that a second one would.
    if (task.end === undefined && queue.slice(1).some(({ job }) => job.type === task.job.type)) return
    this.#queues.set(task.id, queue)
    if (queue.push(task) === 1) this.#begin(task)
  }

  #begin(task: Task): void {
    const context = this.#context
    const { id, job } = task
    switch (job.type) {
      case 'lead':
        return this.#run(task, advanceReplication, beginLeading(context, job.order))
      case 'replicate':
      case 'flush':
      case 'write-due':
        return this.#run(task, advanceReplication, beginWrite(context, id, job.type))
      case 'commit':
        return this.#run(task, advanceReplication, beginCommit(context, id))
      case 'release':
        return this.#run(task, advanceReplication, beginRelease(job.term))
      case 'resume':
        return this.#run(task, advanceStandby, beginResume(context, id))
      case 'check':
        return this.#run(task, advanceStandby, beginCheck(context, id))
      case 'refresh':
        return this.#run(task, advanceStandby, beginRefresh(context, id))
      case 'take-over':
        if (!isForced(job.warrant) && isCoordinator(context, id)) return this.#end(task, DONE)
        return this.#run(task, advanceClaim, beginClaim(context, id, job.warrant))
      case 'claim':
        return this.#run(task, advanceClaim, beginClaim(context, id, job.warrant))
      case 'command':
        return this.#run(task, advanceSteering, beginCommand(context, id, job))
      case 'obey':
        return this.#run(task, advanceSteering, beginObeying(context, id, job))
      case 'answer-probe': {
        // A new replica node takes no order from below its floor. A write lifts the order above it.
        if (job.isBelowFloor && isCoordinator(context, id)) context.spawn(id, { type: 'replicate' })
        // A claim under way counts too. Otherwise the standby that it has fenced would answer with a claim of its own.
        const isClaiming = this.#queues.has(id) && context.view.ballot(id).by === context.self
        return this.#end(task, { type: 'probed', isCoordinator: isClaiming || isCoordinator(context, id) })
      }
    }
  }

  #run<Phase>(task: Task, advance: (context: Context, id: string, phase: Phase, result: Result) => Step<Phase>, step: Step<Phase>): void {
    if (!('phase' in step)) return this.#end(task, step)
    const { id } = task
    const end = (result: Result): void => this.#run(task, advance, advance(this.#context, id, step.phase, result))
    if ('job' in step) return this.#add({ id, job: step.job, end })
    if (this.#context.isStopped) return end(failed('shutting-down', {}))
    this.#waiting.set(++this.#lastToken, end)
    this.#outputs.push({ type: 'request', token: this.#lastToken, id, request: step.request })
  }

  /** The waiting job goes on first. So a command reaches the coordinator that it has started before a queued check can stop that. */
  #end(task: Task, result: Result): void {
    task.end?.(result)
    const queue = this.#queues.get(task.id)
    if (queue?.[0] !== task) return
    queue.shift()
    if (queue.length === 0) this.#queues.delete(task.id)
    else this.#begin(queue[0])
  }
}
