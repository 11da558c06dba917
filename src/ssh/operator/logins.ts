/**
 * Logs in to many hosts, at a pace that a jump host can handle. sshd drops connections at random once ten wait for their login
 * (`MaxStartups`). So fewer begin at a time, and a dropped one is tried again.
 */
import { fail, isPolycastError, type PolycastError } from '../../system/errors.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { onAbort, pause, within } from '../../system/waiting.ts'
import { backoffMs } from '../../core/lib/backoff.ts'
import { formatDuration } from '../../core/lib/quantities.ts'
import type { SshTarget } from '../shared/host-list.ts'
import { lastWords } from '../shared/login-failure.ts'
import { RemoteShell, type ScriptResult } from '../shared/remote-shell.ts'
import { GUARD_EXIT, guarding } from '../shared/safe-programs.ts'
import { groupsKnownBy, type OptionWishes } from '../shared/ssh-options.ts'
import { isAgentForwarded } from '../shared/ssh-process.ts'
import type { Askpass } from './askpass.ts'
import { LoginTimeout } from './login-timeout.ts'
import { EXPIRED, PasswordLogin } from './password-login.ts'
import type { SharedPassword } from './shared-password.ts'
import { elevate, type Purpose, type SudoSettings } from './sudo.ts'

const MAX_AT_ONCE = 8
/**
 * When a login takes longer than this, the next one may start. The slow login has most likely passed the jump host already, and is waiting
 * for a dead host.
 */
const TURN_MS = 3000
/**
 * A host whose login keeps being dropped is given up after this many tries with no other login under way. Tries that overlap with other
 * logins count only towards `MAX_TRIES`.
 */
const MAX_LONE_TRIES = 3
const MAX_TRIES = 8
const RETRY = { firstMs: 250, maxMs: 4000 }

export interface LoginSettings extends Purpose {
  readonly sshCommand: string
  readonly connectTimeoutMs: number
  /** Set if a hook may run. */
  readonly mayForwardAgent?: boolean
  /** The login's password, and the way by which ssh gets it. */
  readonly login?: { readonly password: SharedPassword; readonly askpass: Askpass }
  readonly sudo?: SudoSettings
  /** The folder of `--ssh-cache`. */
  readonly cacheFolder?: string
  /** Called when a host is given up. */
  readonly onFailedLogin?: () => void
}

/** How long hosts that are ready wait for the next one. Slow logins lie further apart, so the time grows with the slowest so far. */
export function patienceAfter(loginMs: number): number {
  return Math.max(2000, 2 * loginMs)
}

export class Logins {
  readonly #settings: LoginSettings
  readonly #waiting: (() => void)[] = []
  /** The logins that were begun early or given back, by the names of their hosts. */
  readonly #kept = new Map<string, Promise<RemoteShell>>()
  readonly #closing = new AbortController()
  #running = 0
  /**
   * How many logins may run at once. The limit halves when a login is dropped, and grows by one after a full round of successful logins.
   */
  #atOnce = MAX_AT_ONCE

  constructor(settings: LoginSettings) {
    this.#settings = settings
  }

  /** Errors: ssh-failed, and the reason of the signal. */
  async open(target: SshTarget, signal: AbortSignal): Promise<RemoteShell> {
    const kept = this.#kept.get(target.name)
    this.#kept.delete(target.name)
    const ready = await kept
    if (signal.aborted) ready?.abort(signal.reason)
    if (ready?.ended.aborted === false) return ready
    for (let tries = 1, loneTries = 0; ; tries++) {
      await new Promise<void>((resolve) => this.#admit(resolve))
      if (this.#running === 1) loneTries++
      const login = this.#logIn(target, signal)
      void within(awakeClock, TURN_MS, Promise.allSettled([login])).then(() => {
        this.#running--
        this.#admit()
      })
      try {
        const shell = await login
        this.#atOnce = Math.min(MAX_AT_ONCE, this.#atOnce + 1 / this.#atOnce)
        return shell
      } catch (error) {
        const isDropped = isPolycastError(error, 'ssh-failed') && error.params['variant'] === 'dropped'
        if (!isDropped || tries === MAX_TRIES || loneTries === MAX_LONE_TRIES) {
          if (isPolycastError(error, 'ssh-failed')) this.#settings.onFailedLogin?.()
          throw error
        }
        this.#atOnce = Math.max(1, this.#atOnce / 2)
        await pause(awakeClock, backoffMs(RETRY, tries, { float: Math.random }), signal)
      }
    }
  }

  /** Begins the logins, so that they run while the command gets ready. `open` gives their results. */
  begin(targets: readonly SshTarget[], signal: AbortSignal): void {
    const over = AbortSignal.any([signal, this.#closing.signal])
    for (const target of targets) {
      const opening = this.open(target, over)
      opening.catch(() => undefined)
      this.#kept.set(target.name, opening)
    }
  }

  /** Takes an open shell back, so that the next `open` of its host needs no login. */
  keep(shell: RemoteShell): void {
    this.#kept.set(shell.target.name, Promise.resolve(shell))
  }

  /** Ends the logins that nobody has taken. */
  async close(): Promise<void> {
    this.#closing.abort(fail('cancelled', { reason: 'the command has ended' }))
    await Promise.allSettled([...this.#kept.values()].map(async (opening) => (await opening).close()))
  }

  #admit(...newcomers: (() => void)[]): void {
    this.#waiting.push(...newcomers)
    for (; this.#running + 1 <= this.#atOnce && this.#waiting.length > 0; this.#running++) this.#waiting.shift()!()
  }

  /** Each login finds out for itself which options it needs, since the words that tell may come from the host. */
  async #logIn(target: SshTarget, signal: AbortSignal, learned: OptionWishes = {}): Promise<RemoteShell> {
    signal.throwIfAborted()
    const { sshCommand, connectTimeoutMs, mayForwardAgent, login, sudo, cacheFolder } = this.#settings
    const { name: host } = target
    const timeout = new LoginTimeout(connectTimeoutMs)
    const questions = login && new PasswordLogin(login.password)
    const asking = new AbortController()
    const askpass = await login?.askpass.serve((pid, prompt) => timeout.untimed(questions!.answer(shell, pid, prompt)), asking.signal)
    const wishes = { mayForwardAgent, askpass, ...learned }
    const shell: RemoteShell = new RemoteShell(target, sshCommand, wishes)
    const unlisten = onAbort(signal, () => shell.abort(signal.reason))
    const late = (): string => `answered within ${formatDuration(connectTimeoutMs)}${shell.lastWords && ` (${shell.lastWords})`}`
    const giveUp = (reason: string, variant: 'silent' | 'sudo'): void =>
      shell.abort(fail('ssh-failed', { host, reason, variant: EXPIRED.test(reason) ? 'expired' : variant }))
    try {
      // A login that goes on to sudo is guarded too, since another user's program could take its place there.
      const setUp = sudo === undefined ? guarding('root', cacheFolder) : guarding('anyone', undefined)
      let guard = await timeout.limit(shell.logIn(setUp), () => giveUp(`no shell has ${late()}`, 'silent'))
      questions?.accept()
      if (sudo !== undefined && guard.code === 0) {
        const entry = { ...this.#settings, setUp: guarding('anyone', cacheFolder), untimed: timeout.untimed }
        guard = await timeout.limit(elevate(shell, sudo, entry), () => giveUp(`it has not ${late()}`, 'sudo'))
      }
      if (guard.code !== 0) shell.abort(this.#distrust(host, guard))
      shell.ended.throwIfAborted()
      return shell
    } catch (thrown) {
      const error = questions?.fail(host, thrown) ?? thrown
      const knownGroups = groupsKnownBy(shell.lastWords, wishes)
      // oxlint-disable-next-line typescript/return-await -- this attempt's questions must end before the next attempt does
      if (knownGroups !== undefined) return this.#logIn(target, signal, { ...learned, knownGroups })
      // A gateway may log in onwards with the agent that the operator's configuration forwards to it.
      const isKeyDenied = isPolycastError(error, 'ssh-failed') && error.params['variant'] === 'login'
      if (isKeyDenied && wishes.mayForwardAgent !== true && (await isAgentForwarded(target, sshCommand, signal)))
        // oxlint-disable-next-line typescript/return-await -- this attempt's questions must end before the next attempt does
        return this.#logIn(target, signal, { ...learned, mayForwardAgent: true })
      throw error
    } finally {
      unlisten()
      asking.abort()
    }
  }

  #distrust(host: string, { code, output }: ScriptResult): PolycastError {
    const { sudo, cacheFolder } = this.#settings
    const said = lastWords(output.split('\n').at(-2) ?? '')
    if (code !== GUARD_EXIT.cache) return fail('ssh-failed', { host, reason: said, variant: 'unsafe-tools' })
    const reason = said || `other users than ${sudo?.user ?? 'root'} can change ${cacheFolder}`
    return fail('ssh-failed', { host, reason, variant: 'sudo-cache' })
  }
}
