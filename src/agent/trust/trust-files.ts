/**
 * The folder `trust/` of a data directory: the secrets of a node in a secured cluster, and what it knows of the others. Files are written
 * whole or only ever added to, for the agent's user alone, so that a crash leaves each as it was before or after.
 */
import { randomBytes } from 'node:crypto'
import { appendFile, chown, mkdir, readFile, rename, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, fromErrno } from '../errors.ts'

const OWNER_ALONE = 0o600

/** `authority.key`, `tokens` and `names` are on seeds alone. */
export type TrustFile =
  | 'authorities.pem'
  | 'node.pem'
  | 'node.key'
  | 'gossip-keys'
  | 'revoked'
  | 'changed'
  | 'seeds'
  | 'authority.key'
  | 'tokens'
  | 'names'

/** Errors of all its methods: data-dir-unusable, no-space. */
export class TrustFiles {
  readonly dataDirectory: string
  readonly directory: string

  constructor(dataDirectory: string, folder: string = 'trust') {
    this.dataDirectory = dataDirectory
    this.directory = join(dataDirectory, folder)
  }

  path(name: TrustFile): string {
    return join(this.directory, name)
  }

  /** Empty where there is no such file. */
  async read(name: TrustFile): Promise<string> {
    try {
      return await readFile(this.path(name), 'utf8')
    } catch (error) {
      if (errnoOf(error) === 'ENOENT') return ''
      throw fromErrno(error, { doing: 'data-dir', path: this.path(name) })
    }
  }

  async write(name: TrustFile, text: string): Promise<void> {
    const path = this.path(name)
    await this.#change(path, async () => {
      const draft = `${path}.${randomBytes(4).toString('hex')}`
      await writeFile(draft, text, { mode: OWNER_ALONE, flush: true })
      await this.#handOver(draft)
      await rename(draft, path)
    })
  }

  /** Adds lines, each whole or not at all. */
  async add(name: TrustFile, lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return
    const path = this.path(name)
    await this.#change(path, async () => {
      await appendFile(path, lines.map((line) => `${line}\n`).join(''), { mode: OWNER_ALONE, flush: true })
      await this.#handOver(path)
    })
  }

  /** Puts this folder in the place of `trust/`; one that is there is kept beside it, under the name that is given back. */
  async takePlace(): Promise<string | undefined> {
    const place = join(this.dataDirectory, 'trust')
    const former = `${place}-until-${new Date().toISOString().replace(/[:.]/g, '-')}`
    try {
      const isKept = await rename(place, former).then(
        () => true,
        (error: unknown) => {
          if (errnoOf(error) === 'ENOENT') return false
          throw error
        },
      )
      await rename(this.directory, place)
      return isKept ? former : undefined
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: place })
    }
  }

  async #change(path: string, change: () => Promise<void>): Promise<void> {
    try {
      if ((await mkdir(this.directory, { recursive: true, mode: 0o700 })) !== undefined) await this.#handOver(this.directory)
      await change()
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /** What root writes belongs to whom the data directory belongs: the agent's user. */
  async #handOver(path: string): Promise<void> {
    if (process.getuid?.() !== 0) return
    const { uid, gid } = await stat(this.dataDirectory)
    await chown(path, uid, gid)
  }
}
