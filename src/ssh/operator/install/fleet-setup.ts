/**
 * The operator's side of `polycast up --ssh`. It repairs the members, seeds first, since only a running seed admits machines. Then the
 * newcomers join. Last comes the upgrade, in the order of docs/operating/cluster.md#upgrade.
 */
import { seedsIn } from '../../../agent/credentials/certificates/join-line.ts'
import { readJoinToken } from '../../../agent/credentials/certificates/join-token.ts'
import { fail, isPolycastError, serialiseError, type ErrorBody } from '../../../system/errors.ts'
import type { Member } from '../../../agent/cluster/membership/member.ts'
import type { NewToken, TokenOrder } from '../../../agent/security/trust/trust-api.ts'
import type { HostSession } from '../host-session.ts'
import type { MemberState, MemberWish } from '../../host/install/host-member.ts'
import { isIn, listedCluster, nameNewcomers, type HostFacts, type Naming } from '../../shared/install-plan.ts'
import { notSetUp } from '../../shared/not-set-up.ts'

/** Each host gets a token for one use, just before it is installed. */
const TOKEN_LIFETIME_MS = 600_000
/** How many hosts are set up at once. More would overload the seed that admits them and checks their ports. */
const MAX_AT_ONCE = 8

/** A running seed. */
export interface Admitter {
  readonly members: () => Promise<readonly Member[]>
  readonly token: (order: TokenOrder) => Promise<NewToken>
}

export interface FleetWish {
  readonly flags: MemberWish
  /** The cluster of this machine's agent, or the reason why that agent admits no machines. */
  readonly local?: (Admitter & { readonly authorities: readonly string[] }) | string | undefined
  readonly onProgress: (text: string) => void
}

/** `state` and `error` are filled in as the work goes on. */
export interface FleetHost extends Pick<HostSession, 'call'> {
  readonly listedAs: string
  readonly facts: HostFacts
  state?: MemberState
  error?: ErrorBody
}

export class FleetSetup {
  readonly #hosts: readonly FleetHost[]
  readonly #wish: FleetWish

  constructor(hosts: readonly FleetHost[], wish: FleetWish) {
    this.#hosts = hosts
    this.#wish = wish
  }

  /** Errors: usage, before anything is changed. */
  async run(): Promise<void> {
    const { flags, local } = this.#wish
    const listed = listedCluster(
      this.#hosts.map(({ facts }) => facts),
      flags.new === true,
    )
    const cluster =
      flags.token !== undefined ? [readJoinToken(flags.token).authority] : typeof local === 'object' ? local.authorities : listed
    const members = this.#hosts.filter(({ facts }) => isIn(facts, cluster))
    const newcomers = this.#hosts.filter(({ facts }) => facts.authorities.length === 0)
    for (const host of this.#hosts)
      if (!members.includes(host) && !newcomers.includes(host))
        host.error = serialiseError(fail('other-cluster', { name: host.facts.name }))
    if (cluster.length === 0 && newcomers.length > 0) {
      await this.#found(newcomers)
      members.push(newcomers.shift()!)
    } else {
      const seeds = members.filter(({ facts }) => facts.isSeed)
      const receivers = members.filter(({ facts }) => !facts.isSeed)
      for (const some of [seeds, receivers]) await this.#each('checking', some, (host) => this.#repair(host))
      // The seeds were repaired first, when there may have been no running member to test their ports. So seeds that reported a problem are
      // checked again.
      await this.#each(
        'checking',
        seeds.filter(({ state }) => state?.problem !== undefined),
        (host) => this.#up(host, {}),
      )
    }
    await this.#join(newcomers, members)
    await this.#upgrade(members)
  }

  async #found(newcomers: readonly FleetHost[]): Promise<void> {
    const { flags, local } = this.#wish
    if (flags.join !== undefined) throw fail('usage', { reason: '--join needs --token. On a seed, polycast token create prints one.' })
    if (typeof local === 'string')
      throw fail('usage', { reason: `The agent of this machine cannot admit the hosts: ${local} Give --join and --token, or --new.` })
    const { name } = nameNewcomers(newcomers, [], [])[0]!
    const wish = { new: true, name, address: flags.address, outbound: undefined }
    await this.#each('creating the cluster', newcomers.slice(0, 1), (host) => this.#up(host, wish))
  }

  async #repair(host: FleetHost): Promise<void> {
    const { token, join } = this.#wish.flags
    await this.#up(host, { join: token && join }).catch(async (error: unknown) => {
      // A revoked machine comes back only with a token that the operator has given.
      const isInvited = token !== undefined && isPolycastError(error, 'certificate-revoked')
      if (!isInvited && !isPolycastError(error, 'certificate-lapsed')) throw error
      await this.#admit(host, { name: host.facts.name, isReturning: false })
    })
  }

  async #join(newcomers: readonly FleetHost[], members: readonly FleetHost[]): Promise<void> {
    if (newcomers.length === 0) return
    const known = await this.#members()
    // The host that created the cluster is passed along with the newcomers, so that clones with the same host name are all named the same
    // way.
    const founder = members.filter(({ facts }) => facts.authorities.length === 0)
    const namings = nameNewcomers([...newcomers, ...founder], known, members.map(nameOf))
    await this.#each('joining', newcomers, async (host) => {
      const naming = namings[newcomers.indexOf(host)]!
      await this.#admit(host, naming)
      const isDemoted = host.state?.agent?.isSeed === false && known.some(({ name, isSeed }) => isSeed && name === naming.name)
      if (isDemoted) host.state = { ...host.state!, notes: [...host.state!.notes, `it was a seed: polycast seed add ${naming.name}`] }
    })
  }

  async #admit(host: FleetHost, { name, isReturning }: Naming): Promise<void> {
    const [{ token, join }, admitter] = [this.#wish.flags, this.#admitter()]
    if (token !== undefined) return this.#up(host, { name, token, join })
    if (admitter === undefined)
      throw notSetUp('no listed host is a running seed of the cluster', 'List a seed, restore a lost one, or give --join and --token')
    const made = await admitter.token({ role: 'node', uses: 1, lifetimeMs: TOKEN_LIFETIME_MS, name: isReturning ? name : undefined })
    await this.#up(host, { name, token: made.token, join: join ?? seedsIn(made.command ?? '') })
  }

  async #upgrade(members: readonly FleetHost[]): Promise<void> {
    const upgrade = (hosts: FleetHost[]) => this.#each('upgrading', hosts, (host) => this.#up(host, { isUpgrading: true }))
    const isWell = ({ error }: FleetHost): boolean => error === undefined
    // Hosts whose agent does not start are upgraded too, because the new version may fix that.
    const due = members.filter(({ state, error }) => state?.isOutdated ?? ['agent-not-started', 'service-failed'].includes(error!.code))
    const receivers = due.filter(({ facts }) => !facts.isSeed)
    const seeds = due.filter(({ facts }) => facts.isSeed).toSorted((a, b) => Number(isWell(a)) - Number(isWell(b)))
    const stop = (reason: string, rest: readonly FleetHost[]): void => {
      for (const host of rest) host.error ??= serialiseError(fail('upgrade-stopped', { reason }))
    }
    const first = receivers.find(isWell)
    if (first !== undefined) await upgrade([first])
    if (first?.error !== undefined) return stop(`it has failed at the first receiver, ${nameOf(first)}`, due)
    await upgrade(receivers.filter((host) => host !== first))
    if (receivers.length > 0 && !members.some((host) => !host.facts.isSeed && isWell(host)))
      return stop('no receiver works with the new version', seeds)
    for (const [index, seed] of seeds.entries()) {
      const others = (await this.#members()).filter(({ name, isSeed }) => isSeed && !members.map(nameOf).includes(name))
      const away = [
        ...members.filter((host) => host.facts.isSeed && !isWell(host)).map(nameOf),
        ...others.filter(({ status, isStopped }) => status === 'dead' || isStopped).map(({ name }) => name),
      ]
      if (isWell(seed) && away.length > 0) return stop(`the seed ${away[0]} is not back`, seeds.slice(index))
      await upgrade([seed])
    }
  }

  #admitter(): Admitter | undefined {
    if (typeof this.#wish.local === 'object') return this.#wish.local
    const seeds = this.#hosts.filter(({ state }) => state?.agent?.isSeed === true)
    const seed = seeds.find(({ error }) => error === undefined) ?? seeds[0]
    return seed && { members: () => seed.call('install.members', null), token: (order) => seed.call('install.token', order) }
  }

  async #members(): Promise<readonly Member[]> {
    const member = this.#hosts.find(({ state, error }) => state !== undefined && error === undefined)
    // It is safe to go on if the members cannot be listed, because the seed still refuses a name that is taken.
    return (await (this.#admitter()?.members() ?? member?.call('install.members', null))?.catch(() => [])) ?? []
  }

  async #up(host: FleetHost, wish: MemberWish): Promise<void> {
    const { tag, service, outbound, allowUpgrades } = this.#wish.flags
    const state = await host.call('install.up', {
      tag,
      service,
      allowUpgrades,
      outbound: host.facts.isSeed ? undefined : outbound,
      ...wish,
    })
    host.state = { ...state, changes: [...new Set([...(host.state?.changes ?? []), ...state.changes])] }
    host.error = state.problem
    if (wish.isUpgrading === true && state.isOutdated)
      throw notSetUp(`its agent still runs the old program, ${state.version}`, 'Let its service start the installed polycast')
  }

  async #each(doing: string, hosts: readonly FleetHost[], work: (host: FleetHost) => Promise<void>): Promise<void> {
    const waiting = hosts.entries()
    const worker = async (): Promise<void> => {
      for (const [index, host] of waiting) {
        this.#wish.onProgress(`${doing}: ${host.listedAs} (${index + 1} of ${hosts.length})`)
        await work(host).catch((error: unknown) => (host.error = serialiseError(error)))
      }
    }
    await Promise.all(Array.from({ length: MAX_AT_ONCE }, worker))
  }
}

function nameOf({ state, facts }: FleetHost): string {
  return state?.agent?.name ?? facts.name
}
