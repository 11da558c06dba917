/** The entries at a host's destination, as far as a plan has asked for them. Paths are below the destination, which itself is ''. */
import { posix } from 'node:path'
import type { Look } from '../../../system/files/look.ts'
import { checkNotPlanted } from '../../../outputs/disk/planted.ts'
import { pathIn, splitPath } from '../../../outputs/job.ts'
import { isDeliveredFile } from '../../../outputs/phases/handed-over.ts'
import { MAX_DIRECT_FILES } from './direct-source.ts'
import type { HostDestination } from './host-destination.ts'
import { isReplacedByRoot } from './host-links.ts'
import { hashesIn, hashing, looksOf, targetsIn } from './host-looks.ts'
import { onAll, type Answer, type HostShell } from './host-shell.ts'
import { NeedsAgent } from './needs-agent.ts'

export interface Question {
  readonly paths: readonly string[]
  /** The paths that are expected to be directories, and links. */
  readonly directories: readonly string[]
  readonly links: readonly string[]
  /** The directories whose names are wanted. */
  readonly listed: readonly string[]
}

const MAX_LOOKS = 4 * MAX_DIRECT_FILES
const READING = 'the reading of the files there'

export class HostFiles {
  /** The destination's name in its parent. */
  readonly name: string
  /** The hashes of the files that `inspect` could read. */
  readonly hashes: Map<string, string> = new Map()
  /** The directories that the login may not read or enter, and the entries that it may not write. */
  readonly closed: Set<string> = new Set()
  readonly locked: Set<string> = new Set()
  /** The inodes of inspected files whose access control list or capabilities a shell cannot keep; `all` if the tools do not tell which. */
  attributed: ReadonlySet<string> | 'all' = new Set()
  readonly #shell: HostShell
  readonly #destination: HostDestination
  readonly #looks = new Map<string, Look>()
  readonly #targets = new Map<string, string | undefined>()
  /** The destination still has a file that a delivery wrote. */
  #isDelivered: boolean | undefined

  constructor(shell: HostShell, destination: HostDestination) {
    this.#shell = shell
    this.#destination = destination
    this.name = posix.basename(destination.path)
    const top = destination.way.get(destination.path)
    if (top !== undefined) this.#looks.set('', top)
  }

  /** The path by which scripts name an entry. It cannot be taken for a flag. */
  wordOf(path: string): string {
    return `./${pathIn(this, path)}`
  }

  /** The entry's path on the host, for messages. */
  shown(path: string): string {
    return path === '' ? this.#destination.path : `${this.#destination.path}/${path}`
  }

  /** Undefined if the entry is missing, or lies behind a link. */
  at(path: string): Look | undefined {
    return this.#looks.get(path)
  }

  targetOf(path: string): string | undefined {
    return this.#targets.get(this.wordOf(path))
  }

  /** Refuses an entry that another user may have planted, as outputs/phases/handed-over.ts does. */
  async checkOwner(path: string, found: Look): Promise<void> {
    const { way, user, before, path: top } = this.#destination
    const lookAt = (one: string): Promise<Look | undefined> => Promise.resolve(way.get(one) ?? this.at(one.slice(top.length + 1)))
    await checkNotPlanted(this.shown(path), found.uid, { uid: user.uid, lookAt }).catch((error: unknown) => {
      this.#isDelivered ??= [...this.#looks].some(([one, look]) => isDeliveredFile(before, one, look))
      if (!this.#isDelivered || found.uid !== this.at('')?.uid) throw error
    })
  }

  /** Whether a link that no delivery has made gives way to the source's entry. Errors: ssh-lost. */
  async isToBeReplaced(path: string): Promise<boolean> {
    return this.#destination.user.uid === 0 && isReplacedByRoot(this.#shell, this.shown(path))
  }

  /** Those of some programs that have capabilities which this login cannot give to a new file. Errors: ssh-lost. */
  async findCapable(paths: readonly string[]): Promise<string[]> {
    if (paths.length === 0 || this.#destination.user.uid === 0) return []
    const words = paths.map((path) => this.wordOf(path))
    const script = `PATH=$PATH:/usr/sbin:/sbin; say capable\n${onAll('getcap', words, '2>/dev/null')}`
    const lines = `\n${(await this.#shell.ask(READING, script, { paths: paths.length })).one('capable')}`
    return paths.filter((path) => lines.includes(`\n${this.wordOf(path)} `)).map((path) => this.shown(path))
  }

  /** Looks at entries, and returns the paths in the listed directories that have no look yet. Errors: ssh-lost; `NeedsAgent`. */
  async look({ paths, directories, links, listed }: Question): Promise<string[]> {
    const step = 'the look at the destination'
    const words = (some: readonly string[]): string[] => some.map((path) => this.wordOf(path))
    const asking = { look: paths, access: directories, target: links, names: listed }
    const script = Object.entries(asking).map(([command, some]) => onAll(command, words(some)))
    const answer = await this.#shell.ask(step, script.join(''), { paths: paths.length })
    const looks = looksOf(this.#shell, step, answer)
    // A directory has a shorter path than its entries.
    for (const path of paths.toSorted((a, b) => a.length - b.length)) {
      const look = looks.get(this.wordOf(path))
      if (look !== undefined && path !== '' && this.at(splitPath(path)[0])?.kind === 'directory') this.#looks.set(path, look)
    }
    for (const [word, target] of targetsIn(answer)) this.#targets.set(word, target)
    for (const path of this.#pathsIn(answer, 'closed')) this.closed.add(path)
    for (const path of this.#pathsIn(answer, 'locked')) this.locked.add(path)
    // A name counts only in a directory that was asked for, and that lies behind no link.
    const asked = new Set(listed.filter((path) => this.at(path)?.kind === 'directory'))
    const isNews = (path: string): boolean =>
      asked.has(splitPath(path)[0]) && !/^\.{0,2}$/.test(splitPath(path)[1]) && !this.#looks.has(path)
    const news = this.#pathsIn(answer, 'name').filter(isNews)
    if (this.#looks.size + news.length > MAX_LOOKS) throw new NeedsAgent(`the destination has more than ${MAX_LOOKS} entries`)
    return news
  }

  /** The hashes of the first `bytes` of some files, in their order; undefined for an unreadable one. Errors: ssh-lost. */
  async hashStarts(paths: readonly string[], bytes: number): Promise<(string | undefined)[]> {
    const words = paths.map((path) => this.wordOf(path))
    const each = `; do say odd "$one"; say sum "$({ ${this.#shell.reading(bytes)} | $hasher; } <"$one")"; done 2>/dev/null`
    const hashes = hashesIn(await this.#shell.ask(READING, onAll('for one in', words, each), { paths: paths.length }))
    return words.map((word) => hashes.get(word))
  }

  /** Hashes some files, and finds out whether a rename may replace others. Errors: ssh-lost. */
  async inspect(hashed: readonly string[], replaced: readonly string[]): Promise<void> {
    if (hashed.length + replaced.length === 0) return
    const words = replaced.map((path) => this.wordOf(path))
    const { tools } = this.#shell
    // GNU's ls marks access control lists, and its cp copies capabilities. Elsewhere the tools that set them have to be asked.
    const askers = this.#destination.stat === 'gnu' ? [] : ['getfacl -s', 'getcap'].filter((one) => tools.has(one.replace(/ .*/, '')))
    const script = [
      hashing(hashed.map((path) => this.wordOf(path))),
      onAll('for one in', words, '; do [ -w "$one" ] || say locked "$one"; done'),
      `say modes\n${onAll('ls -ldin', words, '2>/dev/null')}`,
      `say attributes\n${askers.map((asker) => onAll(asker, words, '2>/dev/null')).join('')}`,
    ]
    const bytes = hashed.reduce((sum, path) => sum + this.at(path)!.bytes, 0)
    const answer = await this.#shell.ask(READING, script.join(''), { paths: replaced.length, bytes })
    const hashes = hashesIn(answer)
    for (const path of hashed) if (hashes.has(this.wordOf(path))) this.hashes.set(path, hashes.get(this.wordOf(path))!)
    for (const path of this.#pathsIn(answer, 'locked')) this.locked.add(path)
    const marked = [...answer.one('modes').matchAll(/^\s*(\d+) \S{10}\+/gm)].map(([, inode]) => inode!)
    this.attributed = answer.one('attributes').trim() === '' ? new Set(marked) : 'all'
  }

  /** The first of some absolute paths that has an access control list, as far as the host's tools tell. Errors: ssh-lost. */
  async findAccessList(paths: readonly string[]): Promise<string | undefined> {
    if (paths.length === 0) return undefined
    const asker = this.#destination.stat !== 'gnu' && this.#shell.tools.has('getfacl') ? 'getfacl -s -p' : 'ls -ldn'
    const answer = await this.#shell.ask(READING, `say lists\n${onAll(asker, paths, '2>/dev/null')}`, { paths: paths.length })
    return /^(?:# file: |\S{10}\+[^/]*)(\/.*)/m.exec(answer.one('lists'))?.[1]
  }

  #pathsIn(answer: Answer, key: string): string[] {
    const top = this.wordOf('')
    return answer.all(key).flatMap((word) => (`${word}/`.startsWith(`${top}/`) ? word.slice(top.length + 1) : []))
  }
}
