/**
 * Gathers the hosts that take the relayed way into rounds, each with a temporary cluster of its own. A round begins when no other host can
 * join it, or when none has joined for a while. So the hosts that are ready do not wait for a silent one, which gets a later round.
 */
import type { Clock } from '../../../system/time/clock.ts'
import type { SshTarget } from '../../shared/host-list.ts'
import { patienceAfter } from '../logins.ts'

export class RelayRounds {
  readonly #clock: Pick<Clock, 'schedule'>
  readonly #run: (targets: readonly SshTarget[]) => Promise<void>
  /** The hosts that may still join. */
  #undecided: number
  #loginMs = 0
  #next: { readonly targets: SshTarget[]; readonly begin: () => void; readonly ended: Promise<void> } | undefined
  #last: Promise<unknown> = Promise.resolve()
  #cancelWait: () => void = () => undefined

  constructor(hosts: number, clock: Pick<Clock, 'schedule'>, run: (targets: readonly SshTarget[]) => Promise<void>) {
    this.#undecided = hosts
    this.#clock = clock
    this.#run = run
  }

  noteLogin(ms: number): void {
    this.#loginMs = Math.max(this.#loginMs, ms)
  }

  /** A host will not join. */
  pass(): void {
    if (--this.#undecided === 0) this.#release()
  }

  /** Settles like the round that the host is part of. */
  join(target: SshTarget): Promise<void> {
    const round = (this.#next ??= this.#open())
    round.targets.push(target)
    this.#cancelWait()
    this.#cancelWait = this.#clock.schedule(patienceAfter(this.#loginMs), () => this.#release())
    this.pass()
    return round.ended
  }

  /** A round takes further hosts until it is released and the one before it has ended. */
  #open(): { targets: SshTarget[]; begin: () => void; ended: Promise<void> } {
    const targets: SshTarget[] = []
    let begin = (): void => undefined
    const ended = Promise.all([new Promise<void>((resolve) => (begin = resolve)), this.#last]).then(() => {
      this.#next = undefined
      this.#cancelWait()
      return this.#run(targets)
    })
    this.#last = Promise.allSettled([ended])
    return { targets, begin, ended }
  }

  #release(): void {
    this.#cancelWait()
    this.#next?.begin()
  }
}
