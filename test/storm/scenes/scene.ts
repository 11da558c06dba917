/** A scene is one story of a user, such as a release and its undo. This class gives it names, sources, destinations and random numbers. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '#src/core/lib/random.js'
import type { Member } from '../world/member.ts'
import { Place } from '../world/place.ts'
import { Source, type SourceKind } from '../world/source.ts'
import { newFile, newTree, type Version } from '../world/versions.ts'
import type { World } from '../world/world.ts'

export const SOURCE_KINDS: readonly SourceKind[] = ['file', 'tree', 'url']

export class Scene {
  readonly world: World
  readonly random: Random
  readonly #name: string
  #names = 0

  constructor(world: World, name: string, random: Random) {
    this.world = world
    this.#name = name
    this.random = random
  }

  get isOver(): boolean {
    return this.world.over.aborted
  }

  /** A name that nothing else in the storm has. */
  newName(letter: string): string {
    return `${this.#name}-${letter}${++this.#names}`
  }

  anySeed(): Member {
    return this.random.pick(this.world.fleet.seeds)
  }

  newPlace(isRelease: boolean = false, isShared: boolean = false): Place {
    const name = this.newName('d')
    const place = new Place(this.world.recorder, name, isRelease, isShared ? join(this.world.fleet.networkDisk, name) : undefined)
    this.world.places.push(place)
    return place
  }

  /** `blocks` fixes the size of a single file. */
  newVersion(kind: SourceKind, last?: Version, blocks?: number): Version {
    return kind === 'tree' ? newTree(this.newName('v'), this.random, last) : newFile(this.newName('v'), this.random, blocks)
  }

  newSource(kind: SourceKind = this.random.pick(SOURCE_KINDS), version: Version = this.newVersion(kind)): Source {
    return new Source(this.world, kind, this.newName('s'), version)
  }

  /** Runs a job several times side by side, at once or shortly after each other. Each gets a scene with random numbers of its own. */
  staggered<T>(count: number, job: (scene: Scene, index: number) => Promise<T>): Promise<T[]> {
    const jobs = Array.from({ length: count }, async (_, index) => {
      const name = this.newName('j')
      await sleep(this.random.pick([0, 0, 0, 100, 700, 1500]))
      return await job(new Scene(this.world, name, this.random.fork(name)), index)
    })
    return Promise.all(jobs)
  }
}
