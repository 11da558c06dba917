/**
 * One password for all hosts. A directory service locks an account after a few wrong tries, on whichever hosts they were made. So hosts
 * try the password one at a time until one has accepted it, and none tries it twice. Only a host that asks for it takes a turn.
 */
import { fail, type PolycastError } from '../../system/errors.ts'
import { awakeClock, type Clock } from '../../system/time/clock.ts'
import { unlessAborted } from '../../system/waiting.ts'
import type { SshTarget } from '../shared/host-list.ts'

/** The first host may have a password of its own, so a second one tries too. pam_faillock locks an account at the third failure. */
const MAX_REFUSALS = 2
/** A host that has given no verdict in this time loses its turn. PAM delays a refusal by up to 3 s. */
const TURN_MS = 5000
const MAX_QUESTIONS = 3

export interface PasswordSource {
  readonly of: 'login' | 'sudo'
  /** Resolves with undefined if there is no password. `refusedBy` is set if the last one was wrong, and a person may type another. */
  readonly read: (refusedBy?: string) => Promise<string | undefined>
  /** A clause on what may be wrong with the password's file. */
  readonly doubt?: string
}

/** A host's use of the password. `end` must follow; only its first call counts. */
export interface PasswordTry {
  readonly password: string
  end(verdict?: 'accepted' | 'refused'): void
}

export class SharedPassword {
  readonly #source: PasswordSource
  readonly #clock: Pick<Clock, 'schedule'>
  /** The users for whom a host has accepted the password. Undefined stands for the user of ssh's configuration. */
  readonly #acceptedFor = new Set<string | undefined>()
  #refusers: SshTarget[] = []
  #password: Promise<string | undefined> | undefined
  #questions = 1
  #turn: Promise<void> | undefined

  constructor(source: PasswordSource, clock: Pick<Clock, 'schedule'> = awakeClock) {
    this.#source = source
    this.#clock = clock
  }

  /** Waits for the host's turn. Resolves with undefined if there is no password. Errors: ssh-failed, and the reason of the signal. */
  async take(target: SshTarget, signal: AbortSignal): Promise<PasswordTry | undefined> {
    const { name: host, user } = target
    while (this.#turn !== undefined && !this.#acceptedFor.has(user)) await unlessAborted(this.#turn, signal)
    const pass = this.#acceptedFor.has(user) ? () => undefined : this.#takeTurn()
    try {
      const password = await unlessAborted((this.#password ??= this.#source.read()), signal)
      if (this.#refusers.some(({ name }) => name === host)) throw this.refusal(host)
      const refusers = this.#refusers.filter((one) => one.user === user).map(({ name }) => name)
      if (refusers.length >= MAX_REFUSALS && !this.#acceptedFor.has(user))
        throw this.#failure(host, `the password was not tried, because ${refusers.join(' and ')} have refused it`, 'password-untried')
      if (password !== undefined) return this.#begin(target, password, pass)
    } catch (error) {
      pass()
      throw error
    }
    pass()
    return undefined
  }

  /** The error of a host that has refused the password. */
  refusal(host: string): PolycastError {
    return this.#failure(host, 'it does not accept the password', 'password-refused')
  }

  /** Returns the function that passes the turn on. */
  #takeTurn(): () => void {
    let resolve: () => void
    const turn = (this.#turn = new Promise<void>((given) => (resolve = given)))
    return () => {
      if (this.#turn === turn) this.#turn = undefined
      resolve()
    }
  }

  #begin(target: SshTarget, password: string, pass: () => void): PasswordTry {
    const asked = this.#password
    const cancel = this.#clock.schedule(TURN_MS, pass)
    let isOver = false
    const end: PasswordTry['end'] = (verdict) => {
      if (isOver) return
      isOver = true
      if (verdict === 'accepted') this.#acceptedFor.add(target.user)
      if (verdict === 'refused') this.#refusers.push(target)
      if (verdict === 'refused' && asked === this.#password) this.#askAgain(target.name, password)
      cancel()
      pass()
    }
    return { password, end }
  }

  #askAgain(host: string, refused: string): void {
    if (this.#acceptedFor.size > 0 || this.#questions++ >= MAX_QUESTIONS) return
    this.#password = this.#source.read(host).then((typed) => {
      if (typed && typed !== refused) this.#refusers = []
      return typed || refused
    })
    // Ctrl-C ends the question, and the hosts that wait for it report that.
    this.#password.catch(() => undefined)
  }

  #failure(host: string, why: string, variant: 'password-refused' | 'password-untried'): PolycastError {
    const { of, doubt } = this.#source
    return fail('ssh-failed', { host, reason: doubt === undefined ? why : `${why}; ${doubt}`, variant: `${of}-${variant}` })
  }
}
