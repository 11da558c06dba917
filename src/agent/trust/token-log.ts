/**
 * The tokens that a seed has made, and what became of them: a log of JSON lines, which is only ever added to, so that whoever makes tokens and
 * whoever takes them need not wait for each other. Secrets are not in it, but their hashes.
 */
import { createHash } from 'node:crypto'
import { fail } from '../errors.ts'
import type { Role } from './material.ts'
import type { TrustFiles } from './trust-files.ts'

/** A token as it was made. */
export interface MadeToken {
  readonly id: string
  readonly role: Role
  /** The one that its bearer gets, whatever he calls himself. */
  readonly name?: string
  /** How many machines may come by it; any number by default. */
  readonly uses?: number
  /** Ms since 1970. */
  readonly createdAt: number
  readonly expiresAt: number
  /** Of a token for orders: its certificate. */
  readonly serial?: string
}

/** A token as it is now. */
export interface ListedToken extends MadeToken {
  /** Names of the machines that have come by it. */
  readonly usedBy: readonly string[]
}

type Entry =
  | { readonly made: MadeToken; readonly hash?: string }
  | { readonly used: string; readonly by: string }
  | { readonly removed: string }

/** What has expired for so long is forgotten at the next start, ms. */
const KEEP_EXPIRED_MS = 30 * 86_400_000

export class TokenLog {
  readonly #files: TrustFiles

  constructor(files: TrustFiles) {
    this.#files = files
  }

  /** Notes a token; `secret`, hex, is that of one by which machines join. */
  async add(made: MadeToken, secret?: string): Promise<void> {
    await this.#note({ made, ...(secret === undefined ? {} : { hash: hashOf(secret) }) })
  }

  /** Those that have not been removed, the newest last. */
  async list(): Promise<ListedToken[]> {
    return (await this.#tokens()).map(({ token }) => token)
  }

  /** Gives the token that was removed. Errors: token-not-found. */
  async remove(id: string): Promise<ListedToken> {
    const found = (await this.list()).find((token) => token.id === id)
    if (found === undefined) throw fail('token-not-found', { id: id.slice(0, 100) })
    await this.#note({ removed: id })
    return found
  }

  /** The token with this secret, hex, while it lets machines in. Errors: join-token-refused. */
  async find(secret: string, now: number): Promise<ListedToken> {
    const refuse = (reason: string): Error => fail('join-token-refused', { reason })
    const hash = hashOf(secret)
    const token = (await this.#tokens()).find((one) => one.hash === hash)?.token
    if (token === undefined) throw refuse('it was removed, or another seed has made it')
    if (now > token.expiresAt) throw refuse(`it expired at ${new Date(token.expiresAt).toISOString()}`)
    if (token.uses !== undefined && token.usedBy.length >= token.uses) throw refuse(`it was used up by ${token.usedBy.join(', ')}`)
    return token
  }

  /** Notes that a machine has come by a token. */
  async use({ id }: MadeToken, by: string): Promise<void> {
    await this.#note({ used: id, by })
  }

  /** Forgets what has expired long ago; nobody else may use the log meanwhile. */
  async tidy(now: number): Promise<void> {
    const tokens = await this.#tokens()
    const kept = tokens.filter(({ token }) => token.expiresAt + KEEP_EXPIRED_MS > now)
    if (kept.length === tokens.length) return
    const entries = kept.flatMap(({ token: { usedBy, ...made }, hash }): Entry[] => [
      { made, ...(hash === undefined ? {} : { hash }) },
      ...usedBy.map((by) => ({ used: made.id, by })),
    ])
    await this.#files.write('tokens', entries.map((entry) => `${JSON.stringify(entry)}\n`).join(''))
  }

  async #tokens(): Promise<{ readonly token: ListedToken; readonly hash: string | undefined }[]> {
    const tokens = new Map<string, { token: ListedToken & { usedBy: string[] }; hash: string | undefined }>()
    for (const line of (await this.#files.read('tokens')).split('\n')) {
      const entry = entryOf(line)
      if (entry === undefined) continue
      if ('made' in entry) tokens.set(entry.made.id, { token: { ...entry.made, usedBy: [] }, hash: entry.hash })
      else if ('used' in entry) tokens.get(entry.used)?.token.usedBy.push(entry.by)
      else tokens.delete(entry.removed)
    }
    return [...tokens.values()]
  }

  async #note(entry: Entry): Promise<void> {
    await this.#files.add('tokens', [JSON.stringify(entry)])
  }
}

function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

/** Undefined for a line that a crash has cut. */
function entryOf(line: string): Entry | undefined {
  try {
    return JSON.parse(line) as Entry
  } catch {
    return undefined
  }
}
