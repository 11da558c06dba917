/**
 * This node's tags: the configured ones, and the changes that commands have made. The changes survive a restart.
 *
 * If both a command and the configuration change a tag, the later change wins. Each command's change is therefore stored with the value
 * that was configured at the time. It is dropped once the configured value differs from that.
 *
 * Members recognise a seed by a mark among its tags. The mark follows from what the node is, and no change of tags adds or removes it. In a
 * secured cluster the node's certificate decides. Otherwise the configuration or `polycast seed` does, again whichever is later.
 *
 * A node that lacks some of its tags would be missed by selectors, and nobody would notice. So the file has a copy, and a node that can
 * read neither does not start: it then counts as stopped, with the tags that the cluster remembers.
 */
import { mkdir, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCode } from '../../../core/lib/unknown-values.ts'
import type { LogFunction } from '../../monitoring/coded-log.ts'
import { explainError, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { noteChecksum, readChecked } from '../../../system/files/checked-file.ts'
import { isSeedBy, tagsProblem, withSeedMark } from '../../cluster/membership/member.ts'
import { replaceFile } from '../../transfer/store/disk/files.ts'

type Tags = Readonly<Record<string, string>>

/** The stored changes keep the result of `polycast seed` under this key, which no tag can have. */
const SEED_KEY = ':seed'

/** A command's change of one tag. Null means that the tag is absent. */
interface Change {
  readonly value: string | null
  readonly configured: string | null
}

export interface OwnTagsOptions {
  readonly file: string
  /** The original node, if the data directory is a copy. The stored changes then belong to that node and are ignored. */
  readonly original: string | undefined
  /** The configured tags. */
  readonly configured: Tags
  /** In a secured cluster: whether the node's certificate is that of a seed. */
  readonly hasSeedRole?: boolean
  /** The tags in the node's certificate. Neither the configuration nor a command changes them. */
  readonly fixed?: Tags
  /** On a limited member: its name. It has no other tags than the fixed ones. */
  readonly limitedAs?: string
  readonly log: LogFunction
}

export class OwnTags {
  readonly #options: OwnTagsOptions
  #configured: Tags
  #hasSeedRole: boolean | undefined
  #fixed: Tags
  #changes: ReadonlyMap<string, Change> = new Map()
  /** The texts of the file and of its copy. Undefined for a missing file, and empty for a damaged one. */
  #kept: string | undefined
  #keptCopy: string | undefined

  private constructor(options: OwnTagsOptions) {
    this.#options = options
    this.#configured = options.configured
    this.#hasSeedRole = options.hasSeedRole
    this.#fixed = options.fixed ?? {}
  }

  /**
   * Reads the changes of earlier runs. Writes nothing, because another agent may still be using the directory.
   * Errors: tags-unusable, data-dir-unusable.
   */
  static async read(options: OwnTagsOptions): Promise<OwnTags> {
    const tags = new OwnTags(options)
    const { file, original, limitedAs, log } = options
    const [first, copy] = [readStored(file), readStored(copyOf(file))]
    const stored = first.changes === undefined ? copy : first
    tags.#kept = first.text
    tags.#keptCopy = copy.text
    if (original !== undefined) {
      if ((stored.changes?.size ?? 0) > 0)
        log('info', 'the data directory is a copy: what commands have changed of the tags of the first node does not count here', {
          original,
        })
      return tags
    }
    if (stored.changes === undefined) {
      const error = first.error ?? copy.error
      if (error === undefined || limitedAs !== undefined) return tags
      if (errorCode(error) === 'EACCES') throw fromErrno(error, { doing: 'data-dir', path: file })
      throw fail('tags-unusable', { path: file, reason: explainError(error) }, error)
    }
    if (stored === copy) {
      const reason = first.error === undefined ? 'it is missing' : explainError(first.error)
      log('warn', 'the tags that commands have set cannot be read, and are taken from their copy', {
        logCode: 'tags-unreadable',
        file,
        reason,
      })
    }
    tags.#changes = stored.changes
    tags.configure(options.configured)
    return tags
  }

  /** All tags of this node. */
  get all(): Tags {
    return this.#announced(this.#changes)
  }

  /**
   * Stores the complete set of tags after a command. A seed that gets another role keeps its mark. Errors, after which nothing has changed:
   * member-limited, tag-fixed, seed-not-by-tag, bad-request, those of the disk.
   */
  async change(tags: Tags): Promise<void> {
    const { limitedAs: name } = this.#options
    if (name !== undefined) throw fail('member-limited', { name, doing: 'change its tags', variant: 'tags' })
    for (const [tag, value] of Object.entries(this.#fixed)) if (tags[tag] !== value) throw fail('tag-fixed', { tag })
    const before = this.all
    const isSeed = isSeedBy(before)
    const changes = this.#changesTo(tags, isSeed)
    const after = this.#announced(changes)
    const isMarkKept = ['role', 'seed'].some((key) => after[key] === before[key] && after[key] !== tags[key])
    if (isSeed ? isMarkKept : isSeedBy(tags)) throw fail('seed-not-by-tag', { action: isSeed ? 'remove' : 'add' })
    await this.#store(changes)
  }

  /** Takes the tags of a limited member's new certificate, and returns all tags. */
  fix(tags: Tags): Tags {
    this.#fixed = tags
    return this.all
  }

  /** Makes this node a seed, or a plain member. Errors: bad-request if the mark does not fit, those of the disk. */
  async setSeed(isSeed: boolean): Promise<void> {
    if (this.#hasSeedRole === undefined) return this.#store(this.#changesTo(this.all, isSeed))
    this.#hasSeedRole = isSeed
  }

  #changesTo(tags: Tags, isSeed: boolean): Map<string, Change> {
    const base = storedForm(this.#configured, isSeedBy(this.#configured))
    const wanted = storedForm(tags, this.#hasSeedRole === undefined ? isSeed : isSeedBy(this.#configured))
    const changes = new Map<string, Change>()
    for (const key of new Set([...Object.keys(base), ...Object.keys(wanted)])) {
      const [value, configured] = [wanted[key] ?? null, base[key] ?? null]
      if (value !== configured && !Object.hasOwn(this.#fixed, key)) changes.set(key, { value, configured })
    }
    return changes
  }

  #announced(changes: ReadonlyMap<string, Change>, configured: Tags = this.#configured): Tags {
    if (this.#options.limitedAs !== undefined) return this.#fixed
    const { [SEED_KEY]: appointed, ...tags } = { ...merge(storedForm(configured, isSeedBy(configured)), changes), ...this.#fixed }
    // A stored change may hold the mark itself in place of `SEED_KEY`. The file is read before the migrations run.
    const isSeed = this.#hasSeedRole ?? (appointed !== undefined || isSeedBy(tags))
    return withSeedMark(configured['seed'] === 'yes' ? { ...tags, seed: 'yes' } : tags, isSeed)
  }

  async #store(changes: ReadonlyMap<string, Change>): Promise<void> {
    const problem = tagsProblem(this.#announced(changes))
    if (problem !== undefined) throw fail('bad-request', { reason: problem })
    const before = this.#changes
    this.#changes = changes
    try {
      await this.#write()
    } catch (error) {
      this.#changes = before
      throw fromErrno(error, { doing: 'data-dir', path: this.#options.file })
    }
  }

  /** Refuses configured tags that do not fit beside those that commands have set. Errors: tags-unusable. */
  check(configured: Tags): void {
    const changes = this.#lastingBeside(configured)
    const reason = changes.size === 0 ? undefined : tagsProblem(this.#announced(changes, configured))
    if (reason !== undefined) throw fail('tags-unusable', { path: this.#options.file, reason, variant: 'unfit' })
  }

  /** Takes the tags of a reloaded configuration. Errors, after which nothing has changed: those of `check`. */
  configure(configured: Tags): void {
    this.check(configured)
    const changes = this.#lastingBeside(configured)
    const base = storedForm(configured, isSeedBy(configured))
    for (const [tag, { value: was }] of this.#changes) {
      const is = base[tag] ?? null
      if (!changes.has(tag) && is !== was)
        this.#options.log('info', 'the configuration has changed a tag that a command had set: it counts', { tag, is, was })
    }
    this.#configured = configured
    this.#changes = changes
  }

  /** Writes the remaining changes, so that a dropped one does not return at the next start. Never rejects. */
  async keep(): Promise<void> {
    try {
      await this.#write()
    } catch (error) {
      this.#options.log('warn', 'which tags commands have set cannot be written', {
        logCode: 'tags-not-written',
        file: this.#options.file,
        reason: explainError(error),
      })
    }
  }

  /** The changes whose tags have the same configured value as when they were made. */
  #lastingBeside(tags: Tags): Map<string, Change> {
    const base = storedForm(tags, isSeedBy(tags))
    // A stored change may name a seed's mark as the configured value.
    const isLasting = (key: string, was: string | null): boolean => (base[key] ?? null) === was || (was !== null && tags[key] === was)
    return new Map([...this.#changes].filter(([key, { configured }]) => isLasting(key, configured)))
  }

  async #write(): Promise<void> {
    const { file } = this.#options
    if (this.#changes.size === 0 && (this.#kept ?? this.#keptCopy) === undefined) return
    const text = `${JSON.stringify(Object.fromEntries(this.#changes))}\n`
    if (text !== this.#keptCopy) {
      // A copy is either current or missing, so that it never brings back older tags.
      await rm(copyOf(file), { force: true })
      this.#keptCopy = undefined
    }
    await writeStored(file, text, this.#kept)
    this.#kept = text
    // The change is stored even if the disk has no room for its copy. The next start makes that.
    this.#keptCopy = await writeStored(copyOf(file), text, this.#keptCopy).then(
      () => text,
      () => undefined,
    )
  }
}

function copyOf(file: string): string {
  return `${file}.copy`
}

/** Returns no field for a missing file, and an empty text for a damaged one. */
function readStored(file: string): { text?: string; changes?: Map<string, Change>; error?: unknown } {
  try {
    const text = readChecked(file).toString()
    return { text, changes: parseChanges(text) }
  } catch (error) {
    return ['ENOENT', 'ENOTDIR'].includes(errorCode(error) ?? '') ? {} : { text: '', error }
  }
}

async function writeStored(file: string, text: string, before: string | undefined): Promise<void> {
  if (text !== before) await mkdir(dirname(file), { recursive: true }).then(() => replaceFile(file, Buffer.from(text)))
  await noteChecksum(file)
}

/** The tags without a seed's mark, and with `SEED_KEY` in its place. */
function storedForm(tags: Tags, isSeed: boolean): Tags {
  return { ...withSeedMark(tags, false), ...(isSeed ? { [SEED_KEY]: 'yes' } : {}) }
}

function merge(configured: Tags, changes: ReadonlyMap<string, Change>): Tags {
  const tags = new Map(Object.entries(configured))
  for (const [key, { value }] of changes) {
    if (value === null) tags.delete(key)
    else tags.set(key, value)
  }
  return Object.fromEntries(tags)
}

function parseChanges(text: string): Map<string, Change> {
  const isText = (value: unknown): boolean => value === null || typeof value === 'string'
  const changes = JSON.parse(text) as Record<string, Partial<Change> | null> | null
  const entries = Object.entries(changes ?? {})
  if (changes === null || !entries.every(([, change]) => isText(change?.value) && isText(change?.configured)))
    throw new Error('it is not what this program writes')
  return new Map(entries as [string, Change][])
}
