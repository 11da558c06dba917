/**
 * The configuration files in memory. They are read from the machine without the entries of an earlier setup, and then changed. Nothing is
 * written until all of them are right. Engines read their configuration from a draft too, so the same code finds out how they behave now
 * and how they would behave after the change.
 */
import type { Machine } from './machine.ts'
import { EngineFailure, unreadable } from './setup-failure.ts'
import { Toml } from './toml.ts'
import { apply, type Edit } from './edit.ts'
import { digestOf, formerOf, inLineEndsOf, toBytes, toText, type FileRecord, type Former } from './change-record.ts'

/** The readers of a file that is handed to the agent: everybody, or only root and the agent. */
export type Handed = 'public' | 'secret'

/** One file. */
interface Page {
  /** The bytes on the disk. */
  readonly bytes: Buffer | undefined
  readonly former: Former
  mark: string
  text: string | undefined
  handed: Handed | undefined
  readonly edits: Edit[]
  readonly engines: Set<string>
}

/** A planned change of one file. */
export interface Change {
  readonly path: string
  readonly from: Buffer | undefined
  readonly to: Buffer | undefined
  readonly former: Former
  /** Set if the file is the agent's and not an engine's. */
  readonly handed?: Handed
}

export class Draft {
  readonly machine: Machine
  /** The records of earlier changes, which this draft reverts before it begins. */
  readonly #records: readonly FileRecord[]
  readonly #pages: Map<string, Page> = new Map()
  /** The engine for which files are being changed. */
  #engine = ''

  constructor(machine: Machine, records: readonly FileRecord[] = []) {
    this.machine = machine
    this.#records = records
  }

  /** Attributes the following changes to this engine. */
  workFor(engine: string): void {
    this.#engine = engine
  }

  /** The text of a file, without a byte-order mark; undefined if the file does not exist. */
  async text(path: string): Promise<string | undefined> {
    return (await this.#page(path)).text
  }

  /**
   * Parses a file; a missing one counts as empty. The draft's text lacks setup's entries, so its lines are not those of the disk. An error
   * is therefore taken from the file on the disk.
   */
  async parse<Parsed>(path: string, parse: (text: string) => Parsed): Promise<Parsed> {
    const { text = '', bytes, former } = await this.#page(path)
    try {
      return parse(text)
    } catch (error) {
      if (bytes === undefined || digestOf(bytes) === digestOf(former.bytes)) throw error
      parse(toText(bytes).text)
      if (!(error instanceof EngineFailure) || error.refusal.code !== 'engine-config-unreadable') throw error
      throw unreadable(path, `without the lines that setup has added, ${error.refusal.params.reason}`, error)
    }
  }

  /** A TOML file; empty if it does not exist. */
  toml(path: string): Promise<Toml> {
    return this.parse(path, (text) => new Toml(path, text))
  }

  /** The bytes that a file will have; undefined if it will not exist. */
  async bytes(path: string): Promise<Buffer | undefined> {
    const { mark, text } = await this.#page(path)
    return text === undefined ? undefined : toBytes(mark, text)
  }

  /** Writes a whole file for the agent, in place of any that is there. */
  async handOver(path: string, bytes: Buffer, isSecret: boolean): Promise<void> {
    const page = await this.#page(path)
    page.engines.add(this.#engine)
    Object.assign(page, toText(bytes), { handed: isSecret ? 'secret' : 'public' })
  }

  /** Changes or creates a file. The offsets refer to the text as it is now. */
  async change(path: string, edits: readonly Edit[]): Promise<void> {
    const page = await this.#page(path)
    page.engines.add(this.#engine)
    const text = page.text ?? ''
    const wanted = inLineEndsOf(text, edits)
    page.text = apply(text, wanted)
    page.edits.push(...wanted)
  }

  /** Notes that this engine also needs a file that was already changed for another engine. */
  async share(path: string): Promise<void> {
    const page = await this.#page(path)
    if (page.edits.length > 0) page.engines.add(this.#engine)
  }

  /** The names in a directory, including the files and directories that the draft will create. */
  async list(directory: string): Promise<string[]> {
    const names = new Set(await this.machine.list(directory))
    for (const record of this.#records) await this.#page(record.path)
    for (const [path, { text }] of this.#pages) {
      if (!path.startsWith(`${directory}/`)) continue
      const [name = '', ...below] = path.slice(directory.length + 1).split('/')
      if (text !== undefined) names.add(name)
      else if (below.length === 0 || (await this.#isLeftEmpty(`${directory}/${name}`))) names.delete(name)
    }
    return [...names].toSorted()
  }

  async isDirectory(path: string): Promise<boolean> {
    for (const record of this.#records) await this.#page(record.path)
    const pages = [...this.#pages].filter(([file]) => file.startsWith(`${path}/`))
    if (pages.some(([, { text }]) => text !== undefined)) return true
    return this.machine.isDirectory(path) && !(await this.#isLeftEmpty(path))
  }

  /** All files that differ from the disk. */
  async changes(): Promise<Change[]> {
    for (const record of this.#records) await this.#page(record.path)
    return [...this.#pages].flatMap(([path, { bytes, former, mark, text, handed }]) => {
      const to = text === undefined ? undefined : toBytes(mark, text)
      return digestOf(bytes) === digestOf(to) ? [] : [{ path, from: bytes, to, former, handed }]
    })
  }

  /** The records of the changed files, without their directories. */
  records(): Omit<FileRecord, 'directories'>[] {
    return [...this.#pages].flatMap(([path, { former, mark, text, edits, engines, handed }]) => {
      if (engines.size === 0) return []
      const record = { path, engines: [...engines].toSorted(), after: digestOf(toBytes(mark, text ?? '')), edits }
      return [handed === undefined ? { ...record, before: digestOf(former.bytes) } : { ...record, before: '', isHandedOver: true as const }]
    })
  }

  /** Files in which the entries of an earlier setup could no longer be found. */
  lost(): string[] {
    return [...this.#pages].flatMap(([path, { former }]) => (former.how === 'lost' ? [path] : []))
  }

  /** Whether setup created a directory, and it holds only files that will be removed. */
  async #isLeftEmpty(path: string): Promise<boolean> {
    if (!this.#records.some(({ directories }) => directories.includes(path))) return false
    const names = await this.machine.list(path)
    for (const name of names) {
      const below = `${path}/${name}`
      const page = this.#pages.get(below)
      if (page === undefined ? !(await this.#isLeftEmpty(below)) : page.text !== undefined) return false
    }
    return true
  }

  async #page(path: string): Promise<Page> {
    const known = this.#pages.get(path)
    if (known !== undefined) return known
    const bytes = await this.machine.read(path)
    const records = this.#records.filter((record) => record.path === path)
    const former = formerOf(bytes, records)
    if (former.bytes !== undefined && isWide(former.bytes)) throw unreadable(path, 'it is saved as UTF-16: save it as UTF-8')
    const { mark, text } = former.bytes === undefined ? { mark: '', text: undefined } : toText(former.bytes)
    const handed = records.some(({ isHandedOver }) => isHandedOver) ? 'secret' : undefined
    const page: Page = { bytes, former, mark, text, handed, edits: [], engines: new Set() }
    this.#pages.set(path, page)
    return page
  }
}

function isWide(bytes: Uint8Array): boolean {
  const [first, second] = bytes
  return (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)
}
