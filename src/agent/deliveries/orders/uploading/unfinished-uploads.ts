/**
 * Removes the chunks of uploads that nobody has resumed in time. Each unfinished upload has a file `uploads/CONTENT_ID` in the data
 * directory, whose time is that of its last use. So the removal also happens after a restart. The file has a line `HOLDER FIRST COUNT` for
 * each run of chunks that a limited token has shown.
 */
import { existsSync } from 'node:fs'
import { appendFile, mkdir, readdir, readFile, rm, stat, utimes } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, rethrow } from '../../../../system/errno.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { DataPlane } from '../../../transfer/data-plane/data-plane.ts'
import type { ChunkRun } from '../../../transfer/data-plane/uploads/upload-plan.ts'

interface Parts extends Pick<Node, 'dataDirectory' | 'clock' | 'log' | 'closing'> {
  readonly dataPlane: Pick<DataPlane, 'content' | 'remove'>
  readonly keepMs: () => number
}

const SWEEP_MS = 60_000
const FOLDER = 'uploads'

/** Whether an earlier process has taken uploads, of which some may have to be swept. */
export function hadUploads(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, FOLDER))
}

export class UnfinishedUploads {
  readonly #parts: Parts
  readonly #directory: string
  #isSweepDue = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#directory = join(parts.dataDirectory, FOLDER)
    this.#sweepLater()
  }

  /** Notes that an upload of this content is under way now. Errors: data-dir-unusable, no-space. */
  async note(contentId: string, shown?: { readonly holder: string; readonly run: ChunkRun }): Promise<void> {
    const path = join(this.#directory, contentId)
    const now = new Date(this.#parts.clock.now())
    await mkdir(this.#directory, { recursive: true, mode: 0o700 })
      .then(() => appendFile(path, shown === undefined ? '' : `${shown.holder} ${shown.run.join(' ')}\n`))
      .then(() => utimes(path, now, now))
      .catch(rethrow('data-dir', path))
    this.#sweepLater()
  }

  /** The runs of a content that a holder has shown. */
  async shownBy(holder: string, contentId: string): Promise<ChunkRun[]> {
    const text = await readFile(join(this.#directory, contentId), 'latin1').catch(() => '') // The client then sends the runs again.
    const lines = [...text.matchAll(/^(\w+) (\d+) (\d+)\n/gm)].filter(([, one]) => one === holder)
    return lines.map(([, , first, count]) => [Number(first), Number(count)])
  }

  /** Removes the content unless it is complete, and forgets its upload. Errors: content-in-use, content-pinned, data-dir-unusable. */
  async drop(contentId: string): Promise<void> {
    const { dataPlane } = this.#parts
    if ((await dataPlane.content(contentId))?.state === 'partial') await dataPlane.remove(contentId)
    await rm(join(this.#directory, contentId), { force: true }).catch(rethrow('data-dir', this.#directory))
  }

  /** The timer runs only while there are unfinished uploads. */
  #sweepLater(): void {
    const { clock, closing, log } = this.#parts
    if (this.#isSweepDue || closing.aborted) return
    this.#isSweepDue = true
    clock.schedule(SWEEP_MS, () => {
      this.#isSweepDue = false
      if (closing.aborted) return
      this.#sweep().catch((error: unknown) => {
        if (errnoOf(error) !== 'ENOENT') log.debug({ reason: asPolycastError(error).message }, 'unfinished uploads were not removed')
      })
    })
  }

  async #sweep(): Promise<void> {
    const { clock, keepMs, log } = this.#parts
    const ids = await readdir(this.#directory)
    if (ids.length > 0) this.#sweepLater()
    for (const id of ids) {
      if (clock.now() - (await stat(join(this.#directory, id))).mtimeMs < keepMs()) continue
      await this.drop(id).catch((error: unknown) => {
        log.debug({ content: id, reason: asPolycastError(error).message }, 'an unfinished upload stays until the next sweep')
      })
    }
  }
}
