/**
 * The file `tokens`: the tokens that were made while no agent ran, a line of JSON each. The agent takes them over into its records at its
 * start (tokens.ts). Earlier versions noted uses and removals here, too. The file has the hashes of secrets, never the secrets.
 */
import { createHash } from 'node:crypto'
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

export class TokenLog {
  readonly #files: TrustFiles

  constructor(files: TrustFiles) {
    this.#files = files
  }

  /** Notes a token; one by which machines join has the hash of a secret. */
  async add(made: MadeToken, hash?: string): Promise<void> {
    const entry: Entry = { made, ...(hash === undefined ? {} : { hash }) }
    await this.#files.add('tokens', [JSON.stringify(entry)])
  }

  async clear(): Promise<void> {
    await this.#files.write('tokens', '')
  }

  /** Those that have not been removed. */
  async read(): Promise<{ readonly token: ListedToken; readonly hash: string | undefined }[]> {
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
}

/** All that seeds keep of a secret, hex. */
export function hashOfSecret(secret: string): string {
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
