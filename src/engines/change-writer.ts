/** Writes the configuration files and their record, each atomically. Only one process may do so at a time. */
import { appendFileSync } from 'node:fs'
import { chmod, mkdir, readFile, rm, rmdir, stat } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { basename, dirname } from 'node:path'
import { errorCode, isRecord } from '../core/lib/unknown-values.ts'
import type { OutputHost } from '../outputs/job.ts'
import type { OutputSource } from '../outputs/output-source.ts'
import { writeOutput } from '../outputs/output.ts'
import type { Placing } from '../outputs/placing.ts'
import type { Change, Handed } from './draft.ts'
import { EngineFailure } from './setup-failure.ts'
import type { Machine } from './machine.ts'
import { NO_RECORD, RECORD_DIRECTORY, type FileRecord, type SetupRecord } from './change-record.ts'

const RECORD_FILE = 'record.json'
/** This file lists the temporary files that a killed process may have left beside its targets. */
const LEFTOVERS = 'leftovers'
const LEFTOVER = /^\.polycast-(?:old-)?[0-9a-f]{8}$/
const OTHERS_MAY_WRITE = 0o022
/** The line of /etc/group for the group that the agent's service runs with. */
const AGENT_GROUP = /^polycast:[^:]*:(\d+):/m

export class Store {
  readonly #machine: Machine
  /** The directory of the record, as a path on the machine. */
  readonly directory: string
  #lock: Server | undefined

  constructor(machine: Machine) {
    this.#machine = machine
    const state = process.env['XDG_STATE_HOME'] ?? `${process.env['HOME'] ?? ''}/.local/state`
    this.directory = machine.userConfig === undefined ? RECORD_DIRECTORY : `${state}/polycast-engines`
  }

  get recordPath(): string {
    return `${this.directory}/${RECORD_FILE}`
  }

  /** Reads the record; it is empty if setup never ran. Refuses a record that another user could have written. */
  async read(): Promise<SetupRecord> {
    const found = await stat(this.#machine.at(this.directory)).catch(() => undefined)
    if (found === undefined) return NO_RECORD
    if (found.uid !== process.getuid?.() || (found.mode & OTHERS_MAY_WRITE) !== 0)
      throw this.#bad('its directory can be written to by others than you')
    const bytes = await this.#machine.read(this.recordPath)
    if (bytes === undefined) return NO_RECORD
    let record: unknown
    try {
      record = JSON.parse(bytes.toString('utf8'))
    } catch (error) {
      throw this.#bad(error instanceof Error ? error.message : String(error), error)
    }
    if (!isSetupRecord(record)) throw this.#bad('a newer version of polycast has written it, or it is damaged')
    return record
  }

  /** Takes the lock against other processes, and removes the temporary files of a killed one. */
  async begin(): Promise<void> {
    const real = this.#machine.at(this.directory)
    await mkdir(real, { recursive: true, mode: 0o700 })
    const { dev, ino } = await stat(real)
    // The lock is an abstract socket: the system frees it when its process ends, however that happens.
    await new Promise<void>((resolve, reject) => {
      const server = createServer()
      server.once('error', (error) => {
        if (errorCode(error) !== 'EADDRINUSE') resolve() // this system has no abstract sockets
        else reject(new EngineFailure({ code: 'engine-setup-busy', params: { path: this.directory } }, error))
      })
      server.listen({ path: `\0polycast-engines-${dev}-${ino}` }, () => {
        this.#lock = server
        resolve()
      })
    })
    await this.#clearLeftovers()
  }

  async end(): Promise<void> {
    await rm(this.#machine.at(`${this.directory}/${LEFTOVERS}`), { force: true })
    await this.#removeEmpty(this.directory)
    this.#lock?.close()
    this.#lock = undefined
  }

  /**
   * Writes all changes. The record lists both the old and the new state before the first file changes, and drops the old state after the
   * last. `next` has no directories yet; those that are created are added here.
   */
  async carryOut(changes: readonly Change[], before: SetupRecord, next: SetupRecord): Promise<void> {
    const known = new Set(before.files.flatMap(({ directories }) => directories))
    const files: FileRecord[] = []
    for (const file of next.files) files.push({ ...file, directories: await this.#ownDirectories(dirname(file.path), known) })
    await this.#write(this.recordPath, record({ ...next, files: [...files, ...before.files] }), 0o600)
    await this.#changeAll(changes, () => this.#settle(before, files))
    await this.#settle({ ...next, files }, before.files)
  }

  /**
   * If one file cannot be written, the files before it are restored. The record is reset only after that, because --undo needs it if the
   * restoring fails too.
   */
  async #changeAll(changes: readonly Change[], forget: () => Promise<void>): Promise<void> {
    const put = async (path: string, bytes: Buffer | undefined, handed: Handed | undefined): Promise<void> => {
      if (bytes === undefined) await rm(this.#machine.at(path), { force: true })
      else if (handed !== undefined) await this.#handOver(path, bytes, handed)
      else await this.#write(path, bytes, 0o666)
    }
    const done: Change[] = []
    const wasPublic = new Set<string>()
    for (const { path, from, handed } of changes) {
      if (handed !== undefined && from !== undefined && ((await stat(this.#machine.at(path))).mode & 0o004) !== 0) wasPublic.add(path)
    }
    try {
      // The agent must know a registry's upstreams for as long as any engine asks it for that registry. So the agent's files are written
      // before the engines' files, and removed after them.
      const turnOf = ({ path, to, handed }: Change): number =>
        handed === undefined ? 2 : to === undefined ? 3 : Number(path.endsWith('.json'))
      for (const change of changes.toSorted((a, b) => turnOf(a) - turnOf(b))) {
        await put(change.path, change.to, change.handed)
        done.unshift(change)
      }
    } catch (error) {
      for (const { path, from, handed } of done) await put(path, from, handed && (wasPublic.has(path) ? 'public' : 'secret'))
      await forget()
      throw error
    }
  }

  /** Writes the final record, or removes an empty one. Directories that only the `dropped` files needed are removed first. */
  async #settle(final: SetupRecord, dropped: readonly FileRecord[]): Promise<void> {
    const needed = new Set(final.files.flatMap(({ directories }) => directories))
    const made = dropped.flatMap(({ directories }) => directories).filter((directory) => !needed.has(directory))
    for (const directory of new Set(made.toSorted((a, b) => b.length - a.length))) await this.#removeEmpty(directory)
    if (final.files.length > 0 || final.engines.length > 0) await this.#write(this.recordPath, record(final), 0o600)
    else await rm(this.#machine.at(this.recordPath), { force: true })
  }

  /** Writes a file that the agent can read, whatever this process's umask is. */
  async #handOver(path: string, bytes: Buffer, handed: Handed): Promise<void> {
    for (const directory of await this.#ownDirectories(dirname(path), new Set())) {
      await mkdir(this.#machine.at(directory))
      await chmod(this.#machine.at(directory), 0o755)
    }
    if (handed === 'public') return this.#write(path, bytes, 0o644, { mode: '644' })
    const group = AGENT_GROUP.exec((await this.#machine.read('/etc/group'))?.toString('utf8') ?? '')?.[1]
    await this.#write(path, bytes, 0o600, group === undefined ? { mode: '600' } : { mode: '640', group })
  }

  /** `mode` applies to a new file. A replaced file keeps its rights, unless `ordered` specifies others. */
  async #write(path: string, bytes: Buffer, mode: number, ordered: Placing = {}): Promise<void> {
    const real = this.#machine.at(path)
    await mkdir(dirname(real), { recursive: true })
    const umask = mode === 0o666 ? 0o022 : 0
    const options = {
      placing: ordered,
      overwrite: true,
      roots: [this.#machine.root],
      umask,
      attributes: { mode, modifiedAtMs: Date.now() },
    }
    await writeOutput(sourceOf(path, bytes), real, options, this.#host())
  }

  /** The directories on the way to a file that do not exist yet or were created by an earlier setup; the outermost first. */
  async #ownDirectories(directory: string, known: ReadonlySet<string>): Promise<string[]> {
    if (directory === '/' || (!known.has(directory) && this.#machine.isDirectory(directory))) return []
    return [...(await this.#ownDirectories(dirname(directory), known)), directory]
  }

  async #removeEmpty(directory: string): Promise<void> {
    await rmdir(this.#machine.at(directory)).catch((error: unknown) => {
      // The user has put other files into it, or removed it.
      if (!['ENOTEMPTY', 'EEXIST', 'ENOENT', 'ENOTDIR', 'EBUSY'].includes(errorCode(error) ?? '')) throw error
    })
  }

  #host(): OutputHost {
    const list = this.#machine.at(`${this.directory}/${LEFTOVERS}`)
    return {
      begin: (paths, flush) => Promise.resolve(appendFileSync(list, `${paths.join('\n')}\n`, { mode: 0o600, flush })),
      end: () => Promise.resolve(),
      isReserved: () => false,
      records: undefined,
      tell: () => undefined,
    }
  }

  async #clearLeftovers(): Promise<void> {
    const list = this.#machine.at(`${this.directory}/${LEFTOVERS}`)
    const paths = (await readFile(list, 'utf8').catch(() => '')).split('\n') // no list means that no run was killed
    for (const path of paths) if (LEFTOVER.test(basename(path))) await rm(path, { recursive: true, force: true })
    await rm(list, { force: true })
  }

  #bad(reason: string, cause?: unknown): EngineFailure {
    return new EngineFailure({ code: 'engine-record-unreadable', params: { path: this.recordPath, reason } }, cause)
  }
}

function record(value: SetupRecord): Buffer {
  return Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`)
}

function sourceOf(id: string, bytes: Buffer): OutputSource {
  return {
    id,
    totalBytes: bytes.length,
    treeBytes: 0,
    readBytes: (offset, length) => Promise.resolve(bytes.subarray(offset, offset + length)),
    rangeId: () => undefined,
    cloneTo: () => Promise.resolve(false),
    giveTo: () => Promise.resolve(false),
  }
}

function isSetupRecord(value: unknown): value is SetupRecord {
  if (!isRecord(value) || value['version'] !== 1 || !Array.isArray(value['engines']) || !Array.isArray(value['files'])) return false
  const isTexts = (list: unknown): boolean => Array.isArray(list) && list.every((one) => typeof one === 'string')
  return (
    value['engines'].every((one) => isRecord(one) && isTexts([one['name'], one['mirror']]) && isTexts(one['registries'])) &&
    value['files'].every(
      (one) =>
        isRecord(one) &&
        typeof one['path'] === 'string' &&
        one['path'].startsWith('/') &&
        isTexts([one['before'], one['after']]) &&
        isTexts(one['engines']) &&
        isTexts(one['directories']) &&
        Array.isArray(one['edits']) &&
        one['edits'].every((edit) => isRecord(edit) && Number.isInteger(edit['at']) && isTexts([edit['removed'], edit['added']])),
    )
  )
}
