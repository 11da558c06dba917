/** A host's side of a temporary cluster: an outbound member whose way to its seed leads through the ssh session. */
import { resolve } from 'node:path'
import type { Agent } from '../../agent/agent.ts'
import type { TrustMaterial } from '../../agent/credentials/certificates/material.ts'
import { Queues } from '../../system/queues.ts'
import { awakeClock } from '../../system/time/clock.ts'
import { pause } from '../../system/waiting.ts'
import type { ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import type { HostContext } from '../shared/host-context.ts'
import { openLists, type ListWishes } from './host-lists.ts'
import type { OrderLock } from './order-lock.ts'
import { closePort, type SitePlace } from './peer-port.ts'
import { readLastSwitch, type LastSwitch } from './last-switch.ts'
import { openOwnEntrance } from '../shared/own-entrance.ts'
import { addToReleaseLog, readReleaseLog, type ReleaseLog } from '../shared/release-log.ts'
import { findRescueRoots } from '../shared/rescue-roots.ts'
import { hookScript } from '../shared/safe-programs.ts'
import { claimState } from '../shared/state-folder.ts'
import { HOOK_TIMEOUTS_PER_SWITCH } from '../shared/switch-time.ts'
import { startTemporaryAgent } from '../shared/temporary-agent.ts'

const LOOPBACK = '127.0.0.1'
const SETTLE_POLL_MS = 50

export interface AgentWishes extends ListWishes {
  /** The name that other writers are told while they wait for this host's agent. */
  readonly writerName: string
  /** The destination of a release or an undo. */
  readonly releaseDest: string | undefined
  readonly hooks: ReleaseLog['hooks']
  readonly hookTimeoutMs: number
  /** Set for an undo without `--hook-timeout`: the hooks of earlier releases may take as long as those allowed. */
  readonly keepsHookTimeouts?: boolean
}

/** The releases that a host knows, and the reasons why it does not use all of its history. */
export interface KnownReleases {
  readonly releases: readonly ArchivedRelease[]
  readonly warnings: readonly string[]
  readonly lastSwitch?: LastSwitch
}

interface Membership extends SitePlace {
  readonly port: number
  readonly material: TrustMaterial
  /** The operator's clock. */
  readonly now: number
}

/** The settings of this process's only agent. The hooks include those of earlier releases, because an undo runs them. */
let prepared: AgentWishes & { readonly dataDirectory: string; readonly otherUsers: readonly number[] }
/** The limits of the hooks that this command has given. */
let hookTimeoutsMs: ReleaseLog['hookTimeoutsMs']
let releases: readonly ArchivedRelease[] = []
let running: Agent | undefined
let isUnfinished = false
let orderLock: OrderLock | undefined
const writes = new Queues()

/** Does the part of the start that needs no other host. Errors: host-unfit. */
export async function prepareAgent(host: HostContext, wishes: AgentWishes): Promise<KnownReleases> {
  const state = await claimState(wishes)
  host.atEnd(() => state.release(isUnfinished))
  const lists = await openLists(state.dataDirectory, wishes)
  host.atEnd(() => lists.close())
  // The steps run backwards, so the lock outlasts the last switch and its entry in the log.
  host.atEnd(() => orderLock?.close())
  const log = wishes.releaseDest === undefined ? undefined : await readReleaseLog(wishes.releaseDest)
  const earlierTimeouts = wishes.keepsHookTimeouts === true ? Object.values(log?.hookTimeoutsMs ?? {}) : []
  hookTimeoutsMs = Object.fromEntries(Object.keys(wishes.hooks).map((hook) => [hook, wishes.hookTimeoutMs]))
  prepared = {
    ...wishes,
    hooks: { ...log?.hooks, ...wishes.hooks },
    hookTimeoutMs: Math.max(wishes.hookTimeoutMs, ...earlierTimeouts),
    dataDirectory: state.dataDirectory,
    otherUsers: lists.otherUsers,
  }
  // On a first release, the log entry arrives before the destination exists, so it cannot be written yet. The operator may be gone by the
  // time it can, so the host writes the entries again when its process ends.
  host.atEnd(() => keepReleases(host, releases))
  const lastSwitch = wishes.releaseDest === undefined ? undefined : await readLastSwitch(wishes.releaseDest)
  return { releases: log?.entries ?? [], warnings: log?.warnings ?? [], lastSwitch }
}

/** Starts the host's agent. If the host is alone at its site, the agent listens only on loopback. Errors: those of `startAgent`. */
export async function startHostAgent(host: HostContext, { site, address = LOOPBACK, port, material, now }: Membership): Promise<void> {
  const { name, dataDirectory, file, hooks, hookTimeoutMs, writerName, otherUsers, isCleaning } = prepared
  const clockOffsetMs = now - Date.now()
  const [{ entrance }] = await Promise.all([openOwnEntrance(dataDirectory, host.carry), closePort()])
  const agent = await startTemporaryAgent({
    flags: {
      ...{ name, data: dataDirectory, bind: address, 'swarm-port': String(port) },
      // A relative destination begins in the home directory, as for scp.
      'dest-root': [process.cwd(), '/'],
      hook: Object.entries(hooks).map(([hook, command]) => `${hook}=${hookScript(command)}`),
      'hook-timeout': `${hookTimeoutMs}ms`,
    },
    temporary: {
      material,
      host: { entrance, site, clockOffsetMs },
      login: { writerName, lists: { otherUsers, keepsNoList: isCleaning }, rescueRoots: await findRescueRoots(prepared.cacheFolder) },
    },
    fileBytes: file?.bytes,
    version: host.version,
    onFatal: host.crash,
  })
  host.atEnd(() => agent.stop())
  host.atEnd(async () => {
    const contents = await agent.services.node.dataPlane.contents()
    isUnfinished = contents.length > 0 && contents.every(({ state }) => state !== 'complete')
  })
  running = agent
  host.atEnd(() => settleAgent(host, null), settlingMs())
}

/**
 * If the agent runs a hook or switches to a release that has one, waits until it has finished. An interruption would leave an unchecked
 * release in use, a service half restarted, or a database half migrated.
 */
export async function settleAgent(_host: HostContext, _params: null): Promise<void> {
  const endsAt = performance.now() + settlingMs()
  while ((running?.services.deliveries.inbounds.switching.length ?? 0) > 0 && performance.now() < endsAt)
    await pause(awakeClock, SETTLE_POLL_MS)
}

function settlingMs(): number {
  return Object.keys(prepared.hooks).length === 0 ? 0 : HOOK_TIMEOUTS_PER_SWITCH * prepared.hookTimeoutMs
}

/** Tries to lock the destination for a command. Returns the command that has it, or else the releases as they are by now. */
export async function lockReleases(
  _host: HostContext,
  command: string,
): Promise<{ holder?: string; releases?: readonly ArchivedRelease[]; lastSwitch?: LastSwitch }> {
  const { OrderLock } = await import('./order-lock.ts')
  orderLock ??= new OrderLock(prepared.releaseDest!, command)
  const holder = await orderLock.tryTake()
  if (holder !== undefined) return { holder }
  const log = await readReleaseLog(prepared.releaseDest!)
  prepared = { ...prepared, hooks: { ...log.hooks, ...prepared.hooks } }
  return { releases: log.entries, lastSwitch: await readLastSwitch(prepared.releaseDest!) }
}

export async function unlockReleases(_host: HostContext, _params: null): Promise<void> {
  await orderLock?.release()
}

/** Writes the entries of this command to the log of their destination. Errors: dest-not-writable, no-space. */
export async function keepReleases(_host: HostContext, entries: readonly ArchivedRelease[]): Promise<void> {
  releases = entries
  for (const entry of entries)
    await writes.run('', () => addToReleaseLog(resolve(entry.dest), { entries: [entry], hooks: prepared.hooks, hookTimeoutsMs }))
}
