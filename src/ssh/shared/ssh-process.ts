/** Starts and ends the system's ssh. */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { explainError } from '../../system/errno.ts'
import { fail } from '../../system/errors.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { unlessAborted, within } from '../../system/waiting.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'
import type { SshTarget } from './host-list.ts'
import { sshOptions, type OptionWishes } from './ssh-options.ts'
import { splitWindowsCommand } from './windows-command.ts'

const CONFIGURATION_MS = 5000

/**
 * Starts ssh with `/bin/sh` as the remote command. `sshCommand` is a command line of this machine's shell, as in `GIT_SSH_COMMAND`.
 * On Windows it is only split into words. Errors: ssh-failed.
 */
export function startSsh(target: SshTarget, sshCommand: string, wishes: OptionWishes): ChildProcessWithoutNullStreams {
  const { host, user, port } = target
  const login = [...(user === undefined ? [] : ['-l', user]), ...(port === undefined ? [] : ['-p', String(port)])]
  const args = ['-T', '-x', ...sshOptions(sshCommand, wishes), ...login, ...(target.sshArguments ?? []), host, 'exec /bin/sh']
  // Before version 8.4, OpenSSH runs the program for passwords only if there is a display.
  const asking = wishes.askpass && { SSH_ASKPASS: wishes.askpass, SSH_ASKPASS_REQUIRE: 'force', DISPLAY: process.env['DISPLAY'] || 'none' }
  const env = { SSH_ASKPASS_REQUIRE: 'never', ...process.env, ...asking }
  if (process.platform === 'win32') return startOnWindows(target, [...splitWindowsCommand(sshCommand, login), ...args], env)
  // ssh runs detached, in a session of its own, so it has no terminal to prompt on. BatchMode alone would not stop the prompts for a jump
  // host. Ctrl-C does not reach ssh either, so the command can still cancel its delivery.
  return spawn('/bin/sh', ['-c', `exec env ${withFirst(sshCommand, login)} "$@"`, 'ssh', ...args], { detached: true, env })
}

/** Whether the operator's configuration forwards the agent to this host. `ssh -G` prints the configuration, and connects to nothing. */
export async function isAgentForwarded(target: SshTarget, sshCommand: string, signal: AbortSignal): Promise<boolean> {
  const ssh = startSsh(target, `${sshCommand} -G`, { mayForwardAgent: true, knownGroups: 0 })
  if (ssh.pid === undefined) return once(ssh, 'error').then(() => false)
  ssh.stdin.destroy()
  // A command that is not OpenSSH's may fail or hang, and then forwards nothing that is known here.
  const printed = await within(awakeClock, CONFIGURATION_MS, unlessAborted(text(ssh.stdout), signal)).catch(() => undefined)
  endSsh(ssh)
  return /^forwardagent (?!no$)/m.test(printed ?? '')
}

export function endSsh(ssh: ChildProcessWithoutNullStreams): void {
  const { pid, exitCode, signalCode } = ssh
  if (pid === undefined) return
  for (const pipe of ssh.stdio) pipe!.destroy()
  ssh.unref()
  try {
    // The signal goes to the whole process group, which includes the ssh to a jump host. Windows has no such groups.
    if (exitCode === null && signalCode === null) process.kill(process.platform === 'win32' ? pid : -pid)
  } catch {
    // ssh has just exited by itself.
  }
}

function startOnWindows({ name }: SshTarget, [program, ...args]: string[], env: NodeJS.ProcessEnv): ChildProcessWithoutNullStreams {
  // Without this variable, an ssh.exe in the working directory would win over the one on the PATH.
  process.env['NoDefaultCurrentDirectoryInExePath'] = '1'
  try {
    // ssh gets a hidden console of its own, so neither its prompts nor Ctrl-C pass through the user's.
    return spawn(program!, args, { windowsHide: true, env })
  } catch (error) {
    // Node throws for a file that is no program, such as a batch file. A missing program is reported by an event.
    throw fail('ssh-failed', { host: name, reason: `${program} is not a program: ${explainError(error)}`, variant: 'local' }, error)
  }
}

/**
 * Puts options directly behind the word `ssh` of a command line. ssh takes the first user and the first port that it is given, and those of
 * a host's entry have to win. A command without that word is left as it is.
 */
function withFirst(sshCommand: string, options: readonly string[]): string {
  const program = /^\s*(?:[^\s'"\\]+\s+)*?(?:[^\s'"\\=]*\/)?ssh(?=\s)/
  return sshCommand.replace(program, (head) => [head, ...options.map(shellWord)].join(' '))
}
