/**
 * The file that a get writes while its content arrives. It lies in a private directory beside the destination, as staged files do, and so
 * inherits the same group and access control list. `writeOutput` takes it over at the end, and only then decides on rights and replacing.
 *
 * It is only a short cut. After any failure it removes itself, and the ordinary write at the end succeeds or reports the cause.
 */
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { ContentInfo } from '../../agent/transfer/store/content-info.ts'
import { Roots, type Directory } from '../../system/files/directory.ts'
import { writeSparse } from '../../outputs/file-bytes.ts'
import type { FileCopy } from '../../outputs/job.ts'
import { lookAt } from '../../system/files/look.ts'
import { Mounts } from '../../outputs/mounts/mounts.ts'
import { isText } from '../../system/files/native-path.ts'
import { findDestination } from '../../outputs/open-job.ts'
import { partPath } from '../../outputs/stage-name.ts'
import { TREE_MEDIA_TYPE } from '../../outputs/tree-bytes.ts'
import type { CopyTarget } from './arriving-copy.ts'
import { suitsTaking } from './store-copy.ts'

/** The file while it is open. */
interface Opened {
  readonly path: string
  readonly handle: fs.promises.FileHandle
  readonly copy: FileCopy
}

export class EarlyFile implements CopyTarget {
  readonly isEager = false
  readonly #destinationOf: (name: string) => string | undefined
  readonly #mayReplace: boolean
  #parent: Directory | undefined
  #aside: { readonly directory: Directory; readonly path: string; readonly file: string } | undefined
  #opened: Opened | undefined
  #writtenBytes = 0

  /** `destinationOf` gives the path for a content's name, or undefined if that path is not to be replaced by a rename. */
  constructor(destinationOf: (name: string) => string | undefined, mayReplace: boolean) {
    this.#destinationOf = destinationOf
    this.#mayReplace = mayReplace
  }

  get writtenBytes(): number {
    return this.#writtenBytes
  }

  /** If the store's own copy will become the file, this one is not needed, and neither are the bytes of an earlier content in it. */
  async canDoWithout(content: ContentInfo): Promise<boolean> {
    const destination = this.#destinationOf(content.name)
    if (destination === undefined || !(await suitsTaking(content, destination))) return false
    await this.discard()
    return true
  }

  /** Starts again with an empty file. */
  async switchTo({ name, mediaType, totalBytes }: Pick<ContentInfo, 'name' | 'mediaType' | 'totalBytes'>): Promise<boolean> {
    await this.discard()
    const destination = this.#destinationOf(name)
    // A content of unknown length is treated as infinitely large, because it may not fit in the page cache.
    if (destination !== undefined && mediaType !== TREE_MEDIA_TYPE)
      await this.#orDiscard(() => this.#open(destination, totalBytes ?? Infinity))
    return this.#opened !== undefined
  }

  async append(piece: Uint8Array): Promise<boolean> {
    const opened = this.#opened
    if (opened === undefined) return false
    await this.#orDiscard(async () => {
      await writeSparse(opened.handle, piece, this.#writtenBytes)
      await opened.copy.wrote(this.#writtenBytes, piece.length)
      this.#writtenBytes += piece.length
    })
    return this.#opened !== undefined
  }

  /**
   * Syncs the file and renames it into another private directory beside it. If that is not possible, removes the file and resolves with
   * false.
   */
  async moveTo(path: string): Promise<boolean> {
    const [opened, parent] = [this.#opened, this.#parent]
    let isMoved = false
    await this.#orDiscard(async () => {
      if (opened === undefined || parent === undefined) return
      // A symbolic link on the path may point elsewhere by now. The file has inherited its group and access control list from the original
      // directory, so it is moved only if the destination is still in that directory.
      const [here, there] = await Promise.all([fs.promises.stat(parent.at('.')), fs.promises.stat(`${dirname(path)}/..`)])
      if (here.dev !== there.dev || here.ino !== there.ino) return
      await opened.handle.truncate(this.#writtenBytes) // The file may end in a hole.
      await opened.copy.sync()
      await fs.promises.rename(opened.path, path)
      isMoved = true
    })
    await this.discard()
    return isMoved
  }

  /** Removes the file and its directory. */
  async discard(): Promise<void> {
    const [opened, parent] = [this.#opened, this.#parent]
    this.#opened = this.#parent = undefined
    this.#writtenBytes = 0
    await opened?.copy.stop()
    await opened?.handle.close().catch(() => undefined) // its bytes were synced, or are not wanted
    const aside = this.#aside
    this.#removeAside()
    await aside?.directory.close()
    await parent?.close()
  }

  async #open(destination: string, contentBytes: number): Promise<void> {
    const { parent, name } = await findDestination(destination, await Roots.find(['/']), false)
    this.#parent = parent
    const found = await lookAt(parent.at(name))
    if (found !== undefined && (found.kind !== 'file' || !this.#mayReplace)) return this.discard()
    if (!isText(parent.textAt(name)) || Mounts.read().has(join(parent.real, name))) return this.discard()
    const aside = `.polycast-${randomBytes(4).toString('hex')}`
    await fs.promises.mkdir(parent.at(aside), { mode: 0o700 })
    // The directory is held open, because the owner of its parent can put a link in its place.
    const directory = await parent.child(aside)
    const path = directory.textAt(partPath(name, 0))
    this.#aside = { directory, path: parent.textAt(aside), file: path }
    // A second Ctrl-C or a closed standard output ends the process at once, so the directory is also removed on exit.
    process.on('exit', this.#removeAside)
    const { followCopy } = await import('../../outputs/file-copy.ts')
    const handle = await fs.promises.open(path, 'wx', 0o600)
    this.#opened = { path, handle, copy: followCopy(handle, contentBytes) }
  }

  async #orDiscard(work: () => Promise<void>): Promise<void> {
    await work().catch(() => this.discard())
  }

  readonly #removeAside = (): void => {
    process.off('exit', this.#removeAside)
    try {
      if (this.#aside === undefined) return
      fs.rmSync(this.#aside.file, { force: true })
      fs.rmdirSync(this.#aside.path)
    } catch {
      // The disk has failed or become read-only, which the write at the end reports.
    }
    this.#aside = undefined
  }
}
