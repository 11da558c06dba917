/** The destination of one scene: it makes the builds and the commands for it, runs them in rounds, and writes the story. */
import type { DeliveryEvent } from '#src/agent/deliveries/orders/delivery-info.js'
import type { DestinationInfo } from '#src/agent/deliveries/orders/destinations/destination-info.js'
import type { Random } from '#src/core/lib/random.js'
import type { CliResult, RunningCli } from '../../testing/cluster.ts'
import { chance } from '../play/chance.ts'
import { writeBuild, type BuildWishes } from './builds.ts'
import type { SshWorld } from './ssh-world.ts'
import { hostOf, HOSTS, type Build, type Command, type Intent, type Round, type Shape, type Story, type User } from './story.ts'

/** The ways to become a user on the hosts. */
const LOGINS = {
  deploy: { user: 'deploy', flags: [], writer: 'deploy' },
  other: { user: 'other', flags: [], writer: 'other' },
  root: { user: 'root', flags: [], writer: 'root' },
  sudo: { user: 'deploy', flags: ['--sudo'], writer: 'root' },
  'sudo-user': { user: 'deploy', flags: ['--sudo-user', 'other'], writer: 'other' },
} as const
export type Login = keyof typeof LOGINS

/** The logins that may write a site, by its owner. */
const WRITERS: Readonly<Record<User, readonly Login[]>> = {
  root: ['root', 'sudo'],
  deploy: ['deploy', 'deploy', 'root', 'sudo'],
  other: ['other', 'sudo-user', 'root', 'sudo'],
}

export const WAYS = ['direct', 'relay'] as const

/** Far above the time of any command on a busy machine, including the wait for a dead writer's lock. */
const HANG_MS = 150_000

export interface Wishes extends Omit<Intent, 'kind' | 'words' | 'writer'> {
  readonly login: Login
  readonly way?: (typeof WAYS)[number]
  /** Only root can give files away. */
  readonly owner?: User
  readonly flags?: readonly string[]
  /** These words stand in the place of the sources, `--dest` and `--delete`. */
  readonly typed?: readonly string[]
  /** The operator means these flags, and leaves them out. */
  readonly forgotten?: readonly ('--shared' | '--then')[]
}

export interface RoundWishes {
  readonly causes?: Round['causes']
  /** Runs beside the commands. `start` adds a further one to the round. */
  readonly meanwhile?: (first: RunningCli, start: (intent: Intent) => RunningCli) => Promise<unknown>
  /** Runs when the commands have ended, before the disks are read. */
  readonly afterwards?: () => Promise<unknown>
  readonly hangMs?: number
}

export class Site {
  readonly world: SshWorld
  readonly random: Random
  readonly story: Story
  readonly owner: User
  /** The directory on the hosts. Its parent has the same owner. */
  readonly path: string
  /** The path by which commands name it. */
  dest: string

  private constructor(world: SshWorld, random: Random, name: string, shape: Shape, owner: User) {
    this.world = world
    this.random = random
    this.owner = owner
    this.path = `/srv/${name}/site`
    this.dest = this.path
    this.story = { name, shape, site: this.path.slice(1), builds: [], rounds: [], notes: [] }
  }

  /** Makes the site on all hosts, with a file of their own in it and another beside it. */
  static async open(world: SshWorld, random: Random, name: string, shape: Shape, owner: User): Promise<Site> {
    const site = new Site(world, random, name, shape, owner)
    const making = `mkdir -p ${site.path}; cd ${site.path}; chmod ${random.pick(['750', '755'])} .; echo mine | tee mine >../beside`
    await world.runOnAll('root', `rm -rf /srv/*; ${making}; chown -R ${owner}: ..`)
    site.note(`${site.path} belongs to ${owner}, and gets: ${shape}`)
    return site
  }

  note(text: string): void {
    this.story.notes.push(text)
  }

  anyLogin(): Login {
    return this.random.pick(WRITERS[this.owner])
  }

  newBuild(wishes: BuildWishes = {}): Build {
    const { name, shape, builds } = this.story
    const title = wishes.kind === 'foreign' ? 'blog' : `${name}-v${builds.length + 1}`
    builds.push(writeBuild(this.world.hosts.directory, title, shape, this.random, wishes))
    return builds.at(-1)!
  }

  /** Root gives its files to the site's owner, so that the owner's logins can replace them. */
  send({ login, way = chance(this.random, 0.6) ? 'direct' : 'relay', build = this.newBuild(), flags = [], ...wishes }: Wishes): Intent {
    const { shape } = this.story
    const { typed, forgotten = [], allow = [] } = wishes
    const { writer } = LOGINS[login]
    const owner = writer !== 'root' ? undefined : this.owner === 'root' ? wishes.owner : this.owner
    const isDeleting = wishes.isDeleting === true && (shape === 'directory' || shape === 'several')
    const isReplacing = wishes.isReplacing === true && shape === 'directory'
    const names = [...build.tree.keys()].filter((name) => !name.includes('/')).map((name) => `${build.source}/${name}`)
    const target = shape === 'file' || shape === 'several' ? [...names, '--dest', `${this.dest}/`] : [build.source, '--dest', this.dest]
    const index = shape === 'release' ? 'index' : `${this.path}/index`
    const hook = `head -n 1 ${index}${wishes.hook === 'failing' ? '; exit 1' : ''}`
    const words = [
      ...['send', ...(typed ?? [...target, ...(isDeleting ? ['--delete'] : [])]), ...loginWords(login), ...flags],
      ...(shape === 'release' ? ['--release', '--id', build.name] : ['--ssh-way', way]),
      ...(shape === 'release' && !forgotten.includes('--shared') ? ['--shared', 'uploads/'] : []),
      ...(isReplacing ? ['--replace'] : []),
      ...allow.flatMap((code) => ['--allow', code]),
      ...(wishes.isDryRun === true ? ['--dry-run'] : []),
      ...(wishes.mode === undefined ? [] : ['--mode', `0${wishes.mode.toString(8)}`]),
      ...(owner === undefined ? [] : ['--owner', owner]),
      ...(wishes.hook === undefined || forgotten.includes('--then') ? [] : ['--then', hook]),
    ]
    return { ...wishes, kind: 'send', words, writer, build, owner, isDeleting, isReplacing }
  }

  about(kind: 'undo' | 'releases', login: Login): Intent {
    return { kind, words: [kind, this.dest, ...loginWords(login)], writer: LOGINS[login].writer }
  }

  /** Runs the commands at the same time. */
  async play(intents: readonly Intent[], { causes = {}, meanwhile, afterwards, hangMs = HANG_MS }: RoundWishes = {}): Promise<Round> {
    const before = this.world.disks()
    const ends: Promise<Command>[] = []
    const start = (intent: Intent): RunningCli => {
      const running = this.world.hosts.start(0, ['polycast', ...intent.words, '--json'])
      ends.push(this.#follow(intent, running, hangMs))
      return running
    }
    this.note(`round ${this.story.rounds.length + 1} ${JSON.stringify(causes)}`)
    const [first] = intents.map(start)
    await meanwhile?.(first!, start)
    const commands = await Promise.all(ends)
    await afterwards?.()
    const strays = await this.world.settle(hangMs)
    const round = { commands, causes, before, after: this.world.disks(), ran: this.world.takeTrace(), strays }
    this.story.rounds.push(round)
    return round
  }

  async #follow(intent: Intent, running: RunningCli, hangMs: number): Promise<Command> {
    const since = performance.now()
    let isHung = false
    const timer = setTimeout(() => {
      isHung = true
      running.kill('SIGKILL')
    }, hangMs)
    const result = await running.result
    clearTimeout(timer)
    const command = commandOf(intent, result, isHung)
    this.note(`  polycast ${intent.words.join(' ')}\n    exit ${command.exit} after ${Math.round(performance.now() - since)} ms`)
    for (const { member, status, sshWay, error } of Object.values(command.receipts))
      this.note(`    ${member}: ${status}, ${sshWay ?? 'no way'}${error === undefined ? '' : `, ${error.code}: ${error.message}`}`)
    if (result.stderr !== '') this.note(result.stderr.trimEnd().replaceAll(/^/gm, '    | '))
    return command
  }
}

function loginWords(login: Login): string[] {
  const { user, flags } = LOGINS[login]
  return ['--ssh', HOSTS.map((host) => `${user}@${host}`).join(), '--ssh-timeout', '2m', ...flags]
}

function commandOf(intent: Intent, { code, signal, stdout, stderr }: CliResult, isHung: boolean): Command {
  // A command that was killed may have left half a line.
  const lines = stdout.split('\n').slice(0, -1)
  const documents = lines.map((line) => JSON.parse(line) as DeliveryEvent | { event?: undefined; destinations?: DestinationInfo[] })
  const events = documents.filter((one): one is DeliveryEvent => one.event !== undefined)
  const receipts = events.flatMap((one) => (one.event === 'receipt' ? [[hostOf(one.receipt.member), one.receipt] as const] : []))
  const list = documents.flatMap((one) => (one.event === undefined ? (one.destinations ?? []) : []))[0]
  const errorCode = (documents.at(-1) as { error?: { code: string } } | undefined)?.error?.code
  const exit = isHung ? 'hung' : (code ?? (signal === 'SIGKILL' ? 'killed' : 'crashed'))
  return { ...intent, exit, receipts: Object.fromEntries(receipts), events, errorCode, list, stderr }
}
