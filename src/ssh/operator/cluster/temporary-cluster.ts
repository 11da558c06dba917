/**
 * The cluster of one command (docs/specs/23-ssh.md). Its seed runs inside the command and listens on loopback. Each host is an outbound
 * member that lives as long as its ssh connection. The command then gives its order to the seed's API, as it would to any agent.
 */
import { connect } from 'node:net'
import type { Agent } from '../../../agent/agent.ts'
import { parseAddress } from '../../../system/network/addresses.ts'
import { asPolycastError, fail, type PolycastError } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { onAbort, unlessAborted, within } from '../../../system/waiting.ts'
import type { Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import type { ArchivedRelease } from '../../../agent/deliveries/orders/destinations/archived-release.ts'
import type { Steps } from '../../../agent/deliveries/orders/rolling/steps.ts'
import type { HostSession } from '../host-session.ts'
import { operatorName } from '../../shared/host-list.ts'
import type { PortPlace, SitePlace } from '../../host/peer-port.ts'
import { openHosts, type HostSettings, type OpenedHost } from '../open-hosts.ts'
import { patienceAfter } from '../logins.ts'
import { mayBeOverwritten } from '../sending/overlap.ts'
import { writerName } from '../writer-name.ts'
import { AbsentHosts } from './absent-hosts.ts'
import { ClusterKeys } from './cluster-keys.ts'
import type { AgentWishes } from '../../host/host-agent.ts'
import { findSites, type ProbedHost } from './host-sites.ts'
import { listedHistory, mergedHistory } from './merged-history.ts'
import { commandName, takeAll, type LockedHost, type OnWait } from './release-turn.ts'
import type { LastSwitch } from '../../host/last-switch.ts'
import { validEntries } from '../../shared/release-log.ts'
import { HOOK_TIMEOUTS_PER_SWITCH } from '../../shared/switch-time.ts'
import { claimState, type StateFolder } from '../../shared/state-folder.ts'

/** The time limit for each step on a host. Pings are not enough, because a process may still answer them while its disk hangs. */
const STEP_MS = 60_000
/** If a host takes longer than this to settle, the operator is told which host the command is waiting for. */
const NOTE_AFTER_MS = 2000
/** A host that joins late gets its own copy from this machine. So the cluster begins early only if at most this many are missing. */
const MAX_LATE_HOSTS = 7

export interface ClusterSettings
  extends HostSettings, Pick<AgentWishes, 'file' | 'tree' | 'releaseDest' | 'hooks' | 'hookTimeoutMs' | 'keepsHookTimeouts'> {
  /** The names of the hooks that an undo runs in place of those in the history. */
  readonly undoSteps?: Pick<Steps, 'hook' | 'before' | 'showsOutput'>
  /** The cluster may begin without a few hosts whose logins take long. */
  readonly mayBeginEarly?: boolean
  /** Set for a release or an undo, which waits for other commands at `releaseDest`. */
  readonly onWait?: OnWait
  /** Called if the agent of this machine cannot go on. */
  readonly onFatal: (error: PolycastError) => void
}

interface ReadyHost {
  readonly session: HostSession
  /** Undefined if the command has only this host, which then needs no port for others. */
  readonly place: PortPlace | undefined
  releases: readonly ArchivedRelease[]
  lastSwitch: LastSwitch | undefined
}

export class TemporaryCluster {
  /** The site and address of each host that was prepared successfully. */
  sites: ReadonlyMap<string, SitePlace> = new Map()
  /** The releases that the hosts knew at the start. */
  history: readonly ArchivedRelease[] = []
  /** The hosts that could not be started, or were lost. */
  readonly failures: Map<string, PolycastError> = new Map()
  readonly #settings: ClusterSettings
  readonly #keys = new ClusterKeys()
  readonly #absent = new AbsentHosts()
  readonly #command = commandName()
  readonly #joins = new Map<string, () => void>()
  readonly #hosts: ReadyHost[] = []
  /** Ends the start of the hosts that are not ready yet. */
  readonly #stop = new AbortController()
  #admitting: Promise<unknown> | undefined
  #state: StateFolder | undefined
  #seed: Agent | undefined

  constructor(settings: ClusterSettings) {
    this.#settings = settings
  }

  /** The releases that each host knew at the start. */
  get logs(): (readonly ArchivedRelease[])[] {
    return this.#hosts.map(({ releases }) => releases)
  }

  /** For each host that runs a release which no host's log has: the switch to that release. */
  get unlisted(): LastSwitch[] {
    const listed = new Set(this.logs.flat().map(({ id }) => id))
    return this.#hosts.flatMap(({ lastSwitch }) => (lastSwitch === undefined || listed.has(lastSwitch.id) ? [] : lastSwitch))
  }

  /** Resolves with the URL of the API once each host is a member, has failed or is late. `close` must follow in any case. */
  async open(): Promise<string> {
    const { releaseDest, signal } = this.#settings
    const [late] = await Promise.all([this.#openHosts(), this.#startSeed().catch((error: unknown) => this.#stop.abort(error))])
    this.#stop.signal.throwIfAborted()
    if (releaseDest !== undefined) {
      await this.#lock(this.#hosts, signal)
      const logs = new Map(this.#hosts.map(({ session, releases }) => [session.name, releases]))
      const merged = this.#settings.undoSteps === undefined ? listedHistory(releaseDest, logs) : mergedHistory(releaseDest, logs)
      this.history = merged.map((entry) => withSteps(entry, this.#settings.undoSteps))
    }
    this.sites = await this.#findSites()
    await Promise.allSettled(this.#hosts.map((host) => step(host.session, this.#join(host, this.sites.get(host.session.name)!), signal)))
    this.#admitting = Promise.allSettled(late.map((opening, index) => this.#admitLate(opening, index)))
    return `http://${this.#seed!.info.addresses.http}`
  }

  /** Waits for the hosts that are in the middle of a switch. Never rejects. */
  async settle(): Promise<void> {
    const settleHost = ({ session }: ReadyHost): Promise<void> => {
      const note = (): void => this.#settings.note(`Waiting for the hook of ${session.name}; it goes on even if this command is ended.`)
      const settling = within(
        awakeClock,
        HOOK_TIMEOUTS_PER_SWITCH * this.#settings.hookTimeoutMs + STEP_MS,
        session.call('agent.settle', null),
      )
      return settling.finally(awakeClock.schedule(NOTE_AFTER_MS, note))
    }
    await Promise.allSettled(this.#hosts.map(settleHost))
  }

  /** The hosts among these that another deploy may have overwritten. */
  async findOverwritten(receipts: readonly Receipt[], hasHook: boolean): Promise<string[]> {
    const settings = { cacheFolder: this.#settings.cacheFolder, hasHook }
    const look = async ({ session }: ReadyHost): Promise<string[]> => {
      const receipt = receipts.find(({ member }) => member === session.name)
      return receipt && (await mayBeOverwritten(receipt, settings, (script) => session.call('lists.look', script))) ? [session.name] : []
    }
    return (await Promise.all(this.#hosts.map(look))).flat()
  }

  /** Ends the hosts' processes and this machine's agent. */
  async close(): Promise<void> {
    this.#stop.abort(fail('cancelled', { reason: 'the command has ended' }))
    await this.#admitting
    await this.#shareReleases((name, { message }) =>
      this.#settings.note(`${name} could not record the release for a later undo: ${message}`),
    )
    await Promise.all([this.#seed?.stop(), ...this.#hosts.map(({ session }) => session.close())])
    await this.#state?.release()
  }

  /** Resolves once all hosts are ready or have failed, or once the last few have been silent for a while. Returns these. */
  async #openHosts(): Promise<Promise<OpenedHost<ReadyHost>>[]> {
    const { targets, releaseDest, mayBeginEarly, signal } = this.#settings
    let [loginMs, isOver, cancelWait, beginEarly] = [0, false, (): void => undefined, (): void => undefined]
    const impatient = new Promise<void>((resolve) => (beginEarly = resolve))
    const onProgress: HostSettings['onProgress'] = (counts) => {
      cancelWait()
      if (isOver) return
      this.#settings.onProgress(counts)
      // A release builds on the history that most hosts know.
      const isEnough = counts.ready > (releaseDest === undefined ? 0 : counts.connecting)
      if (mayBeginEarly === true && isEnough && counts.starting === 0 && counts.connecting <= MAX_LATE_HOSTS)
        cancelWait = awakeClock.schedule(patienceAfter(loginMs), beginEarly)
    }
    const openings = openHosts({ ...this.#settings, onProgress, signal: AbortSignal.any([signal, this.#stop.signal]) }, (session) => {
      loginMs = Math.max(loginMs, session.shell.loginMs)
      return this.#prepare(session)
    })
    const opened = new Map<number, OpenedHost<ReadyHost>>()
    await Promise.race([Promise.all(openings.map(async (opening, index) => opened.set(index, await opening))), impatient])
    isOver = true
    cancelWait()
    for (const [index, { name }] of targets.entries()) {
      if (opened.has(index)) this.#take(opened.get(index)!)
      else this.#absent.expect(name)
    }
    return openings.filter((_, index) => !opened.has(index))
  }

  #take(host: OpenedHost<ReadyHost>): void {
    if (host.session === undefined) return this.#lose(host.target.name, host.error)
    const { name, shell } = host.session
    this.#hosts.push(host.prepared)
    onAbort(shell.ended, () => this.#lose(name, shell.ended.reason))
  }

  /** A late host is a site of its own. Like one that is down, it has had no vote on the history. */
  async #admitLate(opening: Promise<OpenedHost<ReadyHost>>, index: number): Promise<void> {
    const host = await opening
    this.#take(host)
    if (host.session === undefined) return
    const { signal } = this.#stop
    const joining = this.#lock([host.prepared], signal).then(() => this.#join(host.prepared, { site: `late-${index}`, address: undefined }))
    await step(host.session, joining, signal)
  }

  /** Waits for this command's turn at the hosts. Their releases are read again, since another command may have added one. */
  async #lock(hosts: readonly ReadyHost[], signal: AbortSignal): Promise<void> {
    const { onWait } = this.#settings
    const lockOf = (host: ReadyHost): LockedHost => ({
      name: host.session.name,
      tryLock: async () => {
        const answer = await step(host.session, host.session.call('releases.lock', this.#command), signal).catch(() => undefined)
        if (answer?.releases === undefined) return answer?.holder
        host.releases = validEntries(answer.releases)
        host.lastSwitch = answer.lastSwitch
        return answer.holder
      },
      unlock: () => step(host.session, host.session.call('releases.unlock', null), signal).catch(() => undefined),
    })
    if (onWait !== undefined) await takeAll(hosts.map(lockOf), onWait, signal)
  }

  async #startSeed(): Promise<void> {
    const { targets, version, file, isCleaning, onFatal } = this.#settings
    const name = operatorName(targets)
    this.#state = await claimState({ name: 'this machine', cacheFolder: undefined, isCleaning })
    const { startTemporaryAgent } = await import('../../shared/temporary-agent.ts')
    this.#seed = await startTemporaryAgent({
      flags: { name, data: this.#state.dataDirectory, seed: 'true', bind: '127.0.0.1', 'swarm-port': '0' },
      temporary: {
        material: this.#keys.issue(name, 'seed'),
        membership: (gossip) => this.#absent.over(gossip),
        earlierReleases: () => this.history,
      },
      fileBytes: file?.bytes,
      version,
      onFatal,
    })
    const { calls, records } = this.#seed.services.node
    calls.onChange((member) => this.#joins.get(member.name)?.())
    // The hosts learn of a release as it begins, so that it can be undone even if this command is killed. Failures are ignored here,
    // because `close` tries again and reports them.
    records.onChange((subject) => subject.startsWith('destination/') && void this.#shareReleases(() => undefined))
  }

  async #prepare(session: HostSession): Promise<ReadyHost> {
    const { targets, relayPort, cacheFolder, isCleaning, file, tree, releaseDest, hooks, hookTimeoutMs, keepsHookTimeouts } = this.#settings
    const hooked = { hooks, hookTimeoutMs, keepsHookTimeouts }
    const wishes = { name: session.name, writerName: writerName(), cacheFolder, isCleaning, file, tree, releaseDest, ...hooked }
    const opening = targets.length > 1 ? session.call('port.open', { port: relayPort }) : undefined
    const calls = Promise.all([opening, session.call('agent.prepare', wishes)])
    const [place, { releases, warnings, lastSwitch }] = await step(session, calls)
    for (const warning of warnings) this.#settings.note(`${session.name}: ${warning}`)
    return { session, place, releases: validEntries(releases), lastSwitch }
  }

  async #findSites(): Promise<Map<string, SitePlace>> {
    const probed: ProbedHost[] = []
    for (const { session, place } of this.#hosts) {
      if (place === undefined) return new Map([[session.name, { site: 'site-0', address: undefined }]])
      // If the call fails, the error is reported in the host's receipt, so it can be ignored here.
      const probe: ProbedHost['probe'] = (places) =>
        step(session, session.call('port.probe', places), this.#settings.signal).catch(() => [])
      probed.push({ name: session.name, place, probe })
    }
    return findSites(probed)
  }

  async #join({ session, place }: ReadyHost, site: SitePlace): Promise<void> {
    const { name } = session
    const seed = parseAddress(this.#seed!.info.addresses.swarm, 0)!
    session.connect = () => connect({ ...seed, noDelay: true })
    const joined = new Promise<void>((resolve) => this.#joins.set(name, resolve))
    const port = place?.port === this.#settings.relayPort ? place.port : 0
    await session.call('agent.start', { ...site, port, material: this.#keys.issue(name, 'node'), now: Date.now() })
    await joined
  }

  #lose(name: string, error: PolycastError): void {
    this.failures.set(name, error)
    this.#absent.lose(name, error)
  }

  async #shareReleases(onFailure: (host: string, error: PolycastError) => void): Promise<void> {
    const entries = this.#seed?.services.deliveries.destinations.ownReleases() ?? []
    const tell = async ({ session }: ReadyHost): Promise<void> => {
      if (entries.length === 0 || session.shell.ended.aborted) return
      const keeping = session.call('releases.keep', entries).catch((error: unknown) => onFailure(session.name, asPolycastError(error)))
      const late = fail('ssh-lost', { host: session.name, reason: `it has not answered for ${STEP_MS / 1000} s` })
      if (
        (await within(
          awakeClock,
          STEP_MS,
          keeping.then(() => true),
        )) === undefined
      )
        onFailure(session.name, late)
    }
    await Promise.all(this.#hosts.map(tell))
  }
}

function withSteps(entry: ArchivedRelease, steps: ClusterSettings['undoSteps']): ArchivedRelease {
  const { showsOutput: _showsOutput, ...recorded } = entry.settings.steps ?? {}
  return steps === undefined ? entry : { ...entry, settings: { ...entry.settings, steps: { ...recorded, ...steps } } }
}

/** Waits for a step of a host's start. If that fails or takes too long, the host's connection ends with the error. */
async function step<T>({ name, shell }: HostSession, work: Promise<T>, signal?: AbortSignal): Promise<T> {
  const reason = `its agent has not started within ${STEP_MS / 1000} s`
  const cancel = awakeClock.schedule(STEP_MS, () => shell.abort(fail('ssh-lost', { host: name, reason })))
  try {
    return await unlessAborted(work, signal)
  } catch (error) {
    shell.abort(asPolycastError(error))
    throw error
  } finally {
    cancel()
  }
}
