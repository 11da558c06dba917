/** A destination, which has the same name on all members. The storm looks at its files as a reader on that machine would. */
import fs from 'node:fs'
import path from 'node:path'
import { writeUnnoticed } from '#src/system/testing/rot.js'
import { areSame } from '../checks/destinations.ts'
import { EDITED, type Hashes, type Sighting } from '../history.ts'
import type { Recorder } from '../recorder.ts'
import type { Member } from './member.ts'
import { writeInPlace } from './source.ts'
import { hashOf } from './versions.ts'

/** An edit puts this at the beginning of a file, and then its number. */
const EDIT_MARK = Buffer.from('EDITED BY ITS OWNER ')
const NUMBER_DIGITS = 6

/** The name of a stage, in which an agent writes new files before it renames them. */
export const STAGE: RegExp = /^\.polycast-[0-9a-f]{8}$/

/** The path that some releases share. */
export const SHARED_PATH = 'uploads'

export class Place {
  readonly name: string
  readonly isRelease: boolean
  /** Set if all members have this one directory, as on a network disk. */
  readonly sharedPath: string | undefined
  readonly #recorder: Recorder
  readonly #lastSeen = new Map<Member, Hashes>()
  /** Hashes cached by a file's path and stat, so that an unchanged file is read only once. */
  readonly #hashes = new Map<string, string>()

  constructor(recorder: Recorder, name: string, isRelease: boolean, sharedPath?: string) {
    this.sharedPath = sharedPath
    this.#recorder = recorder
    this.name = name
    this.isRelease = isRelease
  }

  pathOn(member: Member): string {
    return this.sharedPath ?? member.agent.received(this.name)
  }

  /** Returns the files that a member has, and records them. A look between receipts is recorded only if the files have changed. */
  look(member: Member, occasion: Sighting['occasion']): Hashes {
    // A broken disk is looked at when it is back.
    if (!member.isReadable) return this.#lastSeen.get(member) ?? {}
    const files = this.#snapshot(path.join(this.pathOn(member), this.isRelease ? 'current' : ''))
    if (occasion !== 'meanwhile' || !areSame(files, this.#lastSeen.get(member) ?? {})) {
      const { name: place, isRelease } = this
      this.#recorder.history.sightings.push({
        at: this.#recorder.now(),
        place,
        member: member.name,
        occasion,
        isRelease,
        files,
        ...(this.sharedPath !== undefined && { isShared: true }),
        ...(isRelease && this.#isSharing(member) && { isSharing: true }),
      })
    }
    this.#lastSeen.set(member, files)
    return files
  }

  /** Edits or deletes a file, as the machine's owner may. A disk that `rots` it makes the same edit, and keeps the file's time. */
  meddle(member: Member, file: string, how: 'edits' | 'deletes' | 'rots'): void {
    const target = path.join(this.pathOn(member), file)
    const write = how === 'rots' ? writeUnnoticed : writeInPlace
    const { edits } = this.#recorder.history
    const [former, mark] = [markIn(target), `${String(EDIT_MARK)}${String(edits.length).padStart(NUMBER_DIGITS, '0')}`]
    for (const edit of edits) if (edit.mark === former) edit.mark = undefined
    unlessGone(() => (how === 'deletes' ? fs.unlinkSync(target) : write(target, Buffer.from(mark), 0)))
    const mustSurvive = how === 'edits' && !this.#mayBeRenaming(member) && markIn(target) === mark
    edits.push({ at: this.#recorder.now(), place: this.name, member: member.name, path: file, ...(mustSurvive && { mark }) })
    this.#recorder.note(this.name, `the ${how === 'rots' ? 'disk' : 'owner'} of ${member.name} ${how} '${file}'`)
  }

  /** No program can replace a file only if it is unchanged. So an edit may be lost between an agent's last look and its rename. */
  #mayBeRenaming(member: Member): boolean {
    const isAwaited = this.#recorder.history.orders.some(({ place, receipts }) => place === this.name && !(member.name in receipts))
    const folders = [member.agent.received(''), this.pathOn(member)].filter((one) =>
      fs.statSync(one, { throwIfNoEntry: false })?.isDirectory(),
    )
    return isAwaited && folders.some((folder) => unlessGone(() => fs.readdirSync(folder))?.some((name) => STAGE.test(name)))
  }

  #isSharing(member: Member): boolean {
    return fs.lstatSync(path.join(this.pathOn(member), 'current', SHARED_PATH), { throwIfNoEntry: false })?.isSymbolicLink() === true
  }

  /**
   * Hashes the files below `root`. If the directory is swapped meanwhile, it starts again, because it may have seen the old directory half
   * removed.
   */
  #snapshot(root: string): Hashes {
    const inode = (): number | undefined => fs.statSync(root, { throwIfNoEntry: false })?.ino
    const before = inode()
    if (before === undefined) return {}
    const files = Object.fromEntries(this.#walk(root, ''))
    return before === inode() ? files : this.#snapshot(root)
  }

  #walk(root: string, relative: string): [string, string][] {
    const target = path.join(root, relative)
    const found = unlessGone((): [string, string][] => {
      const stats = fs.statSync(target)
      if (stats.isFile()) return [[relative, this.#hashOf(target, stats)]]
      const names = fs.readdirSync(target).filter((name) => !name.startsWith('.polycast-'))
      return names.flatMap((name) => this.#walk(root, path.join(relative, name)))
    })
    return found ?? []
  }

  #hashOf(file: string, { ino, size, ctimeMs }: fs.Stats): string {
    const key = [file, ino, size, ctimeMs].join()
    if (!this.#hashes.has(key)) {
      const bytes = fs.readFileSync(file)
      this.#hashes.set(key, bytes.subarray(0, EDIT_MARK.length).equals(EDIT_MARK) ? EDITED : hashOf(bytes))
    }
    return this.#hashes.get(key)!
  }
}

/** The marks of the edits that a member still has, at its destinations or in its rescue folder. */
export function marksOn({ agent }: Member): string[] {
  return [agent.received(''), path.join(agent.dataDirectory, 'rescued')]
    .flatMap((top) => unlessGone(() => fs.readdirSync(top, { recursive: true, withFileTypes: true })) ?? [])
    .flatMap((entry) => (entry.isFile() ? (markIn(path.join(entry.parentPath, entry.name)) ?? []) : []))
}

function markIn(file: string): string | undefined {
  const start = Buffer.alloc(EDIT_MARK.length + NUMBER_DIGITS)
  const descriptor = unlessGone(() => fs.openSync(file, 'r'))
  if (descriptor === undefined) return undefined
  fs.readSync(descriptor, start)
  fs.closeSync(descriptor)
  return start.subarray(0, EDIT_MARK.length).equals(EDIT_MARK) ? String(start) : undefined
}

/** Gives undefined if an agent has removed a file that `act` needs. */
export function unlessGone<T>(act: () => T): T | undefined {
  try {
    return act()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
