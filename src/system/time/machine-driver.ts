/**
 * Runs a machine of core in real time: it passes inputs on, carries out the outputs in their order, and wakes the machine at its deadline.
 * The meaning of an output is the owner's matter.
 */
import { DeadlineTimer, type DeadlineTimerOptions } from './deadline-timer.ts'

/** The shape of the machines in core. */
export interface DrivenMachine<Input, Output> {
  handle(input: Input, now: number): void
  handleTimeout(now: number): void
  nextDeadline(): number
  drain(): readonly Output[]
}

export class MachineDriver<Input, Output, Machine extends DrivenMachine<Input, Output> = DrivenMachine<Input, Output>> {
  readonly machine: Machine
  readonly #clock: DeadlineTimerOptions['clock']
  readonly #carryOut: (output: Output) => void
  readonly #timer: DeadlineTimer
  #isFlushing = false
  #isStopped = false

  constructor(
    machine: Machine,
    clock: DeadlineTimerOptions['clock'],
    carryOut: (output: Output) => void,
    timer: Omit<DeadlineTimerOptions, 'clock'> = {},
  ) {
    this.machine = machine
    this.#clock = clock
    this.#carryOut = carryOut
    this.#timer = new DeadlineTimer(() => this.#timeout(), { ...timer, clock })
  }

  /** The machine gets the input at once. If outputs are being carried out just now, the new ones follow them. */
  handle(input: Input): void {
    if (this.#isStopped) return
    this.machine.handle(input, this.#clock.now())
    this.flush()
  }

  /** Carries out the machine's outputs and arms the timer. An owner calls it at the start, and after it has used the machine directly. */
  flush(): void {
    if (this.#isFlushing || this.#isStopped) return
    this.#isFlushing = true
    try {
      for (let outputs = this.machine.drain(); outputs.length > 0; outputs = this.machine.drain()) {
        for (const output of outputs) this.#carryOut(output)
      }
    } finally {
      this.#isFlushing = false
    }
    this.#timer.arm(this.machine.nextDeadline())
  }

  /** Inputs are ignored from now on, and the machine is not woken again. */
  stop(): void {
    this.#isStopped = true
    this.#timer.stop()
  }

  #timeout(): void {
    this.machine.handleTimeout(this.#clock.now())
    this.flush()
  }
}
