/** The flags for sudo and for passwords. A password is read once, for all hosts. */
import type { LoginSettings } from '../../ssh/operator/logins.ts'
import { SharedPassword } from '../../ssh/operator/shared-password.ts'
import { readInputFile } from '../arguments/input-file.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import type { SshFlags } from './ssh-flags.ts'

interface Password {
  readonly text: string
  /** A clause on what may be wrong with its file. */
  readonly doubt?: string
}

/** A password may have any of these forms, so they are named only after a host has refused it. */
const DOUBTS: readonly (readonly [RegExp, string])[] = [
  [/^#!/, 'begins a script, which is not run'],
  [/^#.*\n\s*\S/, 'may be a comment'],
  [/^[ \t]|^.*[ \t](?:\n|$)/, 'begins or ends with a space'],
  [/^(["']).*\1(?:\n|$)/, 'is in quotes'],
]

/** A question ends when `signal` aborts. Errors: usage, path-not-found, path-not-readable. */
export async function passwordSettings(
  context: Context,
  { sudo, sudoUser, askPassword, passwordFile, sudoPasswordFile, dest }: SshFlags & { readonly dest?: string },
  signal: AbortSignal,
): Promise<Pick<LoginSettings, 'login' | 'sudo'>> {
  const user = sudoUser ?? (sudo === true ? 'root' : undefined)
  if (user === undefined && sudoPasswordFile !== undefined) throw await failure('usage', { reason: '--sudo-password-file needs --sudo.' })
  const ask = async (question: string): Promise<string | undefined> => {
    const { askSecret } = await import('../terminal/question.ts')
    return context.live.pauseFor(() => askSecret(question, AbortSignal.any([signal, context.closed]), () => context.interrupt()))
  }
  const typed = askPassword === true ? await ask('Password for the hosts: ') : undefined
  if (askPassword === true && !typed)
    throw await failure('usage', { reason: '--ask-password has got no password. Without a terminal, use --password-file.' })
  const login: Password | undefined = typed ? { text: typed } : passwordFile ? await passwordIn(passwordFile) : undefined
  const given = sudoPasswordFile === undefined || sudoPasswordFile === passwordFile ? login : await passwordIn(sudoPasswordFile)
  // Some CI systems give their jobs a terminal at which nobody answers.
  const read = async (refusedBy?: string): Promise<string | undefined> =>
    given !== undefined || process.env['CI']
      ? given?.text
      : ask(`${refusedBy === undefined ? '' : `${refusedBy} has refused it. `}Password for sudo on the hosts: `)
  const password = new SharedPassword({ of: 'sudo', read, doubt: given?.doubt })
  return { login: login && (await loginWith(login, context)), sudo: user === undefined ? undefined : { user, password, dest } }
}

/** The first line of a file. */
async function passwordIn(path: string): Promise<Password> {
  const [bytes, { textOf }] = await Promise.all([readInputFile(path), import('../../system/files/text-file.ts')])
  let problem = 'its first line is empty'
  try {
    const whole = textOf(bytes)
    const [text] = whole.split('\n')
    const [, form] = DOUBTS.find(([pattern]) => pattern.test(whole)) ?? []
    if (text) return { text, doubt: form && `the first line of ${path} counts as it stands, and ${form}` }
  } catch (error) {
    problem = (error as Error).message
  }
  throw await failure('usage', { reason: `${path} has no password, because ${problem}.` })
}

async function loginWith({ text, doubt }: Password, context: Context): Promise<LoginSettings['login']> {
  const { MAX_PASSWORD_BYTES, Askpass } = await import('../../ssh/operator/askpass.ts')
  if (process.platform === 'win32') throw await failure('windows-unsupported', { what: 'a password for the login' })
  if (Buffer.byteLength(text) > MAX_PASSWORD_BYTES)
    throw await failure('usage', { reason: `A password has at most ${MAX_PASSWORD_BYTES} bytes.` })
  return { password: new SharedPassword({ of: 'login', read: async () => text, doubt }), askpass: await Askpass.open(context.closed) }
}
