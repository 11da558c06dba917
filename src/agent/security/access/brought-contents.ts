/**
 * Remembers which contents a limited token has brought to this node, because it may deliver those again by their ids
 * (docs/specs/14-access.md §2). Each is an empty file `brought/HOLDER/CONTENT_ID` in the data directory.
 */
import { mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory } from '../../../system/files/directory.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { Queues } from '../../../system/queues.ts'
import type { Identity } from '../../credentials/certificates/material.ts'
import type { ApiCaller } from './api-access.ts'
import { holderOf, isLimited } from './token-limits.ts'

/** The contents that are remembered for each holder. The oldest is forgotten first, and has to be brought again. */
const MAX_CONTENTS = 1000

export class BroughtContents {
  readonly #directory: string
  readonly #maxContents: number
  readonly #queues = new Queues()

  constructor(dataDirectory: string, maxContents: number = MAX_CONTENTS) {
    this.#directory = join(dataDirectory, 'brought')
    this.#maxContents = maxContents
  }

  /**
   * Notes that the caller has brought a content, by its whole id. The caller must have shown the bytes: knowing their hashes is not enough.
   * Does nothing for a caller without limits. Errors: data-dir-unusable, no-space.
   */
  async note({ signer }: Pick<ApiCaller, 'signer'>, contentId: string): Promise<void> {
    if (signer === undefined || !isLimited(signer.identity)) return
    const path = join(this.#directory, holderOf(signer.identity))
    await this.#queues.run(path, () =>
      this.#add(path, contentId).catch((error: unknown) => {
        throw fromErrno(error, { doing: 'data-dir', path })
      }),
    )
  }

  /** The ids of the contents that a token has brought. Errors: data-dir-unusable. */
  async of(identity: Identity): Promise<string[]> {
    const path = join(this.#directory, holderOf(identity))
    return readdir(path).catch((error: unknown) => {
      if (errnoOf(error) === 'ENOENT') return []
      throw fromErrno(error, { doing: 'data-dir', path })
    })
  }

  async #add(directory: string, contentId: string): Promise<void> {
    await mkdir(directory, { recursive: true, mode: 0o700 })
    await writeFile(join(directory, contentId), '')
    await syncDirectory(directory)
    const others = (await readdir(directory)).filter((id) => id !== contentId).map((id) => join(directory, id))
    if (others.length < this.#maxContents) return
    const dated = await Promise.all(others.map(async (path) => ({ path, at: (await stat(path)).mtimeMs })))
    for (const { path } of dated.toSorted((a, b) => b.at - a.at).slice(this.#maxContents - 1)) await rm(path)
  }
}
