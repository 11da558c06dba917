/**
 * The folder `trust/` of a data directory. It holds the secrets of a node in a secured cluster, and its knowledge of the other members.
 * Only the agent's user can read the files. Each is replaced atomically or only appended to, so a crash leaves the old or the new state.
 * Each has a checksum, because a seed signs what it reads here, and all members would adopt a damaged key or revocation.
 */
import { appendFile, chown, mkdir, readdir, rename, rm, stat, type FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { syncDirectory } from '../../../system/files/directory.ts'
import { writeAside } from '../../../system/files/write-aside.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { noteChecksum, readChecked } from '../../../system/files/checked-file.ts'

const OWNER_ALONE = 0o600

/** Only seeds have `authority.key`, `tokens` and `names`. */
// prettier-ignore
const CHECKED = ['authorities.pem', 'node.pem', 'node.key', 'gossip-keys', 'revoked', 'changed', 'seeds', 'given-seeds', 'address', 'outbound',
  'ordinary', 'key-holders', 'authority.key', 'tokens', 'names', 'hosts'] as const

export type TrustFile = (typeof CHECKED)[number] | 'reserve'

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

  /** Returns an empty text if the file does not exist. Errors: also trust-damaged. */
  async read(name: TrustFile): Promise<string> {
    try {
      return readChecked(this.path(name)).toString()
    } catch (error) {
      // The addresses of the seeds are learnt again.
      if (errnoOf(error) === 'ENOENT' || (errnoOf(error) === 'EBADMSG' && name === 'seeds')) return ''
      if (errnoOf(error) === 'EBADMSG') throw fail('trust-damaged', { path: this.path(name), reason: 'it does not match its checksum' })
      throw fromErrno(error, { doing: 'data-dir', path: this.path(name) })
    }
  }

  async write(name: TrustFile, text: string): Promise<void> {
    const path = this.path(name)
    await this.#change(path, () => writeAside(path, (file) => file.writeFile(text).then(() => this.#handOver(file))))
    await this.#note(name)
  }

  /** Compares all files with their checksums. Errors: also trust-damaged. */
  async check(): Promise<void> {
    for (const name of CHECKED) await this.read(name)
  }

  /** Gives a checksum to the files that lack one, as after an edit by hand. Errors: also trust-damaged. */
  async noteAll(): Promise<void> {
    for (const name of CHECKED) if ((await this.read(name)) !== '') await this.#note(name)
  }

  /** Adds lines, each whole or not at all. */
  async add(name: TrustFile, lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return
    // The new checksum must not cover up a damage, and the first line must not continue one that was cut off.
    const start = /[^\n]$/.test(await this.read(name)) ? '\n' : ''
    const path = this.path(name)
    await this.#change(path, async () => {
      await appendFile(path, start + lines.map((line) => `${line}\n`).join(''), { mode: OWNER_ALONE, flush: true })
      await this.#handOver(path)
    })
    await this.#note(name)
  }

  /** Deletes a file, and the drafts of it that a crash has left. */
  async remove(name: TrustFile): Promise<void> {
    await this.#change(this.path(name), async () => {
      for (const one of await readdir(this.directory)) if (one === name || one.startsWith(`${name}.`)) await rm(join(this.directory, one))
      await syncDirectory(this.directory)
    })
  }

  /** The folders that `takePlace` has moved aside. */
  async formerFolders(): Promise<TrustFiles[]> {
    const names = await readdir(this.dataDirectory).catch((error: unknown) => {
      throw fromErrno(error, { doing: 'data-dir', path: this.dataDirectory })
    })
    return names.filter((name) => name.startsWith('trust-until-')).map((name) => new TrustFiles(this.dataDirectory, name))
  }

  /** Renames this folder to `trust/`. An existing `trust/` is moved aside first, and its new path is returned. */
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

  async #note(name: TrustFile): Promise<void> {
    if (name !== 'reserve') await noteChecksum(this.path(name), (file) => this.#handOver(file))
  }

  async #change(path: string, change: () => Promise<void>): Promise<void> {
    try {
      if ((await mkdir(this.directory, { recursive: true, mode: 0o700 })) !== undefined) await this.#handOver(this.directory)
      await change()
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  /** When running as root, gives the file to the owner of the data directory, which is the agent's user. */
  async #handOver(file: string | FileHandle): Promise<void> {
    if (process.getuid?.() !== 0) return
    const { uid, gid } = await stat(this.dataDirectory)
    await (typeof file === 'string' ? chown(file, uid, gid) : file.chown(uid, gid))
  }
}
