/**
 * Keeps early stages (src/outputs/early-stage.ts) from taking room that other work needs. A stage is a second copy of its content, and only
 * saves time. So it exists only while its disk has ample room: twice the bytes of all stages and of all that fetches still have to write.
 *
 * All of those count against each stage's disk, because subvolumes and datasets share their room without showing it.
 */
import type { EarlyStage, RoomForStages } from '../../../../outputs/early-stage.ts'
import { BusyInterval } from '../../../../system/time/busy-interval.ts'
import { freeBytes } from './free-space.ts'
import { findHung } from '../../../../system/mounts/hung-disks.ts'

/** Other programs fill the disk too, so it is checked this often while there are stages. */
const LOOK_MS = 1000

/** An early stage, or the kept bytes of a source, which are a second copy too. */
type Stage = Pick<EarlyStage, 'ended' | 'giveWay'>

export class StageRoom implements RoomForStages {
  readonly #promisedBytes: () => number
  readonly #dropKept: (bytes: number) => Promise<void>
  readonly #stages: Map<Stage, { readonly path: string; readonly bytes: number }> = new Map()
  readonly #looks: BusyInterval = new BusyInterval(() => void this.giveWay(0), { everyMs: LOOK_MS, isBusy: () => this.#stages.size > 0 })

  /**
   * `promisedBytes` gives the bytes that the running fetches still have to write. `dropKept` removes the kept versions that are in the way
   * of so many more bytes, and never rejects.
   */
  constructor(promisedBytes: () => number, dropKept: (bytes: number) => Promise<void> = () => Promise.resolve()) {
    this.#dropKept = dropKept
    this.#promisedBytes = promisedBytes
  }

  admit(stage: Stage, path: string, bytes: number): Promise<boolean> {
    // The stage is registered before the disk is checked, so that stages that begin together see each other.
    this.#stages.set(stage, { path, bytes })
    const leave = (): void => {
      this.#stages.delete(stage)
      if (this.#stages.size === 0) this.#looks.stop()
    }
    stage.ended.then(leave, leave)
    this.#looks.wake()
    return this.#isAmple(path, 0)
  }

  /**
   * Removes the stages whose disks would not have ample room after `bytes` more. The stage `own` stays, and so does one on a
   * file system that hangs. Never rejects.
   */
  async giveWay(bytes: number, own?: EarlyStage): Promise<void> {
    await this.#dropKept(bytes)
    for (const [stage, { path }] of this.#stages)
      if (stage !== own && (await findHung(path)) === undefined && !(await this.#isAmple(path, bytes))) await stage.giveWay()
  }

  async #isAmple(path: string, moreBytes: number): Promise<boolean> {
    const free = await freeBytes(path).catch(() => 0) // The output reports the fault.
    let neededBytes = this.#promisedBytes()
    for (const { bytes } of this.#stages.values()) neededBytes += bytes
    return free - moreBytes >= 2 * neededBytes
  }
}
