/**
 * The stages of a plan on its host. As for an agent (outputs/phases/stages.ts), each directory that gets new entries has a private one. So
 * these entries are on the right disk, and inherit the directory's group, default access control list and labels.
 * The login's shell removes the stages when it ends, also after a lost connection. Those of a large delivery, or of one with a time
 * limit, are kept then, so that the next try resumes.
 */
import { hash, randomBytes } from 'node:crypto'
import { posix } from 'node:path'
import { noRoom } from '../../../system/errors.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'
import type { Look } from '../../../system/files/look.ts'
import { disturbed, NOT_TO_THEM, notWritable, TAKEN_FOR_ANOTHER } from '../../../system/failures.ts'
import type { Step } from '../../../outputs/job.ts'
import type { DirectPlan } from './direct-plan.ts'
import { MAX_DIRECT_FILES, type DirectSource, type FileDigest } from './direct-source.ts'
import { hashesIn, hashing, looksOf } from './host-looks.ts'
import { clearingDead, clearingIdle, clearingKept, droppingCleanup, savingCleanup, savingKept } from './host-record.ts'
import { onAll, type HostShell } from './host-shell.ts'
import { findKeptParts, type LackingFile, type OlderFile } from './kept-parts.ts'
import { NeedsAgent } from './needs-agent.ts'
import { givingModes, givingOwners } from './rights-scripts.ts'
import { failureIn } from './shell-errors.ts'

/** The room on the disk is checked before this many bytes are written, and before any larger number. */
const MIN_CHECKED_BYTES = 1024 * 1024
/** From this many entries on, their whole disk is synced in one call. */
const MIN_DISK_SYNC_ENTRIES = 32

export class DirectStage {
  /** The steps that make an entry, and those among them that make a file. */
  readonly made: readonly Step[]
  readonly files: readonly Step[]
  readonly bytes: number
  /** The steps whose entries are renamed into place, by their homes. */
  readonly tops: Map<string, Step[]> = new Map()
  /** The files that have to be sent. */
  lacking: readonly LackingFile[]
  /** The stages may exist. */
  isOpen = false
  /** The stages stay if the connection ends. */
  outlastsLogin = false
  readonly #shell: HostShell
  readonly #plan: DirectPlan
  #name = newName()
  #outdated: ReadonlyMap<Step, OlderFile> = new Map()
  #unpacked: ReadonlyMap<Step, OlderFile> = new Map()
  /** The host has the script that removes these stages later. */
  #isKept = false

  constructor(shell: HostShell, plan: DirectPlan) {
    this.#shell = shell
    this.#plan = plan
    this.made = plan.steps.filter(({ action }) => action === 'make')
    this.files = this.made.filter(({ entry }) => entry.kind === 'file')
    this.bytes = this.files.reduce((sum, { entry }) => sum + entry.bytes, 0)
    this.lacking = this.files.map((file) => ({ file, from: 0 }))
    for (const step of this.made) if (!step.below.includes('/')) appendTo(this.tops, step.home, step)
  }

  get shownPath(): string {
    return this.#plan.destination.path
  }

  get lackingBytes(): number {
    return this.lacking.reduce((sum, { file, from }) => sum + file.entry.bytes - from, 0)
  }

  /** The paths of the stages, as scripts name them. */
  get words(): string[] {
    return [...this.tops.keys()].map((home) => this.#wordIn(home))
  }

  /** The path of a step's staged entry. */
  readonly wordOf = ({ home, below }: Step): string => `${this.#wordIn(home)}/${below}`

  /** The file that a step replaces, or a larger one that a broken try has left for it. */
  olderOf(file: Step): OlderFile | undefined {
    const { entry, found } = file
    return (
      this.#outdated.get(file) ?? (found?.kind === 'file' ? { word: this.#plan.files.wordOf(entry.path), bytes: found.bytes } : undefined)
    )
  }

  /** The unpacked part that a broken try has left of a gzip file. */
  unpackedOf(file: Step): OlderFile | undefined {
    return this.#unpacked.get(file)
  }

  /** A folder for work in the stage of a home. It has the stage's own random name, so no entry is in its way. */
  readonly scratchIn = (home: string): string => `${this.#wordIn(home)}/${this.#name}`

  /** The path by which an error names the entries of a home. */
  shownIn(home: string): string {
    return this.#plan.files.shown(this.tops.get(home)![0]!.entry.path)
  }

  /** Takes over the stages that a broken try of the same plan has kept, or else removes them. Errors: ssh-lost, those of the source. */
  async resume(source: DirectSource): Promise<void> {
    const { destination } = this.#plan
    const { kept } = destination.record
    if (kept === undefined) return
    this.#name = kept.name
    const parts = kept.key === this.#key() ? await findKeptParts(this.#shell, this, source, destination) : undefined
    this.isOpen = this.#isKept = parts !== undefined
    this.lacking = parts?.lacking ?? this.lacking
    this.#outdated = parts?.outdated ?? this.#outdated
    this.#unpacked = parts?.unpacked ?? this.#unpacked
    if (this.isOpen) return
    this.#name = newName()
    await this.#shell.ask('the removal of the stages', clearingKept(destination.record), { paths: MAX_DIRECT_FILES })
  }

  /**
   * Refuses files that do not fit on the destination's disk. With `mayClear`, outdated parts and the stages that broken deliveries have
   * kept for other destinations give way first. Errors: no-space, ssh-lost.
   */
  async checkRoom(mayClear: boolean): Promise<void> {
    const { path, missingParent, mounts, record } = this.#plan.destination
    const [home = ''] = this.tops.keys()
    const bytes = this.lackingBytes
    if (bytes < MIN_CHECKED_BYTES || missingParent !== undefined || (this.tops.size > 1 && mounts.within(path) !== undefined)) return
    const freeBytes = await this.freeBytesIn(home)
    if (freeBytes >= bytes) return
    if (!mayClear) throw noRoom(path, bytes, freeBytes)
    await this.#shell.ask('the removal of outdated parts', this.#droppingOutdated() + clearingIdle(record), { paths: MAX_DIRECT_FILES })
    this.#outdated = this.#unpacked = new Map()
    return this.checkRoom(false)
  }

  /** Errors: ssh-lost. */
  async freeBytesIn(home: string): Promise<number> {
    const { user } = this.#plan.destination
    const { words } = await this.#shell.ask('df', `df -Pk ${shellWord(`./${home}`)}`)
    return freeBytesIn(words, user.uid)
  }

  /**
   * Makes the stages, with the new directories and links in them. After a break the shell removes them at once, or it may `keep` them.
   * With `only-now` it leaves no script for a later login either. Rejects with an `OutputFailure`. Errors: ssh-lost.
   */
  async open(cleaning: 'only-now' | 'also-later' | 'keep'): Promise<void> {
    const { record } = this.#plan.destination
    const making = this.isOpen ? '' : this.#making()
    this.isOpen = true
    this.#isKept ||= cleaning === 'keep'
    this.#shell.atExit('stages', '')
    const releasing = this.#shell.cleanup
    this.#shell.atExit('stages', this.#cleanup() + droppingCleanup(record, this.#isKept))
    const script = [
      cleaning === 'keep' ? savingKept(record, { name: this.#name, key: this.#key() }, this.#cleanup()) : '',
      // Resumed stages may be so old that they would be cleared too.
      cleaning === 'only-now' || making === '' ? '' : clearingDead(record),
      cleaning === 'only-now' ? '' : savingCleanup(record, cleaning === 'keep' ? releasing : this.#shell.cleanup),
      making || ':',
    ]
    const answer = await this.#shell.ask('the making of directories', script.join(''), { paths: this.made.length })
    const unmade = this.tops.keys().find((home) => this.#wordIn(home) === answer.one('unmade'))
    if (answer.code !== 0) throw failureIn(answer, unmade === undefined ? this.shownPath : this.shownIn(unmade))
    this.outlastsLogin = answer.one('noted') === 'yes'
    if (this.outlastsLogin) this.#shell.atExit('stages', this.#cleanupIfFull() + droppingCleanup(record, false))
  }

  /**
   * Checks the hashes of the staged files, gives all staged entries their rights, and syncs them. Returns their looks, and new looks at the
   * entries that are to go or to be replaced. Rejects with an `OutputFailure` or `NeedsAgent`. Errors: ssh-lost, those of the source.
   */
  async finish(source: DirectSource, digests: Promise<ReadonlyMap<number, FileDigest>>): Promise<ReadonlyMap<string, Look>> {
    const step = 'the check of the files'
    const { destination, files, removals } = this.#plan
    const { user } = destination
    const taken = [...this.tops.values()].flat().map(({ entry }) => entry.path)
    const going = new Set([...removals.map(({ path }) => path), ...(this.#plan.terms.rescueRoots === undefined ? [] : taken)])
    const script = [
      this.#droppingOutdated(),
      hashing(this.files.map(this.wordOf)),
      givingOwners(this.made, this.wordOf, user),
      destination.stat === 'gnu' ? this.#copyingAttributes() : '',
      // Users other than root cannot move a read-only directory.
      givingModes(this.made, this.wordOf, user, ({ entry, below }) => (entry.kind === 'directory' && !below.includes('/') ? 0o200 : 0)),
      this.#syncing(),
      onAll('look', [...this.made.map(this.wordOf), ...[...going].map((path) => files.wordOf(path))]),
    ]
    const answer = await this.#shell.ask(step, script.join(''), { paths: this.made.length, bytes: 2 * this.bytes })
    const expected = await digests
    await source.requireUnchanged()
    if (answer.code !== 0) throw failureIn(answer, this.shownPath)
    const looks = looksOf(this.#shell, step, answer)
    for (const one of this.made) this.#checkRights(one, looks.get(this.wordOf(one)))
    const hashes = hashesIn(answer)
    const wrong = this.files.find((file) => hashes.get(this.wordOf(file)) !== expected.get(file.index)!.hash)
    if (wrong === undefined) return looks
    const { inode } = looks.get(this.wordOf(wrong))!
    const isTaken = this.files.some((file) => file !== wrong && looks.get(this.wordOf(file))!.inode === inode)
    const reason = isTaken ? TAKEN_FOR_ANOTHER : 'it has arrived with another hash than it has here'
    throw notWritable(files.shown(wrong.entry.path), reason)
  }

  /** Removes the stages now, because the shell will be used for something else. Errors: ssh-lost. */
  async remove(): Promise<void> {
    await this.#shell.ask('the removal of the stages', this.#cleanup() + this.forgetting(), { paths: this.made.length })
  }

  /** Shell code that drops the saved scripts, for the next script to run once the stages are gone. */
  forgetting(): string {
    this.#shell.atExit('stages', '')
    this.outlastsLogin = false
    return this.isOpen ? droppingCleanup(this.#plan.destination.record, this.#isKept) : ''
  }

  /** Tells whether two plans make the same stages. */
  #key(): string {
    const made = this.made.map(({ index, home, below, entry, rights }) => [index, home, below, entry.kind, entry.target, rights])
    return hash('sha256', JSON.stringify(made))
  }

  #making(): string {
    const ofKind = (kind: string): Step[] => this.made.filter(({ entry }) => entry.kind === kind)
    const isGnu = this.#plan.destination.stat === 'gnu'
    return [
      `umask 077; stages() { mkdir ${isGnu ? '-m 700 ' : ''}"$@" && return; for one do [ -d "$one" ] || say unmade "$one"; done; exit 1; }\n`,
      onAll('stages', this.words),
      // A default access control list overrules the umask. Unlike BusyBox's, GNU's `mkdir -m` keeps an inherited set-group-ID bit.
      isGnu ? '' : onAll('chmod go-rwx', this.words, '2>/dev/null || :'),
      onAll('mkdir', ofKind('directory').map(this.wordOf), '|| exit'),
      ...ofKind('symlink').map((step) => `ln -s -- ${shellWord(step.entry.target!)} ${shellWord(this.wordOf(step))} || exit\n`),
    ].join('')
  }

  #wordIn(home: string): string {
    return `./${home === '' ? '' : `${home}/`}${this.#name}`
  }

  #cleanup(): string {
    // Root needs no rights, and its `chmod` would follow a link in the place of a stage.
    const removing = (this.#plan.destination.user.uid === 0 ? '' : onAll('chmod -R u+rwx', this.words)) + onAll('rm -rf', this.words)
    return `(cd ${shellWord(posix.dirname(this.shownPath))} || exit\n${removing}) 2>/dev/null\n`
  }

  /** A full disk ends the login too, and stages that have filled it must not stay. */
  #cleanupIfFull(): string {
    const [home] = this.tops.keys()
    if (home === undefined) return ''
    const probe = shellWord(posix.join(posix.dirname(this.shownPath), `${this.scratchIn(home)}.room`))
    const removing = this.#cleanup() + droppingCleanup(this.#plan.destination.record, true)
    return `{ rm -f ${probe} && (set -C; dd if=/dev/zero bs=64k count=4 >${probe}) && rm -f ${probe}; } 2>/dev/null || {\n${removing}}\n`
  }

  #droppingOutdated(): string {
    const words = [...this.#outdated.values(), ...this.#unpacked.values()].map(({ word }) => word)
    return onAll('rm -f', words)
  }

  /** A replaced file keeps its capabilities, labels and other extended attributes, as far as the login may copy them. */
  #copyingAttributes(): string {
    const copying = 'cp --attributes-only --preserve=all --no-preserve=ownership,timestamps,links -t'
    const lines = [...this.tops].map(([home, steps]) => {
      const replaced = steps.flatMap(({ entry, found }) => (entry.kind === 'file' && found?.kind === 'file' ? entry.path : []))
      return onAll(
        `${copying} ${shellWord(this.#wordIn(home))}`,
        replaced.map((path) => this.#plan.files.wordOf(path)),
        '2>/dev/null',
      )
    })
    return lines.join('')
  }

  #syncing(): string {
    const synced = this.made.filter(({ entry }) => entry.kind !== 'symlink')
    if (synced.length < MIN_DISK_SYNC_ENTRIES && synced.every(({ rights }) => (rights.mode & 0o400) !== 0))
      return onAll('flush', synced.map(this.wordOf), '|| exit')
    return onAll(
      'flush -f',
      this.#plan.destination.mounts.within(this.shownPath) === undefined ? this.words.slice(0, 1) : this.words,
      '|| exit',
    )
  }

  #checkRights({ entry, rights }: Step, look: Look | undefined): void {
    const path = this.#plan.files.shown(entry.path)
    if (look?.kind !== entry.kind) throw disturbed(path)
    const { uid = look.uid, gid = look.gid } = this.#plan.terms.rights
    const hasMode = entry.kind !== 'file' || !rights.isModeOrdered || ((rights.mode ^ look.mode) & 0o777) === 0
    if (look.uid !== uid || look.gid !== gid || !hasMode) throw notWritable(path, NOT_TO_THEM)
    // With another group than the file that it replaces, the same bits would open it to other users.
    if (entry.kind === 'file' && look.gid !== (rights.gid ?? look.gid)) throw new NeedsAgent(`${path} has a group that the login is not in`)
  }
}

/** Reads the output of `df -Pk` for a user. */
export function freeBytesIn(output: string, uid: number): number {
  const [, total, used, available] = (/\s(\d+)\s+(\d+)\s+(\d+)\s+\d+%/.exec(output) ?? []).map(Number)
  // Root may use the reserved blocks. Some file systems report no size at all.
  return total ? 1024 * (uid === 0 ? Math.max(available!, total - used!) : available!) : Infinity
}

function newName(): string {
  return `.polycast-${randomBytes(4).toString('hex')}`
}
