/** `polycast up --ssh`: opens the hosts, has them set up, and reports on each. */
import { readJoinToken } from '../../../agent/credentials/certificates/join-token.ts'
import { fail, serialiseError, type ErrorBody } from '../../../system/errors.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { onAbort } from '../../../system/waiting.ts'
import { placesIn } from '../../../agent/operations/setup/cluster-choice.ts'
import { tagsIn } from '../../../agent/operations/setup/machine-state.ts'
import { formatDuration } from '../../../core/lib/quantities.ts'
import type { HostSession } from '../host-session.ts'
import { openHosts, type HostSettings, type OpenedHost } from '../open-hosts.ts'
import { FleetSetup, type FleetHost, type FleetWish } from './fleet-setup.ts'
import type { Login, MemberState } from '../../host/install/host-member.ts'
import { notSetUp } from '../../shared/not-set-up.ts'

/** A host is given up if a call takes longer than this, for example because its disk hangs. */
const MAX_CALL_MS = { up: 600_000, other: 120_000 }

/** An entry of the document of `--json`. A host without `error` is a member that can get deliveries. */
export interface HostReport extends Partial<Omit<MemberState, 'problem'>> {
  readonly host: string
  readonly error?: ErrorBody
}

interface InspectedHost extends FleetHost {
  readonly rootFor: Login | undefined
  /** The host was opened again by sudo. */
  readonly isBySudo: boolean
}

/** Errors: usage, join-token-damaged. */
export async function installHosts(settings: HostSettings, wish: FleetWish): Promise<HostReport[]> {
  const { tag = [], token, join, service, address } = wish.flags
  // A wrong flag fails here, before any login.
  tagsIn({ tag })
  if (token !== undefined) readJoinToken(token)
  if (join !== undefined) placesIn(join)
  const opened = await inspectHosts(settings, service)
  const unlisten = onAbort(settings.signal, () => {
    for (const { session } of opened) session?.shell.abort(settings.signal.reason)
  })
  const machines = new Map<string, InspectedHost>()
  for (const one of opened)
    if (one.session && !machines.has(one.prepared.facts.machine)) machines.set(one.prepared.facts.machine, one.prepared)
  try {
    // `--new` and `--address` apply to the first host of the list. If that host has failed, no other may create the cluster in its place.
    if ((wish.flags.new === true || address !== undefined) && opened[0]!.error !== undefined)
      for (const host of machines.values())
        host.error = serialiseError(
          notSetUp('the first host was to create the cluster, and has failed', 'Repair it, or list another first'),
        )
    else await new FleetSetup([...machines.values()], wish).run()
  } finally {
    unlisten()
    await Promise.all(opened.flatMap(({ session }) => session?.close() ?? []))
  }
  return opened.map((one) => {
    if (one.session === undefined) return { host: one.target.name, error: serialiseError(one.error) }
    const { state, error, isBySudo } = machines.get(one.prepared.facts.machine)!
    return { host: one.target.name, ...state, ...(state && isBySudo && { command: `sudo ${state.command}` }), problem: undefined, error }
  })
}

/** A host whose agent is to be root's gets a second login with sudo, because root must not run the login user's copy of the program. */
async function inspectHosts(settings: HostSettings, service: boolean | undefined): Promise<OpenedHost<InspectedHost>[]> {
  const logins = new Map<string, Login>()
  const inspect = async (session: HostSession): Promise<InspectedHost> => {
    const call = limitedCalls(session)
    const login = logins.get(session.name)
    const { rootFor, ...facts } = await call('install.inspect', { ...login, listedAs: session.name, service })
    return { listedAs: session.name, call, facts, rootFor, isBySudo: login !== undefined }
  }
  const opened = await Promise.all(openHosts(settings, inspect))
  for (const one of opened) if (one.session && one.prepared.rootFor) logins.set(one.target.name, one.prepared.rootFor)
  if (logins.size === 0) return opened
  const leaving = opened.filter(({ target }) => logins.has(target.name))
  await Promise.all(leaving.map(async ({ session }) => session?.close()))
  const targets = leaving.map(({ target }) => target)
  // The folder of --ssh-cache was named for the login user.
  const again = await Promise.all(openHosts({ ...settings, targets, sudo: { user: 'root' }, cacheFolder: undefined }, inspect))
  return opened.map((one) => again[leaving.indexOf(one)] ?? one)
}

function limitedCalls(session: HostSession): HostSession['call'] {
  return (name, params) => {
    const limitMs = name === 'install.up' ? MAX_CALL_MS.up : MAX_CALL_MS.other
    const giveUp = (): void =>
      session.shell.abort(fail('ssh-lost', { host: session.name, reason: `it has not answered for ${formatDuration(limitMs)}` }))
    return session.call(name, params).finally(systemClock.schedule(limitMs, giveUp))
  }
}
