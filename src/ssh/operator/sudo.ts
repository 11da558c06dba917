/**
 * Turns a login's shell into that of another user (docs/specs/23-ssh.md §10). All later work on the host happens in the new shell, so
 * the program, its state and the history of releases are that user's own, and the login user has no part in them.
 */
import { fail, isPolycastError } from '../../system/errors.ts'
import { escaped, shellWord } from '../../core/lib/escaped-text.ts'
import type { RemoteShell, ScriptResult } from '../shared/remote-shell.ts'
import { EXPIRED } from './password-login.ts'
import type { PasswordTry, SharedPassword } from './shared-password.ts'

export interface SudoSettings {
  readonly user: string
  /** Used only if sudo asks. */
  readonly password?: SharedPassword
  /** The command's `--dest`. */
  readonly dest?: string
}

/** The work of a command, which sudo's log names. */
export interface Purpose {
  readonly releaseDest?: string
  /** The commands of hooks, by their names. */
  readonly hooks?: Readonly<Record<string, string>>
}

interface Entry extends Purpose {
  /** The first commands of the new shell. */
  readonly setUp: string
  /** Stops the clock of the login's timeout while the host waits for the password. */
  readonly untimed: <T>(waiting: Promise<T>) => Promise<T>
}

/** The most that sudo's log gets of a destination or a hook. */
const MAX_LOGGED_CHARACTERS = 500

/** Returns the result of `setUp`. Ends the connection if it fails. Errors: ssh-failed, and the reason for which the shell was aborted. */
export async function elevate(shell: RemoteShell, { user, password, dest }: SudoSettings, entry: Entry): Promise<ScriptResult> {
  const { name: host } = shell.target
  let given: PasswordTry | undefined
  // sudo shows its own prompt for a second factor too. After a wrong password it complains first.
  const answer = async (words: string): Promise<string> => {
    if (given !== undefined && EXPIRED.test(words)) throw fail('ssh-failed', { host, reason: `sudo says "${words}"`, variant: 'expired' })
    if (given !== undefined && words === '')
      throw fail('ssh-failed', { host, reason: 'sudo asks a second question after the password', variant: 'question' })
    given?.end('refused')
    given = password && (await entry.untimed(password.take(shell.target, shell.ended)))
    if (given === undefined) throw fail('ssh-failed', { host, reason: 'it wants a password', variant: 'sudo-password' })
    return given.password
  }
  const command = (prompt: string, script: string): string => {
    const starting = `/bin/sh -c ${shellWord(`export SSH_CONNECTION="$1"; ${script}`)} sh "$SSH_CONNECTION" ${loggedWords(dest, entry)}`
    // The new shell judges the whole PATH again, so that it can tell its hooks of every folder that they lack.
    return `login=$(id -un); sudo=$(command -v sudo) || sudo=/usr/bin/sudo; PATH=$given_path
[ "$login" != ${shellWord(user)} ] || exec ${starting}; exec "$sudo" -S -H -p ${prompt} -u ${shellWord(user)} -- ${starting}`
  }
  try {
    const result = await shell.elevate({ command, answer, setUp: entry.setUp })
    given?.end('accepted')
    return result
  } catch (error) {
    if (!isPolycastError(error, 'ssh-lost')) throw error
    const reason = String(error.params['reason'])
    // With `passwd_tries=1`, sudo ends instead of asking again.
    if (password === undefined || !reason.includes('incorrect password')) throw fail('ssh-failed', { host, reason, variant: 'sudo' })
    given?.end('refused')
    throw password.refusal(host)
  } finally {
    given?.end()
  }
}

/** Arguments that the shell ignores. sudo logs only its command line, which would otherwise say nothing about the work. */
function loggedWords(dest: string | undefined, { releaseDest, hooks = {} }: Purpose): string {
  const words = ['polycast', `dest=${releaseDest ?? dest ?? '.'}`, ...Object.entries(hooks).map((hook) => hook.join('='))]
  return words.map((word) => shellWord(escaped(word.slice(0, MAX_LOGGED_CHARACTERS)))).join(' ')
}
