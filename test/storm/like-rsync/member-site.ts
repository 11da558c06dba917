/** One machine's destination, with the directory around it and the account of its deliveries. */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Agent } from '../../testing/cluster.ts'
import { isMeantToBeSpared, SPARED } from '../safety/slips.ts'
import type { Situation } from '../safety/visit.ts'
import { DeliveredHistory } from './delivered-history.ts'
import { NEIGHBOUR, removeEntry } from './random-edits.ts'
import { isSpared, type Flags } from './random-flags.ts'
import { leadsOut, snapshotOf, type Snapshot } from './snapshots.ts'

/** The name of the destination, and of the source too, as rsync's users often have it. */
export const APP = 'app'

export class MemberSite {
  readonly name: string
  readonly dest: string
  readonly history: DeliveredHistory = new DeliveredHistory()
  readonly #parent: string
  readonly #rescueFolder: string
  readonly #uid: number

  /** `parent` is relative to the agent's root of destinations, and must be new. */
  constructor(agent: Agent, parent: string, uid: number) {
    this.name = agent.name
    this.#parent = agent.received(parent)
    this.#rescueFolder = join(agent.dataDirectory, 'rescued')
    this.#uid = uid
    this.dest = join(this.#parent, APP)
    this.#write(join(this.#parent, NEIGHBOUR, 'a'))
  }

  /** The parent of the destination, with everything in it. */
  look(): Snapshot {
    return snapshotOf(this.#parent)
  }

  /** Only the copies from this site are read, since the agent's earlier sites have left many. */
  rescued(): Snapshot {
    const folders = fs.existsSync(this.#rescueFolder) ? fs.readdirSync(this.#rescueFolder) : []
    const parent = fs.realpathSync(this.#parent)
    const copiesIn = (folder: string): Snapshot => snapshotOf(join(this.#rescueFolder, folder, parent))
    return new Map(folders.flatMap((folder) => [...copiesIn(folder)].map(([path, entry]) => [`${folder}/${path}`, entry] as const)))
  }

  /**
   * Removes the machine's links that have come to lead out of the destination, through a delivered one. A member follows such a link, and
   * rsync does not, so the two could not be compared.
   */
  removeOutwardLinks(): string[] {
    const disk = snapshotOf(this.dest)
    const links = [...disk].filter(([path, entry]) => entry.kind === 'link' && !this.history.mayBeDelivered(path, entry))
    const outward = links.flatMap(([path]) => (leadsOut(disk, path) ? path : []))
    for (const path of outward) removeEntry(this.dest, path)
    return outward
  }

  /** Makes the files that a mistyped exclusion is meant to spare. */
  addSpared(): void {
    // Random edits may have given their names to entries of another kind.
    for (const path of SPARED) removeEntry(this.dest, path.split('/')[0]!)
    for (const path of SPARED) this.#write(join(this.dest, path))
  }

  /** `isSparing` adds the exclusions for those files to the flags. */
  situation(source: string, tree: Snapshot, flags: Flags, isSparing: boolean): Situation {
    const inside = (path: string): string | undefined => (path.startsWith(`${APP}/`) ? path.slice(APP.length + 1) : undefined)
    return {
      before: this.look(),
      authorOf: (path, entry) => (inside(path) === undefined ? 'machine' : this.history.authorOf(inside(path)!, entry, source)),
      top: APP,
      tree,
      isCovered: (path, { kind }) => {
        const name = inside(path)
        return name !== undefined && !isSpared(flags, name, kind) && !(isSparing && isMeantToBeSpared(name))
      },
      isDeleting: flags.delete === true,
      isReplacing: flags.replace === true,
      allow: flags.allow ?? [],
    }
  }

  #write(file: string): void {
    const made = fs.mkdirSync(dirname(file), { recursive: true }) ?? file
    fs.writeFileSync(file, 'stays')
    for (let path = file; path.length >= made.length; path = dirname(path)) fs.chownSync(path, this.#uid, this.#uid)
  }
}
