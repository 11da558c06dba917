/** Starts a second process of Polycast on a host, as root. The login user's process calls it as the operator calls a host. */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ownCommand } from '../../../agent/operations/setup/own-command.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { CallSession, endText, type CallTable } from '../../shared/call-session.ts'
import { RemoteShell } from '../../shared/remote-shell.ts'
import type { HostContext } from '../../shared/host-context.ts'
import { copyRunningProgram } from '../running-program.ts'
import { notSetUp } from '../../shared/not-set-up.ts'

/** The root process ends when this process does. Errors: host-not-set-up, ssh-failed, ssh-lost. */
export async function startAsRoot<Calls extends CallTable<Calls>>(
  { version, atEnd }: HostContext,
  name: string,
): Promise<CallSession<Calls>> {
  // This command takes the place of ssh, and ignores the arguments for it.
  const shell = new RemoteShell({ name, host: 'sudo', user: undefined, port: undefined }, `sudo -n -H sh -c 'exec sh' sh`)
  atEnd(() => shell.close())
  await shell.logIn()
  // Root must leave no compiled code in the user's cache.
  const start = (command: readonly string[]) =>
    CallSession.start<Calls>(shell, `NODE_DISABLE_COMPILE_CACHE=1 ${command.map(shellWord).join(' ')}`, version)
  let started = await start(ownCommand())
  if (started instanceof CallSession) return started
  // The start may have failed because the program is in a home directory on NFS, which root usually cannot read. So it is tried again from
  // a copy in /var/tmp.
  const folder = await mkdtemp('/var/tmp/polycast-install-')
  atEnd(() => rm(folder, { recursive: true, force: true }))
  started = await start((await copyRunningProgram(join(folder, 'program'))).command)
  if (started instanceof CallSession) return started
  throw notSetUp(`with sudo, Polycast ${endText(started)}`, 'Name a folder that root can read with --ssh-cache')
}
