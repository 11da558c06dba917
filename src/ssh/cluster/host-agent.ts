/** A host's side of a temporary cluster: an outbound member whose way to its seed leads through the ssh session. */
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { resolve } from 'node:path'
import type { TrustMaterial } from '../../agent/base/certificates/material.ts'
import { Queues } from '../../agent/base/queues.ts'
import type { ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import type { HostContext } from '../host/host-context.ts'
import { closePort } from '../host/peer-port.ts'
import type { SitePlace } from './host-sites.ts'
import { addToReleaseLog, readReleaseLog, type ReleaseLog } from './release-log.ts'
import { claimState, type StateWishes } from './state-folder.ts'
import { startTemporaryAgent } from './temporary-agent.ts'

const LOOPBACK = '127.0.0.1'

export interface AgentWishes extends StateWishes {
  /** The destination of a release or an undo. */
  readonly releaseDest: string | undefined
  readonly hooks: ReleaseLog['hooks']
  readonly hookTimeout: string | undefined
}

interface Membership extends SitePlace {
  readonly port: number
  readonly material: TrustMaterial
  /** The operator's clock. */
  readonly now: number
}

/** A process has one agent. Its hooks include those of earlier releases, which an undo runs. */
let prepared: AgentWishes & { readonly dataDirectory: string }
let releases: readonly ArchivedRelease[] = []
let isUnfinished = false
const writes = new Queues()

/** Does the part of the start that needs no other host. Returns the releases that this host knows. Errors: host-unfit. */
export async function prepareAgent(host: HostContext, wishes: AgentWishes): Promise<readonly ArchivedRelease[]> {
  const state = await claimState(wishes)
  host.atEnd(() => state.release(isUnfinished))
  const log = wishes.releaseDest === undefined ? undefined : await readReleaseLog(wishes.releaseDest)
  prepared = { ...wishes, hooks: { ...log?.hooks, ...wishes.hooks }, dataDirectory: state.dataDirectory }
  // A first release makes its destination only after its entry has come, and the operator may be gone by then.
  host.atEnd(() => keepReleases(host, releases))
  return log?.entries ?? []
}

/** A host that is alone at its site opens no port to the network. Errors: those of `startAgent`. */
export async function startHostAgent(host: HostContext, { site, address = LOOPBACK, port, material, now }: Membership): Promise<void> {
  const { name, dataDirectory, hooks, hookTimeout } = prepared
  const clockOffsetMs = now - Date.now()
  const server = createServer({ noDelay: true }, host.carry)
  await Promise.all([once(server.listen(0, LOOPBACK), 'listening'), closePort()])
  const entrance = { host: LOOPBACK, port: (server.address() as AddressInfo).port }
  const agent = await startTemporaryAgent({
    flags: {
      ...{ name, data: dataDirectory, bind: address, 'swarm-port': String(port) },
      // A relative destination begins where the login does, as for scp.
      'dest-root': [process.cwd(), '/'],
      hook: Object.entries(hooks).map((hook) => hook.join('=')),
      ...(hookTimeout !== undefined && { 'hook-timeout': hookTimeout }),
    },
    temporary: { material, host: { entrance, site, clockOffsetMs } },
    version: host.version,
    onFatal: host.crash,
  })
  host.atEnd(() => agent.stop())
  host.atEnd(async () => {
    const contents = await agent.services.node.dataPlane.contents()
    isUnfinished = contents.length > 0 && contents.every(({ state }) => state !== 'complete')
  })
}

/** Writes the entries of this command to the log of their destination. Errors: dest-not-writable, no-space. */
export async function keepReleases(_host: HostContext, entries: readonly ArchivedRelease[]): Promise<void> {
  releases = entries
  for (const entry of entries) await writes.run('', () => addToReleaseLog(resolve(entry.dest), { entries: [entry], hooks: prepared.hooks }))
}
