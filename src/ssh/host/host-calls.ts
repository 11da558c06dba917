/** The calls that a host's process answers. Each loads its code at its first use. Params and results are JSON. */
import type * as MemberAgent from './host-agent.ts'
import type * as HostCache from './host-cache.ts'
import type * as HostLists from './host-lists.ts'
import type { InstallCalls } from './install/install-calls.ts'
import type * as PeerPort from './peer-port.ts'

export interface HostCalls extends InstallCalls {
  'program.use': typeof HostCache.useProgram
  'program.serve': typeof HostCache.serveProgram
  'lists.look': typeof HostLists.lookAtLists
  'port.open': typeof PeerPort.openPort
  'port.probe': typeof PeerPort.probePorts
  'agent.prepare': typeof MemberAgent.prepareAgent
  'agent.start': typeof MemberAgent.startHostAgent
  'agent.settle': typeof MemberAgent.settleAgent
  'releases.lock': typeof MemberAgent.lockReleases
  'releases.unlock': typeof MemberAgent.unlockReleases
  'releases.keep': typeof MemberAgent.keepReleases
}

export const HOST_CALLS: { readonly [Name in keyof HostCalls]: () => Promise<HostCalls[Name]> } = {
  'program.use': async () => (await import('./host-cache.ts')).useProgram,
  'program.serve': async () => (await import('./host-cache.ts')).serveProgram,
  'lists.look': async () => (await import('./host-lists.ts')).lookAtLists,
  'port.open': async () => (await import('./peer-port.ts')).openPort,
  'port.probe': async () => (await import('./peer-port.ts')).probePorts,
  'install.inspect': async () => (await import('./install/install-calls.ts')).inspectHost,
  'install.up': async () => (await import('./install/install-calls.ts')).bringUpHost,
  'install.members': async () => (await import('./install/install-calls.ts')).membersAtHost,
  'install.token': async () => (await import('./install/install-calls.ts')).tokenAtHost,
  'agent.prepare': async () => (await import('./host-agent.ts')).prepareAgent,
  'agent.start': async () => (await import('./host-agent.ts')).startHostAgent,
  'agent.settle': async () => (await import('./host-agent.ts')).settleAgent,
  'releases.lock': async () => (await import('./host-agent.ts')).lockReleases,
  'releases.unlock': async () => (await import('./host-agent.ts')).unlockReleases,
  'releases.keep': async () => (await import('./host-agent.ts')).keepReleases,
}
