/**
 * Leaves the archived objects out of a listing, as AWS's command line does. A listing names the class of an object, but not whether it was
 * restored. So each object of an archive's class is asked for its first byte.
 */
import { buffer } from 'node:stream/consumers'
import { Selection } from '../../../../outputs/selection.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { IGNORE_FILE, MAX_RULES_CHARACTERS } from '../../../../outputs/source-choice.ts'
import { createHttpSource, openConnections, type HttpSourceOptions } from '../http-source.ts'
import type { ListedObject } from './bucket-listing.ts'
import type { PrefixTreeOptions } from './prefix-tree.ts'
import { isArchived } from './refusal.ts'

export interface ArchiveCheck extends Pick<PrefixTreeOptions, 'bucket' | 'prefix' | 'choice'> {
  /** Whether an object stays in the listing whatever its class. */
  readonly isKept: (object: ListedObject) => Promise<boolean>
  readonly urlsOf: (keys: string[]) => Promise<string[]>
  readonly http: HttpSourceOptions
  readonly signal: AbortSignal
}

/** The most objects that are requested at the same time. */
const MAX_ASKED = 32
/** The most paths of archived objects that are remembered. Further ones are only counted. */
const MAX_PATHS = 10_000
/** Objects that were left out are named one by one up to this number. */
const MAX_WARNINGS = 100
const MAX_SHOWN_CHARACTERS = 300

export class ArchivedObjects {
  readonly #check: ArchiveCheck
  /** The paths of the archived objects, relative to the prefix. */
  readonly #paths: string[] = []
  #others = 0

  constructor(check: ArchiveCheck) {
    this.#check = check
  }

  /** Yields the objects that are not archived, in any order. Errors: those of the listing; object-archived if nothing else has bytes. */
  async *without(listing: AsyncIterable<ListedObject>): AsyncGenerator<ListedObject, void> {
    const { prefix, choice, http, isKept } = this.#check
    const selection = new Selection(choice?.rules ?? [])
    const connections = openConnections(http)
    const check = {
      ...this.#check,
      http: { ...http, connections },
      isKept: async (object: ListedObject) => {
        const path = object.key.slice(prefix.length)
        // The ignore file stays in the listing, because a prefix must fail if that cannot be read. An excluded object needs no warning.
        return path === IGNORE_FILE || selection.excludes(path, false) || isKept(object)
      },
    }
    let hasBytes = false
    try {
      for await (const [object, isReadable] of judged(listing, check)) {
        hasBytes ||= isReadable && object.bytes > 0
        if (isReadable) yield object
        else if (this.#paths.length < MAX_PATHS) this.#paths.push(object.key.slice(prefix.length))
        else this.#others++
      }
    } finally {
      connections.close()
    }
    if (this.#paths.length > 0 && !hasBytes) throw fail('object-archived', { url: this.#urlOf(this.#paths[0]!) })
  }

  /**
   * Names the objects that were left out, and gives rules by which members keep their files. `others` are the order's other rules.
   * Throws `object-archived` if members would remove such a file: the rules do not fit into an order, or the order includes it.
   */
  report(others: readonly string[]): { readonly warnings: string[]; readonly rules: string[] } {
    const selection = new Selection(others)
    const paths = this.#paths.filter((path) => !selection.excludes(path, false))
    const count = paths.length
    let room = MAX_RULES_CHARACTERS - others.join('\n').length
    const rules = paths.map(ruleFor).filter((rule) => (room -= rule.length + 1) >= 0)
    const spared = new Selection([...rules, ...(this.#check.choice?.rules ?? [])])
    const unspared = paths.find((path) => !spared.excludes(path, false)) ?? (this.#others > 0 ? this.#paths[0] : undefined)
    if (unspared !== undefined) throw fail('object-archived', { url: this.#urlOf(unspared) })
    const named = paths.slice(0, MAX_WARNINGS)
    const warnings = named.map((path) => `${this.#urlOf(path)} was left out: it is archived, and has to be restored first.`)
    if (count > named.length) warnings.push(`${count - named.length} more archived objects were left out.`)
    return { warnings, rules }
  }

  #urlOf(path: string): string {
    const { bucket, prefix } = this.#check
    return `s3://${bucket}/${(prefix + path).slice(0, MAX_SHOWN_CHARACTERS).replaceAll(/\p{Cc}/gu, '?')}`
  }
}

/** Makes a gitignore(5) rule for one path. Each character that is special in a rule is replaced by the wildcard `?`. */
export function ruleFor(path: string): string {
  return `/${path.replaceAll(/[*[\]\\\p{Cc}]| $/gu, '?')}`
}

type Judged = readonly [object: ListedObject, isReadable: boolean]

async function* judged(listing: AsyncIterable<ListedObject>, check: ArchiveCheck): AsyncGenerator<Judged, void> {
  const doubtful: ListedObject[] = []
  for await (const object of listing) {
    // An empty object is never read.
    if (object.isInArchiveClass !== true || object.bytes === 0 || (await check.isKept(object))) yield [object, true]
    else if (doubtful.push(object) === MAX_ASKED) yield* await ask(doubtful.splice(0), check)
  }
  if (doubtful.length > 0) yield* await ask(doubtful, check)
}

async function ask(objects: readonly ListedObject[], check: ArchiveCheck): Promise<Judged[]> {
  const urls = await check.urlsOf(objects.map(({ key }) => key))
  return Promise.all(objects.map(async (object, index) => [object, await isRestored(urls[index]!, check)] as const))
}

async function isRestored(url: string, { http, signal }: ArchiveCheck): Promise<boolean> {
  try {
    const { chunks } = await createHttpSource(new URL(url), http).openPart({ signal, offset: 0, end: 1 })
    await buffer(chunks)
    return true
  } catch (error) {
    if (isArchived(error)) return false
    // The object stays in the listing. Reading it later meets the same refusal, and that error names the object.
    if (isPolycastError(error, 'source-forbidden') || isPolycastError(error, 'source-not-found')) return true
    throw error
  }
}
