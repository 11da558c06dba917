/** The calls of `polycast up --ssh` to a host. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { errnoOf } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import type { Member } from '../../../agent/cluster/membership/member.ts'
import { SYSTEM_DATA_DIRECTORY } from '../../../agent/operations/config/config-path.ts'
import { createToken, listMembers } from '../../../agent/operations/setup/local-agent.ts'
import { examineMachine } from '../../../agent/operations/setup/machine-state.ts'
import type { NewToken, TokenOrder } from '../../../agent/security/trust/trust-api.ts'
import type { HostContext } from '../../shared/host-context.ts'
import { bringUpMember, HAS_SYSTEMD, inspectMember, type Login, type MemberState, type MemberWish } from './host-member.ts'
import type { HostFacts } from '../../shared/install-plan.ts'
import { IS_ROOT } from './installed-program.ts'
import { notSetUp } from '../../shared/not-set-up.ts'
import { runOnHost } from './run-on-host.ts'

export interface InstallCalls {
  'install.inspect': typeof inspectHost
  'install.up': typeof bringUpHost
  'install.members': typeof membersAtHost
  'install.token': typeof tokenAtHost
}

let login: Login

/**
 * The first call to a host. It decides which user's agent to set up. An existing agent is preferred. If there is none, the agent is root's
 * where it can run as a service, and the login user's otherwise. For root's, the answer has `rootFor`, and the operator comes back by sudo.
 */
export async function inspectHost(
  _host: HostContext,
  { service, ...given }: Partial<Login> & { readonly listedAs: string; readonly service?: boolean },
): Promise<HostFacts & { readonly rootFor?: Login }> {
  login = { groups: process.getgroups?.() ?? [], path: process.env['PATH'] ?? '', ...given }
  const refuse = (reason: string): Error => fail('service-impossible', { reason })
  if (service === true && !HAS_SYSTEMD) throw refuse('systemd does not run on this machine')
  const own = await inspectMember(login)
  if (IS_ROOT) return own
  if (own.authorities.length > 0 && service === true) throw refuse(`the member ${own.name} belongs to the login user`)
  const isRoots = existsSync(join(SYSTEM_DATA_DIRECTORY, 'trust'))
  if (own.authorities.length > 0 || !(isRoots || (HAS_SYSTEMD && service !== false))) return own
  const { complaint } = await runOnHost(['sudo', '-n', '/bin/sh', '-c', ':'])
  if (complaint === undefined) return { ...own, rootFor: login }
  if (isRoots) throw notSetUp(`its agent needs root, and ${complaint}`, 'Log in as root, or allow sudo without a password')
  if (service === true) throw refuse(`it needs root, and ${complaint}`)
  return own
}

export async function bringUpHost({ version }: HostContext, wish: MemberWish): Promise<MemberState> {
  return bringUpMember(version, login, wish).catch((error: Error) => {
    throw 'syscall' in error && errnoOf(error) !== undefined ? notSetUp(error.message) : error
  })
}

export async function membersAtHost(_host: HostContext, _params: null): Promise<readonly Member[]> {
  return listMembers((await examineMachine({})).config)
}

export async function tokenAtHost(_host: HostContext, order: TokenOrder): Promise<NewToken> {
  return createToken((await examineMachine({})).config, order)
}
