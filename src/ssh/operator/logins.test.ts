import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { PolycastError } from '../../system/errors.ts'
import { whenAborted } from '../../system/waiting.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'
import { Askpass } from './askpass.ts'
import { Logins } from './logins.ts'
import { SharedPassword } from './shared-password.ts'
import { sshOptions } from '../shared/ssh-options.ts'

const TARGET = { name: 'web1', host: 'web1', user: 'deploy', port: 2222 }

/** Logs in with `script` standing in for ssh. The script runs in a temporary home directory. */
function logIn(t: TestContext, script: string, connectTimeoutMs = 120_000) {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-shell-'))
  const sshCommand = `sh -c ${shellWord(`export HOME=${shellWord(folder)}; cd; ${script}`)} ssh`
  const opening = new Logins({ sshCommand, connectTimeoutMs }).open(TARGET, new AbortController().signal)
  t.after(async () => {
    await (await opening.catch(() => undefined))?.close()
    rmSync(folder, { recursive: true })
  })
  return { folder, opening }
}

test('whatever the login script has done, scripts run in the home directory with their input and output intact', async (t) => {
  const { folder, opening } = logIn(t, String.raw`echo "$@" >args; printf 'Welcome\n\377no line end'; echo warning >&2; cd /; exec sh`)
  const shell = await opening
  assert.match(readFileSync(join(folder, 'args'), 'utf8'), /BatchMode=yes .* -l deploy -p 2222 web1 exec \/bin\/sh\n$/)
  assert.deepEqual(await shell.run('cat; printf größer; exit 3'), { code: 3, output: 'größer' })
  assert.deepEqual(await shell.run('head -c 4', [Buffer.from('a\nb\0')]), { code: 0, output: 'a\nb\0' })
  assert.deepEqual(await shell.handOver(`sh -c 'echo broken >&2; exit 9'`), { code: 9, output: 'broken\n' })
  assert.deepEqual(await shell.run('ls'), { code: 0, output: 'args\n' })
})

test("an entry's user and port come before those of the command, and the agent is forwarded only for a hook", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-shell-'))
  t.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'ssh'), '#!/bin/sh\necho "$@" >"$0.args"; exec sh\n', { mode: 0o755 })
  const sshCommand = `LOG=/var/log/ssh nice ${folder}/ssh -l other -p 22`
  const argsWith = async (mayForwardAgent: boolean): Promise<string> => {
    const shell = await new Logins({ sshCommand, connectTimeoutMs: 120_000, mayForwardAgent }).open(TARGET, new AbortController().signal)
    await shell.close()
    return readFileSync(join(folder, 'ssh.args'), 'utf8')
  }
  assert.match(await argsWith(false), /^-l deploy -p 2222 -l other -p 22 .* ForwardAgent=no /)
  assert.doesNotMatch(await argsWith(true), /ForwardAgent/)
})

test('an ssh that refuses the options of later versions is started again without them', async (t) => {
  const refusing = (names: string): string =>
    `for word; do case $word in ${names}) echo "command-line: line 0: Bad configuration option: \${word%=*}" | tr A-Z a-z >&2; exit 255; esac; done`
  for (const [names, left] of [
    ['StdinNull=*', ['RemoteCommand']],
    ['StdinNull=*|RemoteCommand=*', null],
  ] as const) {
    const { folder, opening } = logIn(t, `${refusing(names)}; echo "$@" >args; exec sh`)
    await opening
    assert.deepEqual(readFileSync(join(folder, 'args'), 'utf8').match(/RemoteCommand|StdinNull|SessionType|ForkAfter/g), left)
  }
  await assert.rejects(logIn(t, 'echo Bad configuration option: remotecommand >&2; exit 255').opening, { code: 'ssh-failed' })
})

test('a gateway that is denied without the agent gets it, if the configuration forwards it', async (t) => {
  const gateway = (setting: string) =>
    logIn(
      t,
      `case $* in -G*) echo forwardagent ${setting} ;; *ForwardAgent=no*) echo 'Permission denied (publickey).' >&2; exit 255 ;; *) exec sh; esac`,
    )
  await gateway('yes').opening
  await assert.rejects(gateway('no').opening, { code: 'ssh-failed' })
})

test('each ssh gets the password once, and a further question is named in the error', async (t) => {
  const over = new AbortController()
  t.after(() => over.abort())
  const askpass = await Askpass.open(over.signal)
  const outcomeOf = (...prompts: string[]): Promise<unknown> => {
    const asking = prompts.map((prompt) => `"$SSH_ASKPASS" ${shellWord(prompt)} >&2`).join('; ')
    const sshCommand = `sh -c ${shellWord(`${asking}; echo 'Permission denied (password).' >&2; exit 255`)} ssh`
    const login = { askpass, password: new SharedPassword({ of: 'login', read: async () => 'secret', doubt: 'a doubt' }) }
    const opening = new Logins({ sshCommand, connectTimeoutMs: 120_000, login }).open(TARGET, over.signal)
    return opening.catch(({ params }: PolycastError) => `${params['variant']}: ${params['reason']}`)
  }
  const refused = 'login-password-refused: it does not accept the password; a doubt'
  assert.equal(await outcomeOf('(deploy@web1) Mot de passe : '), refused)
  assert.equal(await outcomeOf('(deploy@web1) Password: ', "deploy@web1's password: "), refused)
  assert.equal(await outcomeOf('Password: ', 'Verification code: '), 'question: it asks "Verification code:"')
  assert.equal(await outcomeOf('Password: ', 'Current password: '), 'expired: it wants a new password, and asks "Current password:"')
})

test('sshpass may answer the question for a password', () => {
  assert.ok(sshOptions('sshpass -e ssh', {}).includes('BatchMode=no'))
  assert.ok(sshOptions('ssh -i sshpass.key', {}).includes('BatchMode=yes'))
})

test('when a script leaves input unread, the shell exits instead of running that input as commands', async (t) => {
  const { folder, opening } = logIn(t, 'exec sh')
  const shell = await opening
  await Promise.allSettled([shell.run('true', [Buffer.from('touch ran\ntouch ran\n')])])
  await whenAborted(shell.ended)
  assert.equal(existsSync(join(folder, 'ran')), false)
})

test('a dropped login is tried again, and a refused one is not', async (t) => {
  const failingOnce = (words: string) => logIn(t, `[ -e tried ] && exec sh; touch tried; echo '${words}' >&2; exit 255`).opening
  assert.equal((await (await failingOnce('kex_exchange_identification: read: Connection reset by peer')).run('true')).code, 0)
  await assert.rejects(failingOnce('Permission denied (publickey).'), { code: 'ssh-failed', advice: /ssh-add/ })
})

test('an account without a shell, a missing ssh and a silent login each get their advice', async (t) => {
  const variantOf = (script: string, timeoutMs?: number) =>
    logIn(t, script, timeoutMs).opening.catch(({ params }: PolycastError) => params['variant'])
  assert.equal(await variantOf('echo This account is currently not available.; exit 1'), 'no-shell')
  assert.equal(await variantOf('echo Password change required but no TTY available. >&2; exit 1'), 'expired')
  assert.equal(await variantOf('exec env no-such-ssh'), 'local')
  assert.equal(await variantOf('cat >/dev/null', 50), 'silent')
})

test(
  'scripts run in sh even if a login script has started zsh instead',
  { skip: spawnSync('zsh', ['--version']).error && 'NOT RUN: zsh is missing' },
  async (t) => {
    const shell = await logIn(t, 'exec zsh -f').opening
    assert.deepEqual(await shell.run('words="a b"; set -- $words; echo $# no-such-*'), { code: 0, output: '2 no-such-*\n' })
  },
)
