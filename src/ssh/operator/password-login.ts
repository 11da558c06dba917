/** The questions of one login that may need the password. Each ssh gets the password once, and only at a prompt that asks for one. */
import { asPolycastError, fail, isPolycastError } from '../../system/errors.ts'
import { lastWords } from '../shared/login-failure.ts'
import type { RemoteShell } from '../shared/remote-shell.ts'
import type { PasswordTry, SharedPassword } from './shared-password.ts'

/** ssh's own prompt, and that of pam_unix in the languages of Linux-PAM. */
const PASSWORD =
  /passw|mot de passe|contrase|senha|palavra-passe|wachtwoord|lösenord|passord|adgangskode|salasana|hasło|heslo|geslo|lozinka|jelszó|parol|kata sandi|mật khẩu|парол|лозинка|συνθηματικ|סיסמה|ססמה|كلمة|पासवर्ड|パスワード|密[码碼]|口令|암호|비밀번호/i
/** The words with which PAM begins the change of a password. */
export const EXPIRED: RegExp = /expired|(?:current|old|new)\)? (?:\w+ )?password|chang\w+ (?:your )?password/i

export class PasswordLogin {
  readonly #password: SharedPassword
  /** The prompt at which each ssh has got the password, by its process id. */
  readonly #answered = new Map<string, string>()
  #try: PasswordTry | undefined
  /** The last prompt that asked for something else, and whether it followed the password. */
  #unanswered: { readonly question: string; readonly isSecond: boolean } | undefined

  constructor(password: SharedPassword) {
    this.#password = password
  }

  /** Ends the login where an empty answer would count as one more wrong password. Never rejects. */
  async answer(shell: RemoteShell, pid: string, prompt: string): Promise<string> {
    // ssh puts the user and the host before a prompt of the server.
    const question = lastWords(prompt.replace(/^\(\S+@\S+\) |^\S+@\S+'s /m, ''))
    const first = this.#answered.get(pid)
    try {
      if (first === undefined && PASSWORD.test(question)) {
        this.#answered.set(pid, question)
        this.#try ??= await this.#password.take(shell.target, shell.ended)
        return this.#try?.password ?? ''
      }
      const host = shell.target.name
      if (first !== undefined && EXPIRED.test(question))
        throw fail('ssh-failed', { host, reason: `it wants a new password, and asks "${question}"`, variant: 'expired' })
      if (first === question || (first !== undefined && question === 'password:'))
        throw fail('ssh-failed', { host, reason: 'it asks again', variant: 'login' })
      this.#unanswered = { question, isSecond: first !== undefined }
    } catch (error) {
      shell.abort(asPolycastError(error))
    }
    return ''
  }

  accept(): void {
    this.#try?.end('accepted')
  }

  /** Returns the error to report for the failed login. */
  fail(host: string, error: unknown): unknown {
    const isDenied = isPolycastError(error, 'ssh-failed') && error.params['variant'] === 'login'
    this.#try?.end(isDenied && this.#unanswered?.isSecond !== true ? 'refused' : undefined)
    if (isDenied && this.#unanswered !== undefined)
      return fail('ssh-failed', { host, reason: `it asks "${this.#unanswered.question}"`, variant: 'question' })
    return isDenied && this.#try !== undefined ? this.#password.refusal(host) : error
  }
}
