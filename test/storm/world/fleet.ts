/** The secured cluster of a storm: three seeds, two plain members, two outbound members of one site, and one that may join later. */
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { LOG_CODES } from '#src/agent/monitoring/log-code-table.js'
import { Agent, MIB, nextAddress } from '../../testing/cluster.ts'
import { SecuredCluster } from '../../testing/secured-directory.ts'
import { EVERYBODY, type Fault, type MemberFacts } from '../history.ts'
import type { Recorder } from '../recorder.ts'
import type { LoopDisk } from './loop-disk.ts'
import { Member } from './member.ts'
import type { Sandbox } from './sandbox.ts'

interface Setup extends MemberFacts {
  /** In a sandbox, this member gets its own disk, which can be filled up. The other members use the machine's disk. */
  readonly hasOwnDisk?: boolean
  /** Where there are loop devices, this member gets one for all its files, or a second one for its destinations. */
  readonly loopDisks?: 1 | 2
  /** In a sandbox, this member sends by multicast wherever that reaches. The other members decide by their measurements. */
  readonly prefersMulticast?: boolean
}

export const MEMBERS: readonly Setup[] = [
  { name: 'n1', isSeed: true, prefersMulticast: true },
  { name: 'n2', isSeed: true, loopDisks: 1 },
  { name: 'n3', isSeed: true, hasOwnDisk: true },
  { name: 'n4', isSeed: false, hasOwnDisk: true },
  { name: 'n5', isSeed: false, quotaBytes: 32 * MIB, loopDisks: 2 },
  { name: 'o1', isSeed: false, isOutbound: true },
  { name: 'o2', isSeed: false, isOutbound: true },
  { name: 'n6', isSeed: false },
]

/** The name of a hook that every member has. */
export const HOOK = 'reload'

const FLAGS = ['--no-discovery', '--rest-after', '8s', '--keep-free', '16MiB', '--differences', 'always', '--hook', `${HOOK}=sleep 0.2`]

/** An agent logs these when it meets a bug. It may recover so well that no other check sees it. */
const BUG_CODES: readonly unknown[] = ['polycast-fault', 'agent-failed', 'thread-restarted'] satisfies (keyof typeof LOG_CODES)[]

export interface FleetParts {
  readonly recorder: Recorder
  readonly sandbox: Sandbox | undefined
  /** The folder that holds the data directories. */
  readonly directory: string
  /** Further flags of all agents. */
  readonly flags: readonly string[]
  readonly hasLoopDisks: boolean
}

export class Fleet {
  /** The members that have joined. */
  readonly members: Member[] = []
  /** The disks that can fill up, by their members' names. */
  readonly disks: Map<string, string> = new Map()
  /** A second root of destinations, which all members have in common. */
  readonly networkDisk: string
  readonly #parts: FleetParts
  readonly #secured: SecuredCluster
  readonly #made: Member[] = []
  readonly #absence: Fault = { kind: 'absent', at: MEMBERS.at(-1)!.name, from: 0 }

  constructor(parts: FleetParts) {
    this.#parts = parts
    this.networkDisk = path.join(parts.directory, 'network-disk')
    mkdirSync(this.networkDisk)
    this.#secured = new SecuredCluster(parts)
    parts.recorder.history.faults.push(this.#absence)
  }

  get seeds(): Member[] {
    return this.members.filter((_, index) => MEMBERS[index]!.isSeed)
  }

  get outbound(): Member[] {
    return this.members.filter((_, index) => MEMBERS[index]!.isOutbound === true)
  }

  get names(): string[] {
    return this.members.map(({ name }) => name)
  }

  async start(): Promise<void> {
    const first = await this.#add(MEMBERS[0]!, [])
    this.members.push(first, ...(await Promise.all(MEMBERS.slice(1, -1).map((setup) => this.#add(setup, [first])))))
  }

  /** Starts the last member. Call it once. */
  async addNewcomer(): Promise<Member> {
    const member = await this.#add(MEMBERS.at(-1)!, this.seeds)
    this.members.push(member)
    this.#absence.to = this.#parts.recorder.now()
    this.#parts.recorder.note(EVERYBODY, `${member.name} has joined`)
    return member
  }

  /** Waits until each member sees all others alive. */
  async untilAllAlive(): Promise<boolean> {
    const seesAll = async (member: Member): Promise<boolean> => {
      const list = await member.call<Partial<MemberList>>('GET', '/v1/members')
      return list?.members?.filter(({ status }) => status === 'alive').length === this.members.length
    }
    return await this.#parts.recorder.until(
      { check: 'fresh', subject: 'members', what: 'all see each other alive', parties: [] },
      async () => (await Promise.all(this.members.map(seesAll))).every(Boolean),
    )
  }

  /** Kills all agents, writes their logs into a folder, and records the bugs that those show. */
  async close(logFolder: string): Promise<void> {
    this.#parts.sandbox?.thaw()
    await Promise.all(this.#made.map((member) => member.stop('SIGKILL')))
    for (const { name, agent, expectedLines } of this.#made) {
      writeFileSync(path.join(logFolder, `${name}.log`), agent.log.map((line) => `${JSON.stringify(line)}\n`).join(''))
      const bug = agent.log.find((line) => (line.level === 'stderr' || BUG_CODES.includes(line['logCode'])) && !expectedLines.has(line))
      if (bug !== undefined) this.#parts.recorder.crash(name, `the agent has logged ${JSON.stringify(bug)}`)
    }
  }

  #addLoopDisks({ name, loopDisks }: Setup): LoopDisk[] {
    const { sandbox, hasLoopDisks } = this.#parts
    if (!hasLoopDisks || loopDisks === undefined) return []
    const first = sandbox!.addLoopDisk(name)
    return loopDisks === 1 ? [first] : [first, sandbox!.addLoopDisk(`${name}-files`, path.join(first.folder, 'data/files'))]
  }

  async #add(setup: Setup, join: readonly Member[]): Promise<Member> {
    const { sandbox, directory, recorder } = this.#parts
    const { name, isSeed, isOutbound = false, quotaBytes = 4096 * MIB } = setup
    const { address, launcher } = sandbox?.addHost(name, isOutbound) ?? { address: nextAddress(), launcher: [] }
    const disk = setup.hasOwnDisk === true ? sandbox?.addDisk(name) : undefined
    if (disk !== undefined) this.disks.set(name, disk)
    const loopDisks = this.#addLoopDisks(setup)
    const home = disk ?? loopDisks[0]?.folder
    const folder = home === undefined ? name : path.relative(directory, path.join(home, 'data'))
    const seeds = join.map(({ agent }) => agent)
    const { dataDirectory, flags: ofLoopback } = isOutbound
      ? await this.#secured.outbound(name, 'shop', [seeds[0]!.swarm], folder)
      : { dataDirectory: await this.#secured.directory(name, isSeed ? 'seed' : 'node', folder), flags: [] }
    // The storm reaches the API, the mirror and the cache from its own host. In a secured cluster, `insecure` opens only the last two.
    const hosted = ['--http-bind', '0.0.0.0', '--insecure', '--multicast-use', setup.prefersMulticast === true ? 'always' : 'auto']
    // The members behind the router are given no site name, so the seeds have to detect the site, and do so again after each renumbering.
    if (isOutbound) hosted.push('--outbound', 'on')
    const flags = [
      ...[...FLAGS, ...this.#parts.flags, ...(sandbox === undefined ? ofLoopback : hosted)],
      ...['--dest-root', path.join(dataDirectory, 'files'), '--dest-root', this.networkDisk],
      ...['--quota', `${quotaBytes / MIB}MiB`, '--mirror', `${address}:0`, '--cache-bind', `${address}:0`],
    ]
    // The secrets must outlast the first power cut.
    for (const one of loopDisks) one.sync()
    const member = new Member(
      new Agent(name, address, { dataDirectory, launcher, flags, join: isOutbound ? [] : seeds }),
      recorder,
      loopDisks,
    )
    this.#made.push(member)
    await member.start()
    return member
  }
}
